// The rule that decides whether it is safe to cut over to a link. The status, the metrics and a planned promotion all use it.
//
// Each check returns findings, and a link is safe only if there are none. A check that fails or takes too long is a finding too.
//
// A link is a mirror that keeps the offsets of its source cluster. To cut over is to move the clients from the source to this
// cluster, and a promotion is the step that stops the copying and makes the topics writable.

import {
  type CutOver,
  type CutOverReason,
  cutOverReasons,
  type MirroredPartition,
  type MirrorProblem,
} from '@millrace/protocol/admin/mirror';
import { messageOf } from '../errors.js';
import type { MirrorPorts } from '../ports.js';

export interface Progress {
  readonly partitions: readonly MirroredPartition[];
  /** The number of `partitions` that have no copy yet. Undefined if the source has not listed all its partitions. */
  readonly pendingCount: number | undefined;
  /** The total lag. Undefined unless the lag of every partition is known. */
  readonly lag: number | undefined;
  /** A hash of the source's ends. Undefined unless all are known. */
  readonly endsDigest: string | undefined;
  /** Findings about missing partitions, lag and open transactions. */
  readonly findings: readonly Finding[];
}

/** One thing that makes a cut-over unsafe. */
export interface Finding extends Omit<MirrorProblem, 'kind'> {
  readonly reason: CutOverReason;
}

/** The result of comparing one kind of state, such as ACLs, with the source. */
export interface Comparison {
  readonly findings: readonly Finding[];
  /** What an operator should know, although it does not prevent a cut-over. */
  readonly notes?: readonly string[];
  /** Writes what is missing here, and returns the failures. Only the coordinator calls this. */
  copy?(): Promise<readonly MirrorProblem[]>;
}

/** The source must receive no records for this long before its producers count as stopped. */
export const idleMsMin = 5_000;
/**
 * The message of every failure to copy group offsets begins with this. `problemFindings` recognizes them by it, because a
 * `MirrorProblem` has no field that says what was being copied.
 */
export const groupProblemPrefix = 'the offsets of ';
const detailsMax = 10;
const detailLengthMax = 1_000;

const partialCopy: Finding = { reason: 'partial', message: 'the copy lacks older records of the source' };

const summaries: Readonly<Record<CutOverReason, string>> = {
  paused: 'the mirror is paused; resume it',
  partitions: 'not every partition is being copied',
  partial: 'topics were copied with --start or --keep; to cut over, delete them and mirror them whole',
  unknown: 'the lag is not known',
  lag: 'records are not copied yet',
  producers: `the source has not been idle for ${idleMsMin / 1000} s; stop its producers`,
  transactions: 'transactions are open at the source; let them end',
  'active-groups': 'consumer groups are active at the source; stop their consumers',
  'group-offsets': 'group offsets are not known to be copied',
  acls: 'ACLs are not known to be copied',
  quotas: 'quotas are not known to be copied',
  schemas: 'schemas are not known to be copied',
  users: 'users of the source may be missing here; passwords cannot be copied, so run millrace user create',
};

/** Turns the failure of a comparison into a finding. If the mirror copies this kind of state, the failure is also a problem. */
export function orUnknown(reason: CutOverReason, isCopied: boolean, comparing: Promise<Comparison>): Promise<Comparison> {
  return comparing.catch((error: unknown) => {
    const message = `cannot compare the ${reason.replace('-', ' ')}: ${messageOf(error)}`;
    return { findings: [{ reason, message }], copy: async () => (isCopied ? [{ kind: 'retrying', message }] : []) };
  });
}

/** `problems` are those of all nodes. `comparisons` cover the groups, ACLs, quotas, users and schemas. */
export function assessCutOver(
  ports: MirrorPorts,
  progress: Progress,
  problems: readonly MirrorProblem[],
  comparisons: readonly Comparison[],
): CutOver {
  const isPaused = ports.store.stateOf(ports.mirror) === 'paused';
  const findings: readonly Finding[] = [
    ...(isPaused ? [{ reason: 'paused', message: 'nothing is being copied' } as const] : producerFindings(ports, progress)),
    ...progress.findings,
    ...ports.store.copiesOf(ports.mirror).flatMap(({ topic, isPartial }) => (isPartial ? [{ ...partialCopy, topic }] : [])),
    ...problems.flatMap(problemFindings),
    ...comparisons.flatMap((each) => each.findings),
  ];
  const byReason = Map.groupBy(findings, ({ reason }) => reason);
  const obstacles = cutOverReasons.flatMap((reason) => {
    const found = byReason.get(reason) ?? [];
    const details = found.slice(0, detailsMax).map(({ topic, partition, subject, message }) => ({
      topic,
      partition,
      subject,
      message: message.slice(0, detailLengthMax),
    }));
    return found.length === 0 ? [] : [{ reason, message: summaries[reason], count: found.length, details }];
  });
  return { isSafe: obstacles.length === 0, obstacles, notes: comparisons.flatMap(({ notes = [] }) => notes) };
}

function problemFindings({ kind, topic, partition, message }: MirrorProblem): readonly Finding[] {
  if (topic !== undefined) return [{ reason: 'partitions', topic, partition, message }];
  // A failure to write group offsets is a finding too. Say a group was reset from 100 to 20 at the source, and writing the 20
  // here has failed. Comparing the offsets would not show that, because a higher offset here counts as a group that has moved.
  return kind === 'retrying' && message.startsWith(groupProblemPrefix) ? [{ reason: 'group-offsets', message }] : [];
}

/**
 * Checks that the source's producers have stopped. The node that coordinates the mirror watches the source's end offsets, and
 * reports their hash once they have not changed for `idleMsMin`. Offsets only grow, so if the present ends have that hash,
 * nothing was written since.
 */
function producerFindings({ cluster, mirror, store }: MirrorPorts, { endsDigest }: Progress): readonly Finding[] {
  // Without all of the source's ends, the progress has findings of its own.
  if (endsDigest === undefined) return [];
  const live = cluster.view.nodes.filter(({ state }) => state !== 'fenced');
  const activities = live.flatMap(({ nodeId }) => store.report(mirror, nodeId).activity ?? []);
  if (activities.some(({ idleEndsDigest }) => idleEndsDigest === endsDigest)) return [];
  const topics = [...new Set(activities.flatMap(({ writtenTopics }) => writtenTopics))];
  if (topics.length > 0) return topics.map((topic) => ({ reason: 'producers', topic, message: 'it is receiving records' }));
  return [{ reason: 'producers', message: 'records have just arrived, or the mirror has not watched for long enough yet' }];
}

/** Joins names for a note. A long list is cut short, and says so. */
export function listed(names: readonly string[]): string {
  const shown = names.slice(0, 100).map((name) => name.slice(0, 300));
  return `${shown.join(', ')}${names.length > shown.length ? ` and ${names.length - shown.length} more` : ''}`;
}
