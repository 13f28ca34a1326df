// The text of `millrace mirror status`. A mirror copies topics from another cluster. To "cut over" is to move the clients to this
// cluster and make the copies writable, and an "obstacle" is a reason why that is not safe yet.

import {
  type CutOver,
  type CutOverObstacle,
  type MirrorProblem,
  type MirrorStatus,
  type MirrorSummary,
  problemText,
} from '@millrace/protocol/admin/mirror';
import { columns, counted, printable } from '../client/columns.js';

export const noMirrors = 'this cluster has no mirrors; millrace mirror create adds one\n';

export const problemLine = (problem: MirrorProblem) => `${problem.kind}: ${printable(problemText(problem))}\n`;

/** The partition count for a table. It is a lower bound if the source has not listed its partitions. */
export const partitionsCell = ({ partitionsCount, pendingCount }: MirrorSummary) =>
  pendingCount === undefined ? `at least ${partitionsCount}` : partitionsCount;

export function obstacleLines({ reason, message, count, details }: CutOverObstacle): string {
  const lines = details.map((each) => `    ${printable(problemText(each))}\n`);
  if (count > details.length) lines.push(`    ${count - details.length} not shown\n`);
  return `  ${reason}: ${message}\n${lines.join('')}`;
}

function cutOverLines({ isSafe, obstacles, notes }: CutOver): string {
  const verdict = `safe to cut over: ${isSafe ? 'yes' : 'no'}\n`;
  return [verdict, ...obstacles.map(obstacleLines), ...notes.map((note) => `note: ${printable(note)}\n`)].join('');
}

export function statusPage(status: MirrorStatus): string {
  const { name, mode, bootstrap, state, lag = 'unknown', partitions, partitionsCount, pendingCount, stoppedCount } = status;
  const rows = partitions.map((each) => [
    each.topic,
    each.partition,
    each.position ?? '-',
    each.sourceEnd ?? '-',
    each.lag ?? '-',
    each.isStopped ? 'stopped' : each.isPending ? 'pending' : state,
  ]);
  const facts = [state, `${pendingCount === undefined ? 'at least ' : ''}${counted(partitionsCount, 'partition')}`];
  if (pendingCount) facts.push(`${pendingCount} pending`);
  if (stoppedCount > 0) facts.push(`${stoppedCount} stopped`);
  if (rows.length > 0 && rows.length < partitionsCount) facts.push(`${rows.length} shown`);
  if (state !== 'promoting' && state !== 'promoted') facts.push(`lag ${lag}`);
  return [
    `${name} (${mode} from ${printable(bootstrap.join(','))}): ${facts.join(', ')}\n`,
    rows.length === 0 ? '' : columns(['topic', 'partition', 'position', 'source end', 'lag', 'state'], rows),
    ...status.problems.map(problemLine),
    status.cutOver === undefined ? '' : cutOverLines(status.cutOver),
  ].join('');
}
