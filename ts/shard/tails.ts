import type { LogStore, Tail, TailRequest } from '../native/log.js';
import { slicesMax } from '../ring/link/layout.js';
import type { ShardEnd } from '../ring/link/shard-end.js';
import type { Partition } from './partition.js';
import { headOf } from './reads.js';

/** Maximum batch bytes in one notification. A gateway that lags further reads by offset. */
const noticeSizeMax = 4 << 20;

/** The gateways watching one partition that were all last notified of the same offset. */
interface LaggingGroup extends TailRequest {
  readonly partition: Partition;
  readonly gateways: ShardEnd[];
}

/**
 * Notifies watching gateways when a partition's high watermark advances: once per tick, including the batches if they are
 * in ring memory.
 */
export class Tails {
  readonly #store: LogStore;
  readonly #rings: readonly Uint8Array[];
  readonly #advanced = new Set<Partition>();

  constructor(store: LogStore, rings: readonly Uint8Array[]) {
    this.#store = store;
    this.#rings = rings;
  }

  markAdvanced(partition: Partition): void {
    this.#advanced.add(partition);
  }

  notify(): void {
    if (this.#advanced.size === 0) return;
    const wanted: LaggingGroup[] = [];
    for (const partition of this.#advanced) addGroups(wanted, partition);
    this.#store.readTails(wanted, (one, tail) => this.#notify(one as LaggingGroup, tail));
    for (const partition of this.#advanced) {
      // A gateway whose ring was full is notified in a later tick. Its ring wakes this thread when there is space.
      if (partition.laggingWatchers().next().done === true) this.#advanced.delete(partition);
    }
  }

  #notify({ partition, gateways }: LaggingGroup, tail: Tail | undefined): void {
    if (tail === undefined) {
      partition.clearWatchers();
      return;
    }
    partition.logStart = tail.logStart;
    const isComplete = tail.slices.length <= slicesMax && tail.slices.at(-1)?.next === partition.highWatermark;
    const slices = isComplete ? tail.slices : [];
    const head = headOf(partition, slices, this.#rings);
    for (const gateway of gateways) {
      if (gateway.tail(partition.handle, head, slices)) partition.markNotified(gateway);
    }
  }
}

/** Groups a partition's lagging watchers by the offset they were last notified of. There is nearly always one group. */
function addGroups(groups: LaggingGroup[], partition: Partition): void {
  const firstIndex = groups.length;
  for (const [gateway, from] of partition.laggingWatchers()) {
    let index = firstIndex;
    while (index < groups.length && groups[index]?.from !== from) index++;
    if (index < groups.length) groups[index]?.gateways.push(gateway);
    else groups.push({ handle: partition.handle, from, sizeMax: noticeSizeMax, partition, gateways: [gateway] });
  }
}
