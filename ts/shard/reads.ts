import { assert } from '../model/assert.js';
import type { Result } from '../model/result.js';
import type { Extent, FileRead, FileRegion, HotSlice, LogStore, StoreFailure, TimestampMatch } from '../native/log.js';
import { slicesMax } from '../ring/link/layout.js';
import type { ShardEnd } from '../ring/link/shard-end.js';
import { endsOfBatches } from './batch-walk.js';
import { failureOfStore } from './failures.js';
import type { Partition } from './partition.js';
import type { RequestIds } from './request-ids.js';

/** A gateway request that is waiting for the store. */
interface PendingRead {
  readonly gateway: ShardEnd;
  readonly partition: Partition;
  readonly requestId: number;
  /** For a read, the space reserved for its bytes in the reply ring. */
  readonly reservedSize: number;
  readonly allowPooledBuffer: boolean;
}

type Offsets = Pick<Extent, 'logStart' | 'highWatermark'>;

interface Search {
  readonly gateway: ShardEnd;
  readonly partition: Partition;
  readonly requestId: number;
  readonly timestampMs: number;
}

/** The parameters of a read. */
export interface Range {
  readonly from: number;
  readonly sizeMax: number;
  readonly reservedSize: number;
  /** Whether the gateway accepts a pooled reply buffer, which it must release later. */
  readonly allowPooledBuffer: boolean;
  /** Whether the gateway can send from files with zero-copy. */
  readonly allowFileRegion: boolean;
}

/** Maximum concurrent timestamp searches. Each holds a batch in memory, so further ones wait. */
const searchesMax = 4;

/** The store itself ends every read at the high watermark. */
const noLimit = Number.MAX_SAFE_INTEGER;

const noSlices: readonly HotSlice[] = [];

/** Serves reads and timestamp searches: immediately from ring memory, or from files when the store reports completion. */
export class Reads {
  readonly #store: LogStore;
  readonly #rings: readonly Uint8Array[];
  readonly #pending = new Map<number, PendingRead>();
  readonly #requestIds: RequestIds;
  /** The gateway that holds each lease. The store bounds the number of leases. */
  readonly #leaseHolders = new Map<number, ShardEnd>();
  #recalls: { readonly handle: number; readonly lease: number }[] = [];
  /** Queued searches. The gateways' request limits bound their number. */
  readonly #searches: Search[] = [];
  #searching = 0;

  constructor(store: LogStore, rings: readonly Uint8Array[], requestIds: RequestIds) {
    this.#store = store;
    this.#rings = rings;
    this.#requestIds = requestIds;
  }

  read(
    gateway: ShardEnd,
    partition: Partition,
    requestId: number,
    { from, sizeMax, reservedSize, allowPooledBuffer, allowFileRegion }: Range,
  ): void {
    const { handle } = partition;
    const storeRequestId = this.#requestIds.next();
    const read = allowFileRegion
      ? this.#store.readInPlace(handle, storeRequestId, from, noLimit, sizeMax)
      : this.#store.read(handle, storeRequestId, from, noLimit, sizeMax);
    if (!read.ok) {
      gateway.failed(handle, requestId, failureOfStore(read.error));
      return;
    }
    const { logStart, found } = read.value;
    partition.logStart = logStart;
    if (found === 'pending') {
      this.#pending.set(storeRequestId, { gateway, partition, requestId, reservedSize, allowPooledBuffer });
      return;
    }
    if (typeof found === 'object' && 'lease' in found) {
      this.#replyWithFileRegion(gateway, handle, requestId, read.value, found);
      return;
    }
    const slices = found === 'empty' ? noSlices : found;
    const limited = slices.length > slicesMax ? slices.slice(0, slicesMax) : slices;
    gateway.slices(handle, requestId, headOf(read.value, partition.leaderEpoch, limited, this.#rings), limited);
  }

  #replyWithFileRegion(gateway: ShardEnd, handle: number, requestId: number, offsets: Offsets, slice: FileRegion): void {
    const { logStart, highWatermark } = offsets;
    this.#leaseHolders.set(slice.lease, gateway);
    const { base, next, leaderEpoch } = slice;
    gateway.fileRegion(handle, requestId, { logStart, highWatermark, lastStable: highWatermark, base, next, leaderEpoch }, slice);
  }

  /** Completes a pending read with a zero-copy file region. */
  onFileRegion(storeRequestId: number, slice: FileRegion): void {
    const { gateway, partition, requestId } = this.#take(storeRequestId);
    this.#replyWithFileRegion(gateway, partition.handle, requestId, this.#offsetsAfter(partition, slice.next), slice);
  }

  /** The partition's current offsets, once a read has returned the batches up to `next`. It may have been deleted since. */
  #offsetsAfter({ handle, logStart }: Partition, next: number): Offsets {
    return this.#store.extent(handle) ?? { logStart, highWatermark: next };
  }

  /** Releases a lease that the gateway has finished with, even if its partition no longer exists. */
  releaseLease(lease: number): void {
    this.#leaseHolders.delete(lease);
    this.#store.releaseLease(lease);
  }

  recalled(handle: number, lease: number): void {
    this.#recalls.push({ handle, lease });
  }

  /** Asks gateways to release recalled leases. Returns true if some gateway's reply ring had no space for the request. */
  recall(): boolean {
    const recalls = this.#recalls;
    if (recalls.length === 0) return false;
    // Leases released in the meantime are skipped.
    this.#recalls = recalls.filter(({ handle, lease }) => this.#leaseHolders.get(lease)?.recalled(handle, lease) === false);
    return this.#recalls.length > 0;
  }

  onRead(handle: number, storeRequestId: number, result: Result<FileRead, StoreFailure>): void {
    const { gateway, partition, requestId, reservedSize, allowPooledBuffer } = this.#take(storeRequestId);
    if (!result.ok) {
      gateway.failed(handle, requestId, failureOfStore(result.error));
      return;
    }
    const { size, next, requiredSize } = result.value;
    if (requiredSize > 0) {
      gateway.sizeRequired(handle, requestId, requiredSize);
      return;
    }
    gateway.bytes(handle, requestId, { size, reservedSize, allowPooledBuffer }, (target) => {
      assert(this.#store.takeRead(handle, storeRequestId, target), 'the bytes of a completed read can be taken once');
      const { logStart, highWatermark } = this.#offsetsAfter(partition, next);
      return { logStart, highWatermark, lastStable: highWatermark, next, ...endsOfBatches(target) };
    });
  }

  find(gateway: ShardEnd, partition: Partition, requestId: number, timestampMs: number): void {
    this.#searches.push({ gateway, partition, requestId, timestampMs });
    this.#search();
  }

  #search(): void {
    while (this.#searching < searchesMax) {
      const search = this.#searches.shift();
      if (search === undefined) return;
      const { gateway, partition, requestId, timestampMs } = search;
      const storeRequestId = this.#requestIds.next();
      const failure = this.#store.find(partition.handle, storeRequestId, timestampMs);
      if (failure !== undefined) {
        gateway.failed(partition.handle, requestId, { error: 'internal', message: failure.message });
        continue;
      }
      this.#searching += 1;
      this.#pending.set(storeRequestId, { gateway, partition, requestId, reservedSize: 0, allowPooledBuffer: false });
    }
  }

  onFound(handle: number, storeRequestId: number, result: Result<TimestampMatch | undefined, StoreFailure>): void {
    const { gateway, requestId } = this.#take(storeRequestId);
    this.#searching -= 1;
    this.#search();
    if (!result.ok) {
      gateway.failed(handle, requestId, failureOfStore(result.error));
      return;
    }
    const { offset = -1, timestamp = 0, leaderEpoch = 0 } = result.value ?? {};
    gateway.respond(handle, requestId, [offset, timestamp, leaderEpoch]);
  }

  /**
   * Replies with the end offset of an epoch. An epoch newer than any known ends at the log end, because a consumer that has
   * seen it knows of records that no longer exist.
   */
  epochEnd(gateway: ShardEnd, partition: Partition, requestId: number, requestedEpoch: number): void {
    const { handle, leaderEpoch } = partition;
    const found = this.#store.epochEnd(handle, requestedEpoch) ?? { leaderEpoch, end: this.#store.extent(handle)?.logEnd ?? 0 };
    gateway.respond(handle, requestId, [found.leaderEpoch, found.end]);
  }

  #take(storeRequestId: number): PendingRead {
    const pending = this.#pending.get(storeRequestId);
    assert(pending !== undefined, () => `the store completed read ${storeRequestId} twice`);
    this.#pending.delete(storeRequestId);
    return pending;
  }
}

/** Builds the header of a reply with slices. The leader epoch is read from the last batch itself. */
export function headOf(
  { logStart, highWatermark }: Offsets,
  leaderEpoch: number,
  slices: readonly HotSlice[],
  rings: readonly Uint8Array[],
) {
  const [first, last] = [slices[0], slices.at(-1)];
  if (first === undefined || last === undefined) return { logStart, highWatermark, lastStable: highWatermark, isCommitted: true, base: 0, next: 0, leaderEpoch };
  const data = rings[last.ring];
  assert(data !== undefined, () => `a slice refers to unknown ring ${last.ring}`);
  const ends = endsOfBatches(data.subarray(last.offset, last.offset + last.size));
  return { logStart, highWatermark, lastStable: highWatermark, isCommitted: true, base: first.base, next: last.next, leaderEpoch: ends.leaderEpoch };
}
