// Log compaction, as one shard takes part in it. The scheduler first takes a survey, which describes every compacted partition,
// and asks for a plan for the one that it picks. Another thread then runs the pass, which writes new segment files. At the `end`,
// the shard swaps those files into the log or discards them.

import { type PartitionName, partitionIdKey } from '@millrace/protocol/ids';
import { offset } from '@millrace/protocol/offset';
import type { CleaningPlan, DirtyLog, StoreCleaning } from '../native/cleaning.js';
import type { Partition } from './partition.js';

/** A replica of a compacted partition. */
export interface CompactedLog extends PartitionName, DirtyLog {}

/** What to do with a plan. `fail` discards it and marks the partition as uncleanable until a pass succeeds. */
export type PlanEnd = 'swap' | 'discard' | 'fail';

/** The shard's side of compaction. The scheduler on the cluster thread calls it through messages (ts/broker/cleaner). */
export class Cleaning {
  readonly #store: StoreCleaning;
  readonly #partitions: ReadonlyMap<number, Partition>;
  readonly #wake: () => void;
  #described: readonly Partition[] = [];
  readonly #uncleanable = new WeakSet<Partition>();

  constructor(store: StoreCleaning, partitions: ReadonlyMap<number, Partition>, wake: () => void) {
    this.#wake = wake;
    this.#store = store;
    this.#partitions = partitions;
  }

  /** Also refreshes the state that descriptions of the partitions report. */
  survey(): readonly CompactedLog[] {
    for (const partition of this.#described) partition.compaction = undefined;
    const found = this.#store.dirtyLogs().flatMap((log) => {
      const partition = this.#partitions.get(log.handle);
      return partition === undefined ? [] : { partition, log };
    });
    if (found.length > 0) this.#wake();
    this.#described = found.map(({ partition }) => partition);
    return found.map(({ partition, log }) => {
      const cleanedOffset = offset(log.firstDirty);
      const dirtySize = log.dirtySize + log.uncleanableSize;
      partition.compaction = { cleanedOffset, dirtySize, isUncleanable: this.#uncleanable.has(partition) };
      return { ...partition.name, ...log };
    });
  }

  plan(log: CompactedLog): CleaningPlan | undefined {
    return this.#find(log) === undefined ? undefined : this.#store.plan(log.handle);
  }

  /** Returns whether the pass's files became part of the log. */
  end(log: CompactedLog, planId: number, end: PlanEnd): boolean {
    const partition = this.#find(log);
    if (partition !== undefined && end !== 'discard') this.#uncleanable[end === 'fail' ? 'add' : 'delete'](partition);
    this.#wake();
    if (end === 'swap') return this.#store.swap(planId);
    this.#store.discard(planId);
    return false;
  }

  /** The partition that a survey described, if it is still here. It may have been deleted since, and its handle reused. */
  #find(log: CompactedLog): Partition | undefined {
    const partition = this.#partitions.get(log.handle);
    return partition !== undefined && partitionIdKey(partition.name) === partitionIdKey(log) ? partition : undefined;
  }
}
