// Answers the reads that gateways, which serve client connections, send to a shard. The store is the shard's storage engine in
// Rust. A `read_committed` read first asks it for the aborted transactions, and then for the batches. Either step may need the
// disk, and then continues in one of the `on…` methods.
//
// Recent batches are still in the rings, the queues in shared memory through which they were produced, and are returned as slices
// of that memory. Older ones are copied from their file, or returned as a file region for `sendfile`. A region has a lease, which
// the store recalls if it needs to change the file.
//
// Compaction swaps new segment files into a log, which starts a new generation of it. Each reply names its generation, so that
// the gateway can read the same bytes again. A read during which a swap happened is therefore repeated.

import { assert } from '@millrace/common/assert';
import type { Result } from '@millrace/common/result';
import { layout } from '@millrace/protocol/records/header';
import type { AbortedTransaction } from '../model/ports.js';
import type { StoreBounds } from '../model/read-bounds.js';
import type { StableBatches } from '../model/tiering.js';
import { copierOf } from '../native/copy.js';
import type { FileRead, FileRegion, HotSlice, LogStore, StoreFailure, TimestampMatch } from '../native/log.js';
import type { CommittedRange } from '../native/transactions.js';
import { slicesMax } from '../rpc/ring/link/layout.js';
import { freeBuffer } from '../rpc/ring/link/reply-buffer-pool.js';
import type { ReadHead, ShardEnd } from '../rpc/ring/link/shard-end.js';
import { failureOfStore } from './failures.js';
import type { Partition } from './partition.js';
import type { RequestIds } from './request-ids.js';
import type { RemoteCalls } from './tiering/remote-calls.js';

/** For consecutive whole batches, returns the base offset of the first and the leader epoch of the last. */
function endsOfBatches(bytes: Uint8Array): { readonly base: number; readonly leaderEpoch: number } {
  if (bytes.length === 0) return { base: 0, leaderEpoch: 0 };
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  let last = 0;
  for (let at = 0; at < bytes.length; at += sizeAt(view, at)) last = at;
  return { base: Number(view.getBigInt64(layout.baseOffset)), leaderEpoch: view.getInt32(last + layout.leaderEpoch) };
}

function sizeAt(view: DataView, at: number): number {
  return layout.prefixSize + view.getInt32(at + layout.length);
}

/** Receives the outcome of a read. */
export type ReadReplies = Pick<ShardEnd, 'failed' | 'slices' | 'bytes' | 'sizeRequired' | 'fileRegion' | 'recalled'>;

/** A gateway's read. */
interface Read {
  readonly gateway: ReadReplies;
  readonly partition: Partition;
  readonly requestId: number;
  readonly range: Range;
  /** The offsets that the isolation level allows. */
  readonly allowed: CommittedRange;
  /** The generation of the log when the read began. */
  readonly generation: number;
}

interface Search {
  readonly gateway: ShardEnd;
  readonly partition: Partition;
  readonly requestId: number;
  readonly timestampMs: number;
  readonly isCommitted: boolean;
}

/** The parameters of a read. */
export interface Range {
  readonly from: number;
  readonly sizeMax: number;
  /** The space reserved for the bytes in the reply ring. */
  readonly reservedSize: number;
  /** Whether the gateway keeps the bytes. It then gets no ring slices, and may get a pooled buffer that it must release. */
  readonly allowPooledBuffer: boolean;
  /** Whether the gateway can send from files with zero-copy. */
  readonly allowFileRegion: boolean;
  readonly isCommitted: boolean;
  /**
   * The generation of the log to read, if not the current one. The gateway sets it when it has sent part of a response to its
   * client, and needs the same bytes again for the rest.
   */
  readonly generation?: number | undefined;
}

/** Maximum concurrent timestamp searches. Each holds a batch in memory, so further ones wait. */
const searchesMax = 4;

/** The store itself ends every read at the high watermark. */
const everything: CommittedRange = { until: Number.MAX_SAFE_INTEGER, aborted: [] };
const nothing: CommittedRange = { until: 0, aborted: [] };

const copy = copierOf(() => undefined);

const noSlices: readonly HotSlice[] = [];

/**
 * Serves reads and timestamp searches: immediately from ring memory, from files when the store reports completion, or from
 * tiered storage below the local log start.
 */
export class Reads {
  readonly #store: LogStore;
  readonly #rings: readonly Uint8Array[];
  readonly #pending = new Map<number, Read>();
  readonly #searching = new Map<number, Search>();
  readonly #requestIds: RequestIds;
  readonly #remote: RemoteCalls;
  /** The gateway that holds each lease. The store bounds the number of leases. */
  readonly #leaseHolders = new Map<number, ReadReplies>();
  #recalls: { readonly handle: number; readonly lease: number }[] = [];
  /** Queued searches. The gateways' request limits bound their number. */
  readonly #searches: Search[] = [];

  constructor(store: LogStore, rings: readonly Uint8Array[], requestIds: RequestIds, remote: RemoteCalls) {
    this.#remote = remote;
    this.#store = store;
    this.#rings = rings;
    this.#requestIds = requestIds;
  }

  read(gateway: ReadReplies, partition: Partition, requestId: number, range: Range): void {
    const storeRequestId = this.#requestIds.next();
    const found = range.isCommitted
      ? this.#store.transactions.findAborted(partition.handle, storeRequestId, range.from)
      : everything;
    const allowed = found === 'pending' ? nothing : found;
    const read = { gateway, partition, requestId, range, allowed, generation: partition.generation };
    if (found === 'pending') this.#pending.set(storeRequestId, read);
    else this.#readBatches(read, storeRequestId, range.allowFileRegion);
  }

  /** Continues a committed read whose aborted transactions had to be read from a file. */
  onAbortedFound(storeRequestId: number, failure: StoreFailure | undefined): void {
    const read = take(this.#pending, storeRequestId);
    if (failure !== undefined) {
      this.#onStoreFailure(read, failure);
      return;
    }
    const allowed = this.#store.transactions.takeAborted(storeRequestId);
    this.#readBatches({ ...read, allowed }, storeRequestId, read.range.allowFileRegion);
  }

  #readBatches(request: Read, storeRequestId: number, allowFileRegion: boolean): void {
    const { gateway, partition, requestId, range, allowed } = request;
    const { handle } = partition;
    const { from, sizeMax, generation } = range;
    const read =
      generation === undefined
        ? this.#store[allowFileRegion ? 'readInPlace' : 'read'](handle, storeRequestId, from, allowed.until, sizeMax)
        : this.#store.reread(handle, storeRequestId, generation, from, sizeMax);
    if (!read.ok) {
      this.#onStoreFailure(request, read.error);
      return;
    }
    const { bounds, found } = read.value;
    partition.logStart = bounds.logStart;
    if (found === 'pending') {
      this.#pending.set(storeRequestId, request);
      return;
    }
    if (typeof found === 'object' && 'lease' in found) {
      this.#replyWithFileRegion(request, bounds, found);
      return;
    }
    const slices = found === 'empty' ? noSlices : found;
    const limited = slices.length > slicesMax ? slices.slice(0, slicesMax) : slices;
    const head = headOf(bounds, partition, limited, this.#rings);
    if (range.allowPooledBuffer && limited.length > 0) this.#replyWithCopy(request, head, limited);
    else gateway.slices(handle, requestId, head, limited, abortedBelow(allowed, head.next));
  }

  #replyWithCopy({ gateway, partition, requestId, range, allowed }: Read, head: ReadHead, slices: readonly HotSlice[]): void {
    const { sizeMax, reservedSize, allowPooledBuffer } = range;
    const size = slices.reduce((sum, slice) => sum + slice.size, 0);
    // The store returns a first batch in ring memory whatever its size, but the gateway has reserved only `sizeMax`.
    if (size > sizeMax) {
      gateway.sizeRequired(partition.handle, requestId, size);
      return;
    }
    const aborted = abortedBelow(allowed, head.next);
    gateway.bytes(partition.handle, requestId, { size, reservedSize, allowPooledBuffer, aborted }, (target) => {
      let at = 0;
      for (const slice of slices) {
        copy(target, at, bytesOf(slice, this.#rings));
        at += slice.size;
      }
      return head;
    });
  }

  /** Continues in tiered storage if the offset is there. It may have moved while the store was reading. */
  #onStoreFailure(read: Read, failure: StoreFailure): void {
    const { gateway, partition, requestId, range } = read;
    const remote = failure.code === 'not-leader' ? undefined : this.#remote.rangeOf(partition);
    if (remote === undefined || range.from < remote.from || range.from >= remote.until) {
      gateway.failed(partition.handle, requestId, failureOfStore(failure));
      return;
    }
    this.#remote.read({ ...remote, from: range.from }, range.sizeMax, (result) => {
      if (partition.tier === undefined) gateway.failed(partition.handle, requestId, { error: 'not-leader' });
      else if (!result.ok) gateway.failed(partition.handle, requestId, result.error);
      else if ('isGap' in result.value) this.read(gateway, partition, requestId, { ...range, from: remote.until });
      else if ('sizeNeeded' in result.value) gateway.sizeRequired(partition.handle, requestId, result.value.sizeNeeded);
      else this.#replyWithRemote(read, result.value);
    });
  }

  #replyWithRemote({ gateway, partition, requestId, range, generation }: Read, batches: StableBatches): void {
    const { bytes, next } = batches;
    const { reservedSize, allowPooledBuffer } = range;
    const aborted = range.isCommitted && batches.aborted.length > 0 ? batches.aborted : undefined;
    gateway.bytes(partition.handle, requestId, { size: bytes.length, reservedSize, allowPooledBuffer, aborted }, (target) => {
      copy(target, 0, bytes);
      return { bounds: this.#boundsAfter(partition, next), next, generation, ...endsOfBatches(bytes) };
    });
    freeBuffer(bytes);
  }

  #replyWithFileRegion(read: Read, bounds: StoreBounds, slice: FileRegion): void {
    const { gateway, partition, requestId } = read;
    const { base, next, leaderEpoch } = slice;
    // The batches are read again as a copy if they overlap aborted transactions. Such a reply goes by message port, while a
    // recall goes through the reply ring. The gateway could then get the recall before it knows of the lease.
    if (abortedBelow(read.allowed, next) !== undefined) {
      this.#store.binding.releaseLease(slice.lease);
      this.#readBatches(read, this.#requestIds.next(), false);
      return;
    }
    this.#leaseHolders.set(slice.lease, gateway);
    gateway.fileRegion(partition.handle, requestId, { bounds, base, next, leaderEpoch, generation: partition.generation }, slice);
  }

  /** Completes a pending read with a zero-copy file region. */
  onFileRegion(storeRequestId: number, slice: FileRegion): void {
    const read = take(this.#pending, storeRequestId);
    if (!isOvertaken(read)) {
      this.#replyWithFileRegion(read, this.#boundsAfter(read.partition, slice.next), slice);
      return;
    }
    this.#store.binding.releaseLease(slice.lease);
    this.read(read.gateway, read.partition, read.requestId, read.range);
  }

  /** The partition's current bounds, once a read has returned the batches up to `next`. It may have been deleted since. */
  #boundsAfter({ handle, logStart }: Partition, next: number): StoreBounds {
    return this.#store.extent(handle) ?? { logStart, highWatermark: next, lastStable: next, purgedBelow: next };
  }

  /** Releases a lease that the gateway has finished with, even if its partition no longer exists. */
  releaseLease(lease: number): void {
    this.#leaseHolders.delete(lease);
    this.#store.binding.releaseLease(lease);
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
    const read = take(this.#pending, storeRequestId);
    const { gateway, partition, requestId, range, allowed, generation } = read;
    if (!result.ok) {
      this.#onStoreFailure(read, result.error);
      return;
    }
    const { size, next, requiredSize } = result.value;
    if (requiredSize > 0) {
      gateway.sizeRequired(handle, requestId, requiredSize);
      return;
    }
    if (isOvertaken(read)) {
      this.#store.takeRead(handle, storeRequestId, new Uint8Array(size));
      this.read(gateway, partition, requestId, range);
      return;
    }
    const { reservedSize, allowPooledBuffer } = range;
    const aborted = size > 0 ? abortedBelow(allowed, next) : undefined;
    gateway.bytes(handle, requestId, { size, reservedSize, allowPooledBuffer, aborted }, (target) => {
      assert(this.#store.takeRead(handle, storeRequestId, target), 'the bytes of a completed read can be taken once');
      return { bounds: this.#boundsAfter(partition, next), next, generation, ...endsOfBatches(target) };
    });
  }

  find(gateway: ShardEnd, partition: Partition, requestId: number, timestampMs: number, isCommitted: boolean): void {
    this.#searches.push({ gateway, partition, requestId, timestampMs, isCommitted });
    this.startSearches();
  }

  /**
   * Starts the waiting searches for which there is room, and returns whether it has started any. The store then needs another
   * tick, because a search that needs no I/O ends at once and wakes nothing.
   */
  startSearches(): boolean {
    const waitingCount = this.#searches.length;
    while (this.#searching.size < searchesMax) {
      const search = this.#searches.shift();
      if (search === undefined) break;
      const { gateway, partition, requestId, timestampMs } = search;
      const storeRequestId = this.#requestIds.next();
      const failure = this.#store.find(partition.handle, storeRequestId, timestampMs);
      if (failure !== undefined) {
        gateway.failed(partition.handle, requestId, { error: 'internal', message: failure.message });
        continue;
      }
      this.#searching.set(storeRequestId, search);
    }
    return this.#searches.length < waitingCount;
  }

  onFound(handle: number, storeRequestId: number, result: Result<TimestampMatch | undefined, StoreFailure>): void {
    const { gateway, partition, requestId, timestampMs, isCommitted } = take(this.#searching, storeRequestId);
    if (!result.ok) {
      gateway.failed(handle, requestId, failureOfStore(result.error));
      return;
    }
    const { offset = -1, timestamp = 0, leaderEpoch = 0 } = result.value ?? {};
    const isHidden = isCommitted && offset >= (this.#store.extent(handle)?.lastStable ?? 0);
    const local = [isHidden ? -1 : offset, timestamp, leaderEpoch];
    // Tiered storage has the older records, so a match there wins over the local one. It is searched after the local log, so that
    // it covers any segment that was deleted from the disk during the local search.
    const remote = this.#remote.rangeOf(partition);
    if (remote === undefined) {
      gateway.respond(handle, requestId, local);
      return;
    }
    this.#remote.find(remote, timestampMs, (found) => {
      if (!found.ok) return gateway.failed(handle, requestId, found.error);
      const match = found.value;
      gateway.respond(handle, requestId, match === undefined ? local : [match.offset, match.timestampMs, match.leaderEpoch]);
    });
  }

  /**
   * Replies with the end offset of an epoch. An epoch newer than any known ends at the log end, because a consumer that has
   * seen it knows of records that no longer exist.
   */
  epochEnd(gateway: ShardEnd, partition: Partition, requestId: number, requestedEpoch: number): void {
    const { handle, leaderEpoch } = partition;
    const known = partition.tier?.epochEnd(requestedEpoch) ?? this.#store.epochEnd(handle, requestedEpoch);
    const found = known ?? { leaderEpoch, end: this.#store.extent(handle)?.logEnd ?? 0 };
    gateway.respond(handle, requestId, [found.leaderEpoch, found.end]);
  }
}

function take<T>(pending: Map<number, T>, storeRequestId: number): T {
  const request = pending.get(storeRequestId);
  assert(request !== undefined, () => `the store completed request ${storeRequestId} twice`);
  pending.delete(storeRequestId);
  return request;
}

/** The aborted transactions that overlap batches which end at `next`, or undefined if there are none. */
function abortedBelow({ aborted }: CommittedRange, next: number): readonly AbortedTransaction[] | undefined {
  return (aborted[0]?.firstOffset ?? next) < next ? aborted.filter(({ firstOffset }) => firstOffset < next) : undefined;
}

/** Whether a swap happened during the read, so that it is not known which generation its bytes belong to. */
function isOvertaken({ partition, range, generation }: Read): boolean {
  return range.generation === undefined && generation !== partition.generation;
}

export function bytesOf({ ring, offset, size }: HotSlice, rings: readonly Uint8Array[]): Uint8Array {
  const data = rings[ring];
  assert(data !== undefined, () => `a slice refers to unknown ring ${ring}`);
  return data.subarray(offset, offset + size);
}

/** Builds the header of a reply with slices. The leader epoch is read from the last batch itself. */
export function headOf(
  bounds: StoreBounds,
  { leaderEpoch, generation }: Partition,
  slices: readonly HotSlice[],
  rings: readonly Uint8Array[],
) {
  const last = slices.at(-1);
  return {
    bounds,
    isCommitted: false,
    generation,
    base: slices[0]?.base ?? 0,
    next: last?.next ?? 0,
    leaderEpoch: last === undefined ? leaderEpoch : endsOfBatches(bytesOf(last, rings)).leaderEpoch,
  };
}
