import { type ClusterStatus, clockProblems } from '@millrace/protocol/admin/cluster-status';
import { type DriveForecast, forecastText, trendMinMs } from '@millrace/protocol/admin/history';
import type { NodeScrubStatus } from '@millrace/protocol/admin/scrub';
import { counted } from './numbers.js';

export interface ClusterProblem {
  readonly text: string;
  /** `bad` if some requests fail, and `warning` if the cluster has only lost redundancy. */
  readonly severity: 'bad' | 'warning';
  /** The alert in examples/alerts.yml whose runbook applies. */
  readonly alert: `Millrace${string}`;
  readonly details?: string | undefined;
}

/** A drive is a problem if it will be full within a day, as in the alert MillraceDiskFullSoon. */
const fullSoonMs = 86_400_000;

export function scrubTotal(nodes: readonly NodeScrubStatus[], key: 'damagedCount' | 'droppedCount'): number {
  return nodes.reduce((sum, { status }) => sum + (status?.[key] ?? 0), 0);
}

/** The cluster's problems in a few words each, the most serious first. `reportedDrives` has those of all nodes that responded. */
export function clusterProblems(
  { controllerId, nodes, counts, clocks, driveProblems = [], linkProblems = [] }: ClusterStatus,
  scrubs: readonly NodeScrubStatus[] = [],
  reportedDrives?: readonly DriveForecast[],
): readonly ClusterProblem[] {
  const drives = reportedDrives ?? [];
  const problems: ClusterProblem[] = [];
  const add = (severity: ClusterProblem['severity'], alert: ClusterProblem['alert'], text: string, details?: string) =>
    problems.push({ severity, alert, text, details });
  const down = nodes.filter(({ state }) => state === 'fenced').map(({ nodeId }) => `node ${nodeId}`);
  const [damagedCount, droppedCount] = [scrubTotal(scrubs, 'damagedCount'), scrubTotal(scrubs, 'droppedCount')];
  const clockTexts = clocks === undefined ? [] : clockProblems(clocks);
  const unusable = drives.filter(({ state }) => state !== 'online');
  if (controllerId === 0) add('bad', 'MillraceNoController', 'No controller');
  if (counts.offline > 0) add('bad', 'MillraceLeaderlessPartitions', `${counted(counts.offline, 'partition')} offline`);
  if (counts.underMinIsr > 0) add('bad', 'MillraceUnderMinIsr', `${counted(counts.underMinIsr, 'partition')} rejecting writes`);
  // `driveProblems` covers only the nodes that have several drives.
  for (const { nodeId, problem } of unusable.filter((drive) =>
    drives.every((each) => each === drive || each.nodeId !== drive.nodeId),
  ))
    add('bad', 'MillraceProduceBlocked', `Node ${nodeId} rejecting writes`, problem);
  if (droppedCount > 0) add('warning', 'MillraceRecordsDropped', `${counted(droppedCount, 'file')} of dropped records`);
  if (linkProblems.length > 0) add('warning', 'MillraceLinkFailing', 'Network failing', linkProblems.join('; '));
  if (down.length > 0) add('warning', 'MillraceNodeFenced', `${counted(down.length, 'node')} down`, down.join(', '));
  const silent = nodes.filter(
    ({ nodeId, state }) => state !== 'fenced' && reportedDrives?.every((drive) => drive.nodeId !== nodeId),
  );
  if (silent.length > 0) {
    const details = `the disks of ${silent.map(({ nodeId }) => `node ${nodeId}`).join(', ')} were not checked`;
    add('warning', 'MillraceDown', `${counted(silent.length, 'node')} not responding`, details);
  }
  if (driveProblems.length > 0) {
    const areFull = unusable.length > 0 && unusable.every(({ state }) => state === 'full');
    const text = `${counted(driveProblems.length, 'drive')} not online`;
    add('warning', areFull ? 'MillraceDriveFull' : 'MillraceDriveOffline', text, driveProblems.join('; '));
  }
  if (damagedCount > 0) add('warning', 'MillraceDamagedReplicas', `${counted(damagedCount, 'replica')} damaged`);
  if (clockTexts.length > 0) add('warning', 'MillraceClockWrong', 'Clocks not in agreement', clockTexts.join('; '));
  if (counts.underReplicated > 0)
    add('warning', 'MillraceUnderReplicated', `${counted(counts.underReplicated, 'partition')} under-replicated`);
  const filling = drives
    .filter(({ state, trendMs }) => state === 'online' && trendMs >= trendMinMs)
    .filter(({ fullInMs = fullSoonMs }) => fullInMs < fullSoonMs)
    .map((drive) => `${drive.path} of node ${drive.nodeId} in ${forecastText(drive)}`);
  if (filling.length > 0)
    add('warning', 'MillraceDiskFullSoon', `${counted(filling.length, 'drive')} full soon`, filling.join('; '));
  return problems;
}
