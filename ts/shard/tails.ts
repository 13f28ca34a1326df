// Pushes the tail of a partition, its newly committed batches, to the gateways that watch it on behalf of waiting consumers.
//
// Say a gateway was last told of offset 100, and the high watermark moves to 130. If the batches from 100 to 129 are still in the
// rings, the queues in shared memory through which they were produced, the notification says where they are. Otherwise it has
// only the new offsets, and the gateway reads the batches itself.

import type { LogStore, Tail, TailRequest } from '../native/log.js';
import type { ShardEnd } from '../rpc/ring/link/shard-end.js';
import type { Partition } from './partition.js';
import { headOf } from './reads.js';

/** Maximum batch bytes in one notification. A gateway that lags further reads by offset. */
const noticeSizeMax = 4 << 20;

/** The gateways watching one partition that were all last notified of the same offset. */
interface WatcherGroup extends TailRequest {
  readonly partition: Partition;
  readonly gateways: ShardEnd[];
}

/**
 * Notifies watching gateways when a partition's high watermark or last stable offset advances: once per tick, including the
 * batches if they are in ring memory.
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
    const wanted: WatcherGroup[] = [];
    for (const partition of this.#advanced) addGroups(wanted, partition);
    this.#advanced.clear();
    this.#store.readTails(wanted, (one, tail) => this.#notify(one as WatcherGroup, tail));
  }

  #notify({ partition, gateways, from }: WatcherGroup, tail: Tail | undefined): void {
    if (tail === undefined) return;
    const { logStart, highWatermark, lastStable } = tail;
    if (highWatermark < from) return;
    partition.logStart = logStart;
    const isComplete = gateways[0]?.fitsInTail(tail.slices) && tail.slices.at(-1)?.next === highWatermark;
    const slices = isComplete ? tail.slices : [];
    const head = headOf(tail, partition, slices, this.#rings);
    head.isCommitted = tail.isCommitted;
    for (const gateway of gateways) {
      if (highWatermark === from && lastStable <= (partition.watchers.get(gateway)?.lastStable ?? 0)) continue;
      if (gateway.tail(partition.handle, head, slices)) partition.markNotified(gateway, { highWatermark, lastStable });
      // A gateway whose ring is full is notified in a later tick. Its ring wakes this thread when there is space.
      else this.#advanced.add(partition);
    }
  }
}

/** Groups a partition's watchers by the offset they were last notified of. There is nearly always one group. */
function addGroups(groups: WatcherGroup[], partition: Partition): void {
  const firstIndex = groups.length;
  for (const [gateway, { highWatermark: from }] of partition.watchers) {
    let index = firstIndex;
    while (index < groups.length && groups[index]?.from !== from) index++;
    if (index < groups.length) groups[index]?.gateways.push(gateway);
    else groups.push({ handle: partition.handle, from, sizeMax: noticeSizeMax, partition, gateways: [gateway] });
  }
}
