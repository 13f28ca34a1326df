// A *shard* is a thread that stores some of a node's partitions, each of which it identifies by an integer *handle*. A gateway
// calls it through a `ShardPort`, which refuses a call when its *ring*, a queue in shared memory, is full. `ShardCalls` hides
// that from the rest of the gateway: it queues the refused calls, and sends them in order once there is room. A shard of another
// node has the same port, which is full when its connection has too much in flight.
//
// A *visitor* is the holder of a limited token, typically a web page.

import { StorageFault } from '@millrace/common/assert';
import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Isolation } from '@millrace/protocol/offset';
import type {
  Acks,
  AppendContext,
  Appended,
  AppendSubmitStatus,
  FoundOffset,
  PartitionDescription,
  ShardPort,
  SubmitStatus,
} from '../../model/ports.js';
import { FairQueue } from '../../security/fair-queue.js';
import { inRequest, runningQueue } from '../requests/queue.js';
import { type CallLimits, CallQueue, type SubmitResult } from './call-queue.js';
import type { SequenceCheck } from './sequence-guard.js';

/** The most time that one search by timestamp counts against a visitor's `request_percentage` quota. */
const searchMsMax = 0.5;
const noBatch = new Uint8Array(0);
/** Calls other than appends all use this key, so they share one queue. */
const noPartition = -1;
const closed: Failure = { error: 'shutting-down' };

type Done<T> = (result: Result<T, Failure>) => void;
type Found = Result<FoundOffset | undefined, Failure>;

/** Sends calls to one shard. Calls that cannot be sent yet wait in bounded FIFO queues. */
export class ShardCalls {
  readonly port: ShardPort;
  readonly #appends: CallQueue;
  readonly #others: CallQueue;
  /** The queued timestamp searches of each partition that has a search in flight. */
  readonly #searches = new Map<number, (() => void)[]>();
  /** For each shared call in flight, the callers that wait for the next one. */
  readonly #sharers = new Map<number | string, Done<never>[]>();
  readonly #searchesMax: number;
  readonly #visitorSearches = new FairQueue(4, 4096);
  readonly #onException: (error: unknown) => void;
  #sentSize = 0;

  /**
   * If `onException` returns, only the call that threw fails. The default throws a `StorageFault`, which ends the process,
   * because the call may have left a half-written entry in the ring.
   */
  constructor(port: ShardPort, limits: CallLimits, onException: (error: unknown) => void = throwStorageFault) {
    this.port = port;
    this.#onException = onException;
    this.#searchesMax = limits.countMax;
    this.#appends = new CallQueue(port, limits);
    this.#others = new CallQueue(port, { sizeMax: Number.MAX_SAFE_INTEGER, countMax: limits.countMax });
  }

  /** The number and total size of the calls waiting for ring space. */
  get waiting(): { readonly count: number; readonly size: number } {
    return { count: this.#appends.count + this.#others.count, size: this.#appends.size };
  }

  /** Bytes of batches copied so far: to the shard (`sent`) and into the queue (`waiting`). */
  get copied(): { readonly sent: number; readonly waiting: number } {
    return { sent: this.#sentSize, waiting: this.#appends.copiedSize };
  }

  /**
   * Appends a batch. The batch is copied into the ring or the queue before this returns. `done` is not called if the result
   * is `overloaded` or `closed`.
   */
  append(
    handle: number,
    batch: Uint8Array,
    done: Done<Appended>,
    sequenceCheck?: Pick<SequenceCheck, 'rejection'>,
    acks: Acks = 'all',
    context?: AppendContext,
  ): SubmitResult {
    let status: AppendSubmitStatus | undefined;
    if (!this.#appends.mustQueue(handle)) {
      status = this.#append(handle, batch, done, acks, context);
      if (status === 'accepted') return 'started';
      if (status === 'closed' || status === 'unordered') return status;
    }
    // The queued copy is passed as an argument. If the closure captured it, it would stay alive as long as the queue entry,
    // even after cancellation.
    const call = (copy: Uint8Array) => this.#append(handle, copy, done, acks, context);
    // An earlier batch of the same producer may be abandoned while this one is queued.
    const rejection = () => sequenceCheck?.rejection();
    const waiting = { partition: handle, batch, call, rejection, fail: (error: Failure) => done({ ok: false, error }) };
    return this.#appends.add(waiting, status === 'blocked');
  }

  /**
   * Fails all queued appends. A log whose disk has failed may never release the earlier appends that fill the ring, so the
   * queued ones could otherwise wait forever.
   */
  rejectAppends(failure: Failure): void {
    this.#appends.rejectAll(failure);
  }

  #append(
    handle: number,
    batch: Uint8Array,
    done: Done<Appended>,
    acks: Acks,
    context: AppendContext | undefined,
  ): AppendSubmitStatus {
    const status = this.#guard(() => this.port.append(handle, batch, done, acks, context), done);
    if (status === 'accepted' || status === 'unordered') this.#sentSize += batch.length;
    return status;
  }

  /**
   * Finds the first record at or after a time. That can mean decompressing 64 MiB, so a partition's searches are sent one by one.
   * A flood of searches on one partition then cannot crowd out other partitions' searches or other calls.
   */
  find(handle: number, timestampMs: number, isolation: Isolation | undefined, done: (result: Found) => void): void {
    const queue = runningQueue();
    const search = () => new Promise<Found>((resolve) => this.#findInOrder(handle, timestampMs, isolation, resolve));
    if (queue?.principal.visitor === undefined) this.#findInOrder(handle, timestampMs, isolation, done);
    else void queue.runElsewhere(this.#visitorSearches, searchMsMax, search).then(inRequest(done));
  }

  #findInOrder(handle: number, timestampMs: number, isolation: Isolation | undefined, done: (result: Found) => void): void {
    const onFound = (result: Found) => {
      const next = this.#searches.get(handle)?.shift();
      // A call can fail at once, so starting the next one directly would recurse as deep as the queue is long.
      if (next === undefined) this.#searches.delete(handle);
      else queueMicrotask(next);
      done(result);
    };
    const start = () => this.call((port, respond) => port.find(handle, timestampMs, respond, isolation), onFound);
    const waiting = this.#searches.get(handle);
    if (waiting === undefined) {
      this.#searches.set(handle, []);
      start();
    } else if (waiting.length < this.#searchesMax) waiting.push(start);
    else done({ ok: false, error: { error: 'overloaded' } });
  }

  describe(handle: number, done: Done<PartitionDescription>): void {
    this.share(
      handle,
      (port, respond) => port.describe(handle, respond),
      runningQueue()?.principal.visitor ? inRequest(done) : done,
    );
  }

  /**
   * Makes a call that thousands of readers may need at once. One call per key is in flight. Its result could be out of date for a
   * later caller, so those share the next one.
   */
  share<T>(key: number | string, start: (port: ShardPort, done: Done<T>) => SubmitStatus, done: Done<T>): void {
    const waiting = this.#sharers.get(key);
    if (waiting !== undefined) return void waiting.push(done);
    const callFor = (callers: readonly Done<T>[]) => {
      const next: Done<T>[] = [];
      this.#sharers.set(key, next);
      this.call(start, (result) => {
        if (next.length === 0) this.#sharers.delete(key);
        else callFor(next);
        for (const caller of callers) caller(result);
      });
    };
    callFor([done]);
  }

  /** Makes a call other than an append. If the call is rejected, `done` receives the failure synchronously. */
  call<T>(start: (port: ShardPort, done: Done<T>) => SubmitStatus, done: Done<T>): void {
    const call = () => this.#guard(() => start(this.port, done), done);
    const fail = (error: Failure) => done({ ok: false, error });
    const status = this.#others.mustQueue(noPartition) ? 'full' : call();
    if (status === 'accepted') return;
    if (status === 'closed') fail(closed);
    else if (this.#others.add({ partition: noPartition, batch: noBatch, call, fail }, false) === 'overloaded')
      fail({ error: 'overloaded' });
  }

  #guard<Status>(call: () => Status, done: (result: Result<never, Failure>) => void): Status | 'accepted' {
    try {
      return call();
    } catch (error) {
      this.#onException(error);
      queueMicrotask(() => done(failed({ error: 'internal' })));
      return 'accepted';
    }
  }
}

function throwStorageFault(error: unknown): never {
  throw new StorageFault(error);
}
