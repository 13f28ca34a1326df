// Chooses the *cut*: the offset in each partition at which a backup ends. No producer is paused for it. cluster-copy.ts calls
// `takeCut`, reads the logs up to `horizon` (see below), and passes each commit marker to `observe`. The result goes into the
// backup's manifest, the object that describes it.
//
// Invariant: a restore commits a transaction in all of its partitions, including that of its group offsets, or in none.
//
// The ends of different logs cannot be read at one instant, and a transaction's markers are not written at one instant either.
// So the ends are read three times:
//
//                 start             end              horizon
//   partition A  ───┼──── W ── X ────┼──────────────────┼──      W and X are commit markers
//   partition B  ───┼──── W ─────────┼─── X ────────────┼──
//                     wait for commits  wait for commits
//
// The backup stops at `end`, which *tears* X: it has X's marker in A, but not the one in B. Each wait lasts until all commits
// that were decided before it have all their markers.
//
// Any transaction with a marker below `end` was decided before the second wait, so all its markers lie below `horizon`. Every
// torn transaction therefore has a marker between `end` and `horizon`. All markers of a transaction carry the same commit ID, so
// the manifest can name X, and a restore writes an abort marker for it in A. In B it is open at the end of the log, and is
// aborted too. None of this compares clocks.
//
// A transaction that was decided after X may have read its output, so it is excluded as well. That does compare the clocks of
// two coordinators, but the first wait ensures that it only affects transactions with a marker after `start`.

import { errorForName } from '@millrace/client/internal/core/errors';
import { offsetsTopic, scheduleTopic } from '@millrace/protocol/internal-topics';
import type { ClusterClient } from '../cluster-client.js';
import type { Commit } from '../commits.js';
import { type LogEnds, readLogEnds } from './source-topics.js';

type Bound = 'start' | 'end' | 'horizon';

export interface PartitionId {
  readonly topicId: string;
  readonly partition: number;
}

export class Cut {
  readonly #ends: Readonly<Record<Bound, LogEnds>>;
  /** The decision time of each commit that has a marker between `start` and `end`. */
  readonly #recent = new Map<string, number>();
  /** The earliest decision time of a commit that has a marker after `end`. */
  #excludedFromMs = Number.POSITIVE_INFINITY;

  constructor(ends: Readonly<Record<Bound, LogEnds>>) {
    this.#ends = ends;
  }

  /** Complete once every marker between `start` and `horizon` has been observed. */
  get excludedCommits(): readonly string[] {
    return [...this.#recent].filter(([, decidedMs]) => decidedMs >= this.#excludedFromMs).map(([id]) => id);
  }

  /** A partition that did not exist yet was empty. */
  offsetOf({ topicId, partition }: PartitionId, bound: Bound): number {
    return this.#ends[bound].get(topicId)?.[partition] ?? 0;
  }

  observe(partition: PartitionId, offset: number, { id, decidedMs }: Commit): void {
    if (offset >= this.offsetOf(partition, 'end')) this.#excludedFromMs = Math.min(this.#excludedFromMs, decidedMs);
    else if (offset >= this.offsetOf(partition, 'start')) this.#recent.set(id, decidedMs);
  }
}

export async function takeCut(cluster: ClusterClient): Promise<Cut> {
  const start = await readLogEnds(cluster);
  await waitForCommits(cluster);
  // The ends of two internal topics are read before those of all others, because their records refer to other topics. A group's
  // committed offset must not be beyond the backup's end of its partition. And a scheduled job (a record that the cluster appends
  // to a topic later) must not be saved as sent if the backup of that topic lacks its record.
  const isFirst = (name: string) => name === offsetsTopic || name === scheduleTopic;
  const ofOffsets = await readLogEnds(cluster, isFirst);
  const ofRecords = await readLogEnds(cluster, (name) => !isFirst(name));
  await waitForCommits(cluster);
  return new Cut({ start, end: new Map([...ofOffsets, ...ofRecords]), horizon: await readLogEnds(cluster) });
}

/** Resolves once every commit that was decided before this call has all its markers. Open transactions do not delay it. */
export async function waitForCommits(cluster: ClusterClient): Promise<void> {
  let awaited: ReadonlySet<string> | undefined;
  await cluster.call(async () => {
    const { commits } = await cluster.requestOnce((api) => api.listPendingCommits());
    awaited = new Set(commits.filter((commit) => awaited?.has(commit) ?? true));
    if (awaited.size === 0) return;
    throw errorForName('timed-out', `${awaited.size} transactions cannot finish their commit; check \`millrace txn list\``);
  });
}

/** The leader epoch of every partition, including those of the coordinators. */
export async function readLeaderEpochs(cluster: ClusterClient): Promise<ReadonlyMap<string, number>> {
  const topics = await cluster.call((admin) => admin.listTopics());
  return new Map(
    topics.flatMap(({ topicId, partitions }) =>
      partitions.map((each) => [`${topicId}/${each.partition}`, each.leaderEpoch] as const),
    ),
  );
}
