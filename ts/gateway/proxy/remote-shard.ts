// Lets the gateway call a partition on another node through the same interface as a local one. Each call becomes a message on a
// *proxy connection* (protocol.ts), and is matched with its response by ID.
//
// - A *target* is a partition in one leader epoch. Callers name it by an integer *handle*, which client.ts assigns.
// - The *window* is the number of calls and bytes that the leader allows in flight. A call beyond it returns `full`, and the
//   caller tries again after `onSpace`.
// - A *watch* is a call that stays open. The leader sends a *tail* on it whenever the partition's offsets advance.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Isolation, Offset } from '@millrace/protocol/offset';
import type {
  Acks,
  AppendContext,
  Appended,
  Batches,
  FoundOffset,
  HeldRange,
  HeldRead,
  KeyQuery,
  KeyRead,
  KnownProducer,
  LargerBatch,
  PartitionDescription,
  PartitionOffsets,
  ReadResult,
  SubmitStatus,
  Tail,
} from '../../model/ports.js';
import type { PeerShard } from '../../native/replication.js';
import { PendingRequests } from '../../rpc/pending-requests.js';
import type { EpochEnd } from '../operations/end-of-epoch.js';
import { offsetsOf } from '../partitions/isolation.js';
import type { ForwardedCall, KeyAnswer, RemoteShardPort } from '../partitions/remote-calls.js';
import { formerLeaderWaitMs, type LeaderLink } from './leader-link.js';
import {
  headerSizeMax,
  isMethod,
  isResultOf,
  type KeyReadHeader,
  type Method,
  type ProxyLimits,
  type ReadHeader,
  readSizeMax,
  type Target,
  type ToGateway,
  type ToLeader,
} from './protocol.js';
import { joinFetched } from './share-calls.js';

type Done<T> = (result: Result<T, Failure>) => void;

/** An open connection to the shard. */
export interface ShardConnection {
  readonly window: ProxyLimits;
  send(message: ToLeader): void;
}

interface PendingCall {
  readonly handle: number;
  readonly request: Method;
  /** The bytes that the call takes of the window for reads. */
  readonly size: number;
  /** Cleared if the call has failed early. It still occupies the window until the leader responds. */
  done: Done<unknown> | undefined;
}

interface Watch {
  readonly id: number;
  readonly handle: number;
  readonly tail: (tail: Tail) => void;
  readonly ended: ((failure: Failure) => void) | undefined;
  isOpen: boolean;
}

const moved: Failure = { error: 'not-leader', message: 'the leader of the partition has changed' };
const disconnected: Failure = { error: 'leader-not-available', message: 'this node has no connection to the leader' };
const tooManyPolls: Failure = { error: 'limit-exceeded', message: 'too many group members are waiting for this shard' };
const malformed: Failure = { error: 'invalid-request', message: 'a number is out of range, or a name is not valid Unicode' };
const tooManyPartitions: Failure = {
  error: 'limit-exceeded',
  message: 'the request names too many partitions; add fewer at a time',
};

/**
 * A shard of another node. Each handle stands for one partition in one leader epoch, and the calls of each kind stay in order.
 * Nothing is ever sent twice: a write without a response fails with `leader-changed`, and one that was not sent fails as not
 * stored. Appends always use acks=all. They take the *link*, a separate native connection that also carries replication.
 */
export class RemoteShard implements RemoteShardPort {
  readonly #link: LeaderLink;
  readonly #targets = new Map<number, Target>();
  readonly #pending = new PendingRequests<PendingCall>();
  readonly #watchesByHandle = new Map<number, Watch>();
  readonly #watchesById = new Map<number, Watch>();
  #connection: ShardConnection | undefined;
  /** The sum of the pending calls' sizes. */
  #inFlightSize = 0;
  #longPollsCount = 0;
  #waiting: (() => void)[] = [];

  constructor(link: LeaderLink) {
    this.#link = link;
  }

  get isInUse(): boolean {
    return this.#pending.count > 0 || this.#watchesById.size > 0 || this.#waiting.length > 0;
  }

  get hasTargets(): boolean {
    return this.#targets.size > 0;
  }

  addTarget(handle: number, target: Target): void {
    this.#targets.set(handle, target);
  }

  /** Called when these partitions have a new leader or leader epoch, or no longer exist. */
  removeTargets(handles: readonly number[]): void {
    this.#link.removeTargets(
      handles.flatMap((handle) => this.#targets.get(handle) ?? []),
      formerLeaderWaitMs,
    );
    for (const handle of handles) this.#targets.delete(handle);
    const calls = this.#pending.all().filter(({ handle }) => !this.#targets.has(handle));
    for (const handle of handles) this.#endWatch(this.#watchesByHandle.get(handle), moved);
    for (const call of calls) complete(call, failed(moved));
    this.retryWaiting();
  }

  /** Called when the other node has stopped or was fenced, or this one stops. A lost proxy connection leaves the link in use. */
  closeLink(): void {
    this.#link.removeTargets([...this.#targets.values()], 0);
    this.#link.disconnect();
  }

  onConnected(connection: ShardConnection): void {
    this.#connection = connection;
  }

  onDisconnected(): void {
    this.#connection = undefined;
    const calls = this.#pending.takeAll();
    this.#inFlightSize = 0;
    this.#longPollsCount = 0;
    for (const watch of [...this.#watchesById.values()]) this.#endWatch(watch, disconnected);
    for (const call of calls) complete(call, failed(disconnected));
    this.retryWaiting();
  }

  /** Returns false if the message does not fit the call that it names. */
  onMessage(message: Exclude<ToGateway, { kind: 'window' }>, batches: Uint8Array): boolean {
    if (message.kind === 'tail' || message.kind === 'ended') {
      // The message may have been in flight when this end gave the watch up.
      const watch = this.#watchesById.get(message.id);
      if (message.kind !== 'tail') this.#endWatch(watch, message.failure);
      else if (watch?.isOpen === true) watch.tail(tailOf(message.value, batches));
      return true;
    }
    const call = this.#pending.get(message.id);
    if (call === undefined || (message.kind === 'result' && !isResultOf(call.request, message.value, batches.length)))
      return false;
    this.#pending.take(message.id);
    this.#inFlightSize -= call.size;
    if (isLongPoll(call.request)) this.#longPollsCount -= 1;
    if (call.request.method === 'watch') this.#onWatchResult(message.id, message.kind === 'result');
    if (message.kind !== 'result') complete(call, failed(message.failure));
    else complete(call, ok(resultOf(call.request, message.value, batches)));
    this.retryWaiting();
    return true;
  }

  append(handle: number, batch: Uint8Array, done: Done<Appended>, _acks?: Acks, context?: AppendContext): SubmitStatus {
    const fields = context !== undefined && 'kind' in context ? { condition: context } : { transaction: context };
    const window = this.#connection?.window;
    const target = this.#targets.get(handle);
    if (target === undefined || window === undefined) return reject(done, target === undefined ? moved : disconnected);
    if (batch.length > window.batchSizeMax) {
      const message = `a batch of ${batch.length} bytes is larger than the maximum for its leader, ${window.batchSizeMax} bytes`;
      return reject(done, { error: 'batch-too-large', message });
    }
    const status = this.#link.append(target, fields, batch, window, done);
    return status === 'disconnected' ? reject(done, disconnected) : status;
  }

  read(
    handle: number,
    offset: Offset,
    wantedSize: number,
    done: Done<ReadResult>,
    _allowFileRegion?: boolean,
    isolation?: Isolation,
  ): SubmitStatus {
    const sizeMax = Math.max(1, Math.min(wantedSize, readSizeMax));
    return this.#call(handle, { method: 'read', offset, sizeMax, isolation }, done, sizeMax);
  }

  hold(handle: number, { offset, sizeMax, isolation }: HeldRange, done: Done<HeldRead | LargerBatch>): SubmitStatus {
    const onRead: Done<ReadResult> = (result) => {
      if (!result.ok) return done(result);
      const { batches } = result.value;
      if (batches !== undefined && batches.size > sizeMax) return done(ok({ sizeNeeded: batches.size }));
      done(ok({ ...result.value, batches }));
    };
    return this.read(handle, offset, sizeMax, onRead, false, isolation);
  }

  select(handle: number, query: KeyQuery, done: Done<KeyRead | undefined>): SubmitStatus {
    const sizeMax = Math.max(1, Math.min(Math.floor(query.sizeMax), readSizeMax));
    return this.#call(handle, { method: 'select', query: { ...query, sizeMax } }, done, sizeMax);
  }

  find(handle: number, timestampMs: number, done: Done<FoundOffset | undefined>, isolation?: Isolation): SubmitStatus {
    return this.#call(handle, { method: 'find', timestampMs, isolation }, done);
  }

  epochEnd(handle: number, epoch: number, done: Done<EpochEnd>): SubmitStatus {
    return this.#call(handle, { method: 'epochEnd', epoch }, done);
  }

  describe(handle: number, done: Done<PartitionDescription>): SubmitStatus {
    return this.#call(handle, { method: 'describe' }, done);
  }

  raiseLogStart(handle: number, to: Offset | undefined, done: Done<Offset>): SubmitStatus {
    return this.#call(handle, { method: 'raiseLogStart', to }, done);
  }

  producers(handle: number, done: Done<readonly KnownProducer[]>): SubmitStatus {
    return this.#call(handle, { method: 'producers' }, done);
  }

  forward<T>(handle: number, call: ForwardedCall, done: Done<T>): SubmitStatus {
    // The other node closes the connection, which all clients share, if it receives a malformed or oversized call.
    if (!isMethod(call)) return reject(done, malformed);
    const isAdd = call.method === 'coordinate' && call.call.operation === 'add';
    if (isAdd && Buffer.byteLength(JSON.stringify(call)) > (this.#connection?.window.batchSizeMax ?? 0) + headerSizeMax / 2)
      return reject(done, tooManyPartitions);
    // Long polls may take only a quarter of the calls, so that they never hold up the heartbeats that end them.
    if (isLongPoll(call) && this.#longPollsCount >= (this.#connection?.window.callsMax ?? Number.POSITIVE_INFINITY) / 4)
      return reject(done, tooManyPolls);
    const size = call.method === 'share' && call.call.operation === 'acquire' ? call.call.request.sizeMax : 0;
    return this.#call(handle, call, done, size);
  }

  watch(handle: number, tail: Watch['tail'], done: Done<PartitionOffsets>, ended?: Watch['ended']): SubmitStatus {
    const id = this.#pending.lastId + 1;
    const status = this.#call(handle, { method: 'watch' }, done);
    if (this.#pending.get(id) === undefined) return status;
    const watch = { id, handle, tail, ended, isOpen: false };
    this.#watchesByHandle.set(handle, watch);
    this.#watchesById.set(id, watch);
    return status;
  }

  linkForFeeds(): PeerShard | undefined {
    const window = this.#connection?.window;
    return window && this.#link.connect(window);
  }

  unwatch(handle: number): void {
    const watch = this.#watchesByHandle.get(handle);
    if (watch !== undefined) this.#forgetWatch(watch);
  }

  onSpace(callback: () => void): void {
    this.#waiting.push(callback);
  }

  #call<T>(handle: number, method: Method, done: Done<T>, size = 0): SubmitStatus {
    const target = this.#targets.get(handle);
    const connection = this.#connection;
    if (target === undefined || connection === undefined) return reject(done, target === undefined ? moved : disconnected);
    const call: PendingCall = { handle, request: method, size, done: done as Done<unknown> };
    if (!this.#fits(size, connection.window)) return 'full';
    // The call is sent first, so that it takes no part of the window if encoding it throws.
    connection.send({ kind: 'call', id: this.#pending.lastId + 1, target, ...method });
    this.#pending.add(call);
    this.#inFlightSize += size;
    if (isLongPoll(method)) this.#longPollsCount += 1;
    return 'accepted';
  }

  #fits(size: number, { callsMax, readSizeMax }: ProxyLimits): boolean {
    if (this.#pending.count >= callsMax) return false;
    return size === 0 || this.#inFlightSize === 0 || this.#inFlightSize + size <= readSizeMax;
  }

  #onWatchResult(id: number, isOpen: boolean): void {
    const watch = this.#watchesById.get(id);
    if (watch !== undefined && isOpen) watch.isOpen = true;
    else if (watch !== undefined) this.#forgetWatch(watch);
    else if (isOpen) this.#connection?.send({ kind: 'unwatch', id });
  }

  #forgetWatch({ id, handle, isOpen }: Watch): void {
    this.#watchesByHandle.delete(handle);
    this.#watchesById.delete(id);
    if (isOpen) this.#connection?.send({ kind: 'unwatch', id });
  }

  /** A watch that is not open yet reports the failure through its call instead. */
  #endWatch(watch: Watch | undefined, failure: Failure): void {
    if (watch === undefined || !this.#watchesById.has(watch.id)) return;
    this.#forgetWatch(watch);
    if (watch.isOpen) watch.ended?.(failure);
  }

  retryWaiting(): void {
    if (this.#waiting.length === 0) return;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const callback of waiting) callback();
  }
}

function resultOf(call: Method, value: unknown, batches: Uint8Array): unknown {
  if (call.method === 'read') return withBatches(value as ReadHeader, batches);
  // The channel reuses the memory of a message.
  if (call.method === 'select')
    return value ? { ...value, batches: batchesOf(value as KeyReadHeader, Buffer.from(batches)) } : undefined;
  if (call.method === 'readKey' && batches.length > 0)
    return { ...(value as KeyAnswer), record: { ...(value as KeyAnswer).record, batch: Buffer.from(batches) } };
  return call.method === 'share' && call.call.operation === 'acquire' ? joinFetched(value, batches) : value;
}

function isLongPoll(call: Method): boolean {
  if (call.method === 'share') return call.call.operation === 'wait';
  if (call.method === 'turn') return call.holdMs > 0;
  return call.method === 'groupOperation' && call.operation === 'awaitChange';
}

function complete(call: PendingCall, result: Result<unknown, Failure>): void {
  const { done } = call;
  call.done = undefined;
  done?.(result);
}

function reject(done: Done<never>, failure: Failure): SubmitStatus {
  queueMicrotask(() => done(failed(failure)));
  return 'accepted';
}

function batchesOf({ batches }: Pick<ReadHeader, 'batches'>, bytes: Uint8Array): Batches | undefined {
  return (
    batches && { parts: [bytes], size: bytes.length, base: batches.base, next: batches.next, leaderEpoch: batches.leaderEpoch }
  );
}

function withBatches(header: ReadHeader, bytes: Uint8Array): ReadResult {
  const batches = batchesOf(header, bytes);
  return { ...header, batches, aborted: batches && header.aborted };
}

function tailOf(header: ReadHeader, bytes: Uint8Array): Tail {
  return { ...offsetsOf(header), batches: batchesOf(header, bytes), isCommitted: header.isCommitted };
}
