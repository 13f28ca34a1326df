// Lets a group or transaction coordinator write its partition of `__consumer_offsets` or `__transaction_state`, and load its
// state from it. `CoordinatorLog` in ts/model/groups/group-ports.ts states the contract. The store is the shard's storage engine
// in Rust, and a tick is one round of the shard's work loop.
//
// A failed append may still be stored. Say appends A and B are in flight, and A times out. Both callers are told of the failure,
// and further appends fail too, because the coordinator no longer knows what the log holds. B is then abandoned: its caller has
// an answer, but its result is still to come. The next `load` waits for that result, and for the high watermark to reach the log
// end, and then reads whatever was stored.
//
// A marker is the control batch that commits or aborts a transaction. Markers do not come through `append`, so this file also
// passes them to the coordinator, in log order with its own appends.

import { assert } from '@millrace/common/assert';
import { failed, ok, type Result } from '@millrace/common/result';
import type { ErrorName, Failure } from '@millrace/protocol/errors';
import { type Offset, offset } from '@millrace/protocol/offset';
import type { ProducerIdentity } from '@millrace/protocol/records/marker';
import type { CoordinatorLog, LogMarker, LogRecord } from '../model/groups/group-ports.js';
import { recordsFrom } from '../model/internal-records.js';
import type { FileRead, HotSlice, LogStore, StoreFailure } from '../native/log.js';
import { failureOfStore } from './failures.js';
import { OpenBatch } from './internal-batches.js';
import type { Partition } from './partition.js';
import { bytesOf } from './reads.js';

/** Size of one read during a load, unless a batch is larger. */
const readSizeMax = 1 << 20;

const leadershipEnded: Failure = { error: 'not-leader', message: 'the coordinator’s leader epoch has ended' };

/** Rejections that concern only one producer's transaction. */
const transactionErrors: ReadonlySet<ErrorName> = new Set<ErrorName>(['no-transaction', 'producer-fenced', 'overloaded']);

interface Load {
  readonly from: Offset;
  readonly to: number;
  readonly onRecords: (records: readonly LogRecord[]) => void;
  readonly done: (result: Result<Offset, Failure>) => void;
  next: number;
}

/** The part of the shard's store that internal logs use. */
export type InternalStore = Pick<LogStore, 'appendInternal' | 'read' | 'takeRead' | 'extent'>;

export interface InternalLogPorts {
  readonly store: InternalStore;
  /** Schedules a tick of the shard's thread. */
  readonly wake: () => void;
  /** Allocates the request id for an append, so that its result is routed back to this log. */
  readonly appendRequestId: (log: InternalLog) => number;
  /** Allocates the request id for a read. */
  readonly requestId: (log: InternalLog) => number;
  /** Releases such a request id if its operation has ended without an event. */
  readonly forget: (requestId: number) => void;
  /**
   * The data areas of the store's rings: the queues in shared memory through which other threads send it batches, including
   * markers. A read of recent batches returns slices of this memory.
   */
  readonly rings: readonly Uint8Array[];
}

/**
 * A coordinator's view of one partition of an internal topic, during one leader epoch. The appends of a tick are combined
 * into one batch, which the shard writes directly, so that client traffic in the rings cannot delay it.
 *
 * Runs on the shard's thread and is owned by `InternalLogs`. Its memory is bounded by the coordinator, which keeps few
 * requests pending.
 */
export class InternalLog implements CoordinatorLog {
  readonly #partition: Partition;
  readonly #leaderEpoch: number;
  readonly #ports: InternalLogPorts;
  /** Batches not yet passed to the store. */
  #open: OpenBatch[] = [];
  readonly #inFlight = new Map<number, OpenBatch>();
  /** In-flight appends whose callers have already been failed, but whose results are still to come. */
  readonly #abandoned = new Set<number>();
  #failure: { readonly ok: false; readonly error: Failure } | undefined;
  #load: Load | undefined;
  #onMarker: ((marker: LogMarker) => void) | undefined;
  /** Markers that have an offset and that the coordinator has not seen yet, in log order. */
  #markers: LogMarker[] = [];
  #isClosed = false;

  constructor(partition: Partition, leaderEpoch: number, ports: InternalLogPorts) {
    this.#partition = partition;
    this.#leaderEpoch = leaderEpoch;
    this.#ports = ports;
  }

  /**
   * Whether the coordinator may still use the partition. The role changes before the coordinator hears of it, and in a later
   * epoch its state may be outdated.
   */
  get #isLeading(): boolean {
    return !this.#isClosed && this.#partition.isLeader && this.#partition.leaderEpoch === this.#leaderEpoch;
  }

  close(): void {
    this.#isClosed = true;
    queueMicrotask(() => {
      this.#fail(leadershipEnded);
      this.#startReading();
    });
  }

  /** Makes the next load wait for an append of an earlier coordinator of this partition. */
  awaitAppend(requestId: number): void {
    this.#abandoned.add(requestId);
  }

  append(records: readonly LogRecord[], done: (result: Result<Offset, Failure>) => void, transaction?: ProducerIdentity): void {
    const failure = this.#isClosed ? failed(leadershipEnded) : this.#failure;
    if (failure !== undefined) {
      queueMicrotask(() => done(failure));
      return;
    }
    let batch = this.#open.at(-1);
    if (batch === undefined || (transaction ?? batch.transaction) !== undefined || !batch.hasCapacity(records)) {
      batch = new OpenBatch(transaction);
      this.#open.push(batch);
    }
    batch.add(records, done);
    this.#ports.wake();
  }

  /** Passes the open batches to the store. Called once per tick. */
  flush(): void {
    if (this.#open.length === 0) return;
    if (!this.#isLeading) this.#fail(leadershipEnded);
    const { store, appendRequestId } = this.#ports;
    for (const batch of this.#open.splice(0)) {
      if (this.#failure !== undefined) {
        batch.rejected(this.#failure);
        continue;
      }
      const requestId = appendRequestId(this);
      this.#inFlight.set(requestId, batch);
      const rejection = store.appendInternal(this.#partition.handle, requestId, batch.encode());
      if (rejection !== undefined) this.appendFailed(requestId, { error: 'internal', message: rejection.message });
    }
  }

  appended(requestId: number, base: number): void {
    const batch = this.#inFlight.get(requestId);
    this.#inFlight.delete(requestId);
    if (batch !== undefined) this.#deliverMarkersBelow(base);
    batch?.stored(base);
    this.#reportRejections();
    this.#ended(requestId);
  }

  /**
   * Fails this append and, unless only its transaction is at fault, all later ones. Those may still be stored, which the next
   * load reveals.
   */
  appendFailed(requestId: number, error: Failure): void {
    const batch = this.#inFlight.get(requestId);
    // An error that concerns only one transaction leaves no doubt about what the log holds, so later appends may continue. That
    // is also true if the append was abandoned, in which case `batch` is undefined.
    if ((batch === undefined || batch.transaction !== undefined) && transactionErrors.has(error.error)) {
      if (batch !== undefined) batch.rejection = failed(error);
      this.#reportRejections();
    } else {
      this.#fail(error);
    }
    this.#ended(requestId);
  }

  /** Reports the rejected appends that have no earlier append in flight, so that callers get their results in order. */
  #reportRejections(): void {
    for (const [requestId, batch] of this.#inFlight) {
      if (batch.rejection === undefined) return;
      this.#inFlight.delete(requestId);
      batch.rejected(batch.rejection);
    }
  }

  markerAppended(marker: LogMarker): void {
    if (this.#isLeading && this.#onMarker !== undefined && this.#failure === undefined) this.#markers.push(marker);
  }

  /** Passes the markers below the high watermark to the coordinator. */
  deliverMarkers(): void {
    if (this.#markers.length === 0 || this.#load !== undefined || !this.#isLeading) return;
    this.#deliverMarkersBelow(this.#ports.store.extent(this.#partition.handle)?.highWatermark ?? 0);
    // Only a watched partition causes a tick when its high watermark moves.
    if (this.#markers.length > 0) this.#partition.awaitChange(this.#ports.wake);
  }

  #deliverMarkersBelow(end: number): void {
    for (let marker = this.#markers[0]; marker !== undefined && marker.offset < end; marker = this.#markers[0]) {
      this.#markers.shift();
      this.#onMarker?.(marker);
    }
  }

  #fail(error: Failure): void {
    const failure = failed(error);
    this.#failure ??= failure;
    const waiting = [...this.#inFlight.values(), ...this.#open];
    for (const [requestId, { rejection }] of this.#inFlight) if (rejection === undefined) this.#abandoned.add(requestId);
    // After a failure the coordinator must load its state again, and that load reads these markers from the log.
    if (this.#load === undefined) this.#markers = [];
    this.#inFlight.clear();
    this.#open = [];
    for (const batch of waiting) batch.rejected(failure);
  }

  #ended(requestId: number): void {
    if (this.#abandoned.delete(requestId)) this.#startReading();
  }

  load(onRecords: Load['onRecords'], done: Load['done'], onMarker?: (marker: LogMarker) => void): void {
    assert(this.#load === undefined, 'only one load may be in progress');
    this.#fail({ error: 'not-leader', message: 'the log is being reloaded' });
    // Accept appends again. The next one that fails makes another load necessary.
    this.#failure = undefined;
    this.#onMarker = onMarker;
    this.#load = { from: offset(0), to: 0, next: -1, onRecords, done };
    queueMicrotask(() => this.#startReading());
  }

  #startReading(): void {
    const load = this.#load;
    if (load === undefined || load.next >= 0) return;
    const extent = this.#isLeading ? this.#ports.store.extent(this.#partition.handle) : undefined;
    if (extent === undefined) {
      this.#endLoad(failed(leadershipEnded));
      return;
    }
    if (this.#abandoned.size > 0) return;
    const { logStart, highWatermark, logEnd } = extent;
    // The load waits until the high watermark reaches the log end, or it would miss records. Everything in the log will be
    // committed in this leader epoch, including the records of earlier leaders, which may already have been acknowledged, and
    // appends that timed out.
    if (highWatermark < logEnd) {
      this.#partition.awaitChange(() => this.#startReading());
      return;
    }
    this.#markers = [];
    this.#load = { ...load, from: offset(logStart), to: highWatermark, next: logStart };
    this.#read(readSizeMax);
  }

  #read(sizeMax: number): void {
    const load = this.#load;
    assert(load !== undefined, 'a load is in progress');
    const { store, requestId: newRequestId, wake, forget } = this.#ports;
    if (load.next >= load.to || !this.#isLeading) {
      this.#endLoad(this.#isLeading ? ok(load.from) : failed(leadershipEnded));
      return;
    }
    const requestId = newRequestId(this);
    const read = store.read(this.#partition.handle, requestId, load.next, load.to, sizeMax);
    if (!read.ok || read.value.found !== 'pending') forget(requestId);
    if (!read.ok) {
      this.#endLoad(failed(failureOfStore(read.error)));
      return;
    }
    // The log was being truncated when this node was elected, so it is shorter than it was when the load began.
    if (read.value.found === 'empty') {
      this.#endLoad(failed({ error: 'offset-not-available' }));
      return;
    }
    if (read.value.found === 'pending') wake();
    else this.#readSlices(load, read.value.found);
  }

  #readSlices(load: Load, slices: readonly HotSlice[]): void {
    const parts = slices.map((slice) => bytesOf(slice, this.#ports.rings));
    this.#decode(load, Buffer.concat(parts), slices.at(-1)?.next ?? load.to);
  }

  read(requestId: number, result: Result<FileRead, StoreFailure>): void {
    const load = this.#load;
    assert(load !== undefined, 'a load is in progress');
    if (!result.ok) {
      this.#endLoad(failed(failureOfStore(result.error)));
      return;
    }
    const { size, next, requiredSize } = result.value;
    if (requiredSize > 0) {
      this.#read(requiredSize);
      return;
    }
    const bytes = new Uint8Array(size);
    assert(
      this.#ports.store.takeRead(this.#partition.handle, requestId, bytes),
      'the bytes of a completed read can be taken once',
    );
    this.#decode(load, bytes, next);
  }

  /** Passes on the batches that end at `next`, and reads on. */
  #decode(load: Load, bytes: Uint8Array, next: number): void {
    const runs = recordsFrom(bytes, load.from);
    if (!runs.ok) {
      this.#endLoad(runs);
      return;
    }
    for (const { records, marker } of this.#isLeading ? runs.value : []) {
      if (records.length > 0) load.onRecords(records);
      if (marker !== undefined) this.#onMarker?.(marker);
    }
    // A read that makes no progress means that compaction removed everything up to the limit.
    load.next = next > load.next ? next : load.to;
    this.#read(readSizeMax);
  }

  #endLoad(result: Result<Offset, Failure>): void {
    const load = this.#load;
    this.#load = undefined;
    if (!result.ok) this.#onMarker = undefined;
    load?.done(result);
    // The tick delivers the markers that were appended during the load.
    this.#ports.wake();
  }
}
