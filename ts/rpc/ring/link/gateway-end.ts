// Turns the calls of a gateway, which serves client connections, into messages to a shard, which stores partitions, and delivers
// the replies. They travel through rings, which are queues in shared memory. layout.ts describes the messages and walks through a
// read, and shard-end.ts is the other end. A handle is the shard's number for a partition, and a word is a 64-bit float.
//
// The batches of a read arrive in one of four forms. Slices point to where they still are in the shard's ring memory. Bytes are a
// copy, in the reply ring or sent by message port. A pooled buffer is a copy in shared memory, which this end must give back. A
// file region is a range of a segment file for `sendfile`, which stays unchanged until this end releases its lease.

import { assert } from '@millrace/common/assert';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Semaphore } from '@millrace/common/semaphore';
import type { Failure } from '@millrace/protocol/errors';
import { type Isolation, type Offset, offset as offsetOf } from '@millrace/protocol/offset';
import type { TransactionMarker } from '@millrace/protocol/records/marker';
import type {
  Acks,
  AppendContext,
  Appended,
  AppendSubmitStatus,
  FileLocation,
  FoundOffset,
  HeldRange,
  HeldRead,
  KeyQuery,
  KeyRead,
  KnownProducer,
  LargerBatch,
  LeasedRegion,
  PartitionDescription,
  PartitionOffsets,
  ReadResult,
  ShardPort,
  SubmitStatus,
  Tail,
  TransactionPort,
} from '../../../model/ports.js';
import type { RingReader } from '../reader.js';
import type { Sleeper } from '../wakeup.js';
import { claimError, type RingWriter } from '../writer.js';
import { Appends, type BatchRing } from './appends.js';
import type { HotMemory, Slice } from './hot-memory.js';
import type { LargeBatches, LargeRead } from './large-batches.js';
import {
  bytesMax,
  descriptionFlag,
  descriptionWords,
  inRingSizeMax,
  isolationWord,
  linkLimits,
  linkRequestId,
  producersMax,
  producerWords,
  readWords,
  replyForms,
  replyKind,
  requestKind,
  rereadFlag,
  wordSize,
} from './layout.js';
import {
  completeRead,
  decodeFileRegionReply,
  decodeHeldRead,
  decodeSlices,
  decodeTail,
  offsetsAt,
  type ReplySlot,
} from './read-reply.js';
import { freeBuffer } from './reply-buffer-pool.js';
import { TransactionCalls } from './transaction-calls.js';

type Done<T> = (result: Result<T, Failure>) => void;

/** The parameters of a read, kept so that it can be retried. */
interface Read {
  readonly handle: number;
  readonly from: Offset;
  readonly size: number;
  readonly done: Done<ReadResult>;
  readonly allowFileRegion: boolean;
  readonly isolation: Isolation | undefined;
}

/** An in-flight request. `reply` handles any successful reply kind, and `done` receives a failure. */
interface Pending {
  readonly done: Done<never>;
  readonly reply: (slot: ReplySlot, words: Float64Array) => void;
  /** Bytes reserved in the reply ring. */
  readonly size: number;
}

export interface GatewayRings {
  readonly batches: BatchRing;
  readonly requests: RingWriter;
  readonly requestWords: Float64Array;
  readonly replies: RingReader;
  readonly replyWords: Float64Array;
  readonly replyCapacity: number;
  readonly encodeMarker: (marker: TransactionMarker) => Uint8Array;
  readonly selectByKey: (indexId: number, query: KeyQuery, done: (read: KeyRead) => void) => void;
}

/** Support for batches that are too large for a ring or are sent from files. */
export interface OversizePorts {
  readonly batches: LargeBatches;
  readonly reads: Semaphore;
  /** Called before a lease that the shard has recalled is released. Nothing may be sent from this file afterwards. */
  readonly onRecall: (file: number) => void;
}

/** Maximum replies handled per tick. The rest are handled after other pending events. */
const repliesPerTick = 1024;

/**
 * A gateway's end of its link to one shard.
 *
 * Runs on the gateway's thread. Space for a request's result is reserved before it is sent, so the shard never waits.
 */
export class GatewayEnd implements ShardPort, Sleeper {
  readonly transactions: TransactionPort;
  readonly #gateway: number;
  readonly #rings: GatewayRings;
  /** The shard's ring memory, which holds its recent (hot) batches. A lease on it keeps slices from being overwritten. */
  readonly #hot: HotMemory;
  readonly #largeReads: Semaphore;
  readonly #onRecall: (file: number) => void;
  readonly #limits: ReturnType<typeof linkLimits>;
  readonly #appends: Appends;
  readonly #pending = new Map<number, Pending>();
  readonly #watchers = new Map<number, (tail: Tail) => void>();
  /** Leased file regions, by lease. */
  readonly #fileRegions = new Map<number, FileRegionChunk>();
  /** The shard's reply buffers by index, each added when it is first received. */
  readonly #replyBuffers = new Map<number, Uint8Array>();
  #sequence = 1;
  #readSize = 0;
  /** Replies that were delivered but still occupy the ring. They count against the limits until the ring is freed. */
  readonly #delivered = { requests: 0, readSize: 0 };
  #waiting: (() => void)[] = [];
  #isClosed = false;

  constructor(gateway: number, rings: GatewayRings, hot: HotMemory, large: OversizePorts) {
    this.#gateway = gateway;
    this.#rings = rings;
    this.#hot = hot;
    this.#largeReads = large.reads;
    this.#onRecall = large.onRecall;
    this.#limits = linkLimits(rings.replyCapacity);
    const channels = { ring: rings.batches, large: large.batches };
    this.#appends = new Appends(channels, this.#limits.appendsMax, () => this.#nextRequestId());
    large.batches.onRead((read) => this.#deliverLargeRead(read));
    this.transactions = new TransactionCalls({
      request: ({ kind, handle, words, replySize, decode }, done) => {
        const reply = ({ word, size }: ReplySlot, all: Float64Array) => done(decode(all.subarray(word, word + size / wordSize)));
        return this.#request(kind, handle, words, { done, reply, size: replySize });
      },
      appendMarker: (handle, marker, flags, done) =>
        this.#isClosed ? 'closed' : this.#appends.append(handle, rings.encodeMarker(marker), done, 'all', flags),
    });
  }

  append(
    handle: number,
    batch: Uint8Array,
    done: Done<Appended>,
    acks: Acks = 'all',
    context?: AppendContext,
  ): AppendSubmitStatus {
    if (this.#isClosed) return 'closed';
    if (context !== undefined && 'kind' in context) return this.#appends.appendIf(handle, batch, done, context);
    return this.#appends.append(handle, batch, done, acks);
  }

  #nextRequestId(): number {
    const requestId = linkRequestId(this.#sequence, this.#gateway);
    this.#sequence += 1;
    return requestId;
  }

  read(
    handle: number,
    from: Offset,
    sizeMax: number,
    done: Done<ReadResult>,
    allowFileRegion = false,
    isolation?: Isolation,
  ): SubmitStatus {
    const size = Math.min(sizeMax, bytesMax(this.#rings.replyCapacity));
    const reply = (slot: ReplySlot, words: Float64Array) => {
      if (slot.kind === replyKind.sizeRequired)
        this.#readLarge({ handle, from, size: words[slot.word] ?? 0, done, allowFileRegion, isolation });
      else if (slot.kind === replyKind.fileRegion) done(ok(this.#readInPlace(slot, words)));
      // The bytes were evicted from ring memory after the reply was written, so read them again from the file.
      else if (!this.#deliverRead(slot, words, done)) this.#readAgain({ handle, from, size, done, allowFileRegion, isolation });
    };
    const args = [from, size, allowFileRegion ? replyForms.inFiles : 0, isolationWord(isolation)];
    return this.#request(requestKind.read, handle, args, { done, reply, size });
  }

  #readInPlace(slot: ReplySlot, words: Float64Array): ReadResult {
    const { handle } = slot;
    const { lease, location, bounds, batches } = decodeFileRegionReply(slot, words);
    const file = new FileRegionChunk(location, batches.size, () => {
      this.#fileRegions.delete(lease);
      this.#sendRelease(requestKind.releaseLease, handle, lease);
    });
    this.#fileRegions.set(lease, file);
    return { ...bounds, batches: { ...batches, file } };
  }

  #deliverRead(slot: ReplySlot, words: Float64Array, done: Done<ReadResult>): boolean {
    return completeRead(slot, words, this.#rings.replies.data, this.#hot, done);
  }

  #readAgain(read: Read): void {
    const { handle, from, size, done, allowFileRegion, isolation } = read;
    const status = this.read(handle, from, size, done, allowFileRegion, isolation);
    if (status === 'full') this.onSpace(() => this.#readAgain(read));
    if (status === 'closed') done(failed({ error: 'shutting-down' }));
  }

  /**
   * Reads one batch that exceeds the requested size. If it is too large for any reply, its memory is reserved first and
   * released when `done` returns.
   */
  #readLarge(read: Read): void {
    if (read.size <= bytesMax(this.#rings.replyCapacity)) this.#readAgain(read);
    else this.#largeReads.reserve(read.size, () => this.#requestLarge(read));
  }

  #requestLarge(read: Read): void {
    const { handle, from, size, done, allowFileRegion, isolation } = read;
    const finish: Done<ReadResult> = (result) => {
      done(result);
      this.#largeReads.release(size);
    };
    const reply = (slot: ReplySlot, words: Float64Array) => {
      if (slot.kind === replyKind.fileRegion) return finish(ok(this.#readInPlace(slot, words)));
      if (slot.kind !== replyKind.sizeRequired && this.#deliverRead(slot, words, finish)) return;
      // The log was truncated meanwhile and holds other data now. Release the reservation before retrying.
      this.#largeReads.release(size);
      this.#readAgain(read);
    };
    const args = [from, size, allowFileRegion ? replyForms.inFiles : 0, isolationWord(isolation)];
    const status = this.#request(requestKind.largeRead, handle, args, { done: finish, reply, size: 0 });
    if (status === 'closed') finish(failed({ error: 'shutting-down' }));
    if (status === 'full') this.onSpace(() => this.#requestLarge(read));
  }

  /** Reads batches to be sent later. Their bytes bypass the reply ring: they arrive in a pooled or a dedicated buffer. */
  hold(handle: number, range: HeldRange, done: Done<HeldRead | LargerBatch>): SubmitStatus {
    const reply = (slot: ReplySlot, words: Float64Array) => {
      if (slot.kind === replyKind.sizeRequired) done(ok({ sizeNeeded: words[slot.word] ?? 0 }));
      else done(ok(this.#heldIn(slot, words)));
    };
    const { offset, sizeMax, isolation, generation } = range;
    const flags = replyForms.inReplyBuffer | (generation === undefined ? 0 : rereadFlag);
    const args = [offset, sizeMax, flags, isolationWord(isolation), generation ?? 0];
    return this.#request(requestKind.largeRead, handle, args, { done, reply, size: 0 });
  }

  #heldIn(slot: ReplySlot, words: Float64Array): HeldRead {
    const { handle } = slot;
    const memory = slot.kind === replyKind.pooledBuffer ? (words[slot.word + readWords] ?? 0) : slot.memory;
    if (memory === undefined) return decodeHeldRead(slot, words, () => freeBuffer(slot.bytes));
    const bytes = slot.bytes ?? this.#replyBuffers.get(memory)?.subarray(0, words[slot.word + readWords - 1]);
    assert(bytes !== undefined, () => `reply buffer ${memory} is unknown to this gateway`);
    this.#replyBuffers.set(memory, new Uint8Array(bytes.buffer));
    return decodeHeldRead({ ...slot, bytes }, words, () => this.#sendRelease(requestKind.releaseBuffer, handle, memory));
  }

  #sendRelease(kind: number, handle: number, id: number): void {
    if (this.#isClosed || this.#put(kind, handle, 0, [id]) === 'accepted') return;
    this.onSpace(() => this.#sendRelease(kind, handle, id));
  }

  /**
   * Reads by key, from the partition's key index, which lists where each key's records are. The shard only checks that this
   * replica may serve reads, lets the index catch up with the log, and returns the index's id. The query then goes straight to
   * the index, and its result does not use the rings.
   */
  select(handle: number, query: KeyQuery, done: Done<KeyRead | undefined>): SubmitStatus {
    const reply = (slot: ReplySlot, words: Float64Array) => {
      const indexId = words[slot.word] ?? 0;
      if (indexId === 0) done(ok(undefined));
      else
        this.#rings.selectByKey(indexId, query, (read) => done(this.#isClosed ? failed({ error: 'shutting-down' }) : ok(read)));
    };
    return this.#request(requestKind.keyIndex, handle, [], { done, reply, size: 0 });
  }

  find(handle: number, timestampMs: number, done: Done<FoundOffset | undefined>, isolation?: Isolation): SubmitStatus {
    const reply = (slot: ReplySlot, words: Float64Array) => {
      const [offset = -1, timestamp = 0, leaderEpoch = 0] = words.subarray(slot.word, slot.word + 3);
      done(ok(offset < 0 ? undefined : { offset: offsetOf(offset), timestampMs: timestamp, leaderEpoch }));
    };
    return this.#request(requestKind.find, handle, [timestampMs, isolationWord(isolation)], { done, reply, size: 0 });
  }

  epochEnd(
    handle: number,
    leaderEpoch: number,
    done: Done<{ readonly leaderEpoch: number; readonly end: Offset }>,
  ): SubmitStatus {
    const reply = (slot: ReplySlot, words: Float64Array) => {
      const [epoch = 0, end = 0] = words.subarray(slot.word, slot.word + 2);
      done(ok({ leaderEpoch: epoch, end: offsetOf(end) }));
    };
    return this.#request(requestKind.epochEnd, handle, [leaderEpoch], { done, reply, size: 0 });
  }

  describe(handle: number, done: Done<PartitionDescription>): SubmitStatus {
    const reply = (slot: ReplySlot, words: Float64Array) => done(ok(decodeDescription(slot, words)));
    return this.#request(requestKind.describe, handle, [], { done, reply, size: 0 });
  }

  raiseLogStart(handle: number, to: Offset | undefined, done: Done<Offset>): SubmitStatus {
    const reply = (slot: ReplySlot, words: Float64Array) => done(ok(offsetOf(words[slot.word] ?? 0)));
    return this.#request(requestKind.raiseLogStart, handle, [to ?? -1], { done, reply, size: 0 });
  }

  producers(handle: number, done: Done<readonly KnownProducer[]>): SubmitStatus {
    const size = producersMax * producerWords * wordSize;
    const reply = (slot: ReplySlot, words: Float64Array) => {
      done(ok(decodeProducers(words.subarray(slot.word, slot.word + slot.size / wordSize))));
    };
    return this.#request(requestKind.producers, handle, [producersMax], { done, reply, size });
  }

  watch(handle: number, tail: (tail: Tail) => void, done: Done<PartitionOffsets>): SubmitStatus {
    assert(!this.#watchers.has(handle), 'a partition has one watcher per gateway');
    const reply = (slot: ReplySlot, words: Float64Array) => done(ok(offsetsAt(slot, words)));
    const watched: Done<PartitionOffsets> = (result) => {
      if (!result.ok && this.#watchers.get(handle) === tail) this.#watchers.delete(handle);
      done(result);
    };
    const status = this.#request(requestKind.watch, handle, [], { done: watched, reply, size: 0 });
    if (status === 'accepted') this.#watchers.set(handle, tail);
    return status;
  }

  unwatch(handle: number): void {
    if (!this.#watchers.delete(handle)) return;
    const send = () => {
      if (this.#isClosed || this.#watchers.has(handle)) return;
      if (this.#put(requestKind.unwatch, handle, 0, []) !== 'accepted') this.onSpace(send);
    };
    send();
  }

  onSpace(callback: () => void): void {
    this.#waiting.push(callback);
  }

  #request<T>(
    kind: number,
    handle: number,
    words: readonly number[],
    wait: { done: Done<T>; reply: Pending['reply']; size: number },
  ): SubmitStatus {
    if (this.#isClosed) return 'closed';
    wait.size = Math.min(wait.size, inRingSizeMax(this.#rings.replyCapacity));
    if (!this.#hasCapacity(wait.size)) return 'full';
    const requestId = this.#nextRequestId();
    const status = this.#put(kind, handle, requestId, words);
    if (status !== 'accepted') return status;
    this.#readSize += wait.size;
    this.#pending.set(requestId, wait as unknown as Pending);
    return 'accepted';
  }

  /** Whether the reply ring has capacity for one more reply with `readSize` bytes of data. */
  #hasCapacity(readSize: number): boolean {
    const { requestsMax, readSizeMax } = this.#limits;
    const isCountLow = this.#pending.size + this.#delivered.requests < requestsMax;
    return isCountLow && this.#readSize + this.#delivered.readSize + readSize <= readSizeMax;
  }

  #put(kind: number, handle: number, requestId: number, words: readonly number[]): SubmitStatus {
    const { requests, requestWords } = this.#rings;
    const claim = requests.claim(words.length * wordSize);
    if (claim < 0) return claim === claimError.closed ? 'closed' : 'full';
    requestWords.set(words, claim / wordSize);
    requests.publish(claim, handle, kind, requestId);
    return 'accepted';
  }

  /** Delivers the replies that have arrived. Returns true if there may be more. */
  tick(): boolean {
    const slots = this.#collect();
    const hasMore = slots.length === repliesPerTick;
    const { replyWords } = this.#rings;
    if (slots.length > 0) this.#deliverAll(slots, replyWords);
    this.#delivered.requests = 0;
    this.#delivered.readSize = 0;
    this.#wakeWaiting();
    return hasMore;
  }

  #deliverAll(slots: ReplySlot[], words: Float64Array): void {
    this.#hot.lease(slicesOf(slots));
    for (const slot of slots) this.#deliver(slot, words);
    this.#hot.release();
    this.#rings.replies.free();
  }

  #collect(): ReplySlot[] {
    const slots: ReplySlot[] = [];
    const { replyWords } = this.#rings;
    while (slots.length < repliesPerTick) {
      const slot = this.#rings.replies.next();
      if (slot === undefined) break;
      const { target, flags, requestId, offset, size } = slot;
      const word = offset / wordSize;
      slots.push({ handle: target, kind: flags, requestId, offset, word, size, slices: decodeSlices(flags, word, replyWords) });
    }
    return slots;
  }

  #deliver(slot: ReplySlot, words: Float64Array): void {
    if (slot.kind === replyKind.appended) this.#appends.deliver(slot, words);
    else if (slot.kind === replyKind.tail) this.#deliverTail(slot, words);
    else if (slot.kind === replyKind.failed) this.#deliverFailure(slot);
    else if (slot.kind === replyKind.recalled) this.#handleRecall(words[slot.word] ?? 0);
    else this.#take(slot.requestId).reply(slot, words);
  }

  /** Releases a recalled lease. It is ignored if it has been released in the meantime. */
  #handleRecall(lease: number): void {
    const chunk = this.#fileRegions.get(lease);
    if (chunk?.location === undefined) return;
    this.#onRecall(chunk.location.file);
    chunk.release();
  }

  #deliverTail(slot: ReplySlot, words: Float64Array): void {
    const tail = this.#watchers.get(slot.handle);
    // The notification may have been in flight when the watch ended.
    tail?.(decodeTail(slot, words, this.#hot));
  }

  #deliverFailure(slot: ReplySlot): void {
    const failure = this.#decodeFailure(slot);
    if (this.#pending.has(slot.requestId)) this.#take(slot.requestId).done(failed(failure));
    else this.#appends.deliverFailure(slot.requestId, failure);
  }

  #decodeFailure({ offset, size }: ReplySlot): Failure {
    // Copy the bytes, because `TextDecoder` does not accept shared memory.
    return JSON.parse(new TextDecoder().decode(this.#rings.replies.data.slice(offset, offset + size))) as Failure;
  }

  #deliverLargeRead({ kind, requestId, words, bytes, memory, aborted }: LargeRead): void {
    const slices = decodeSlices(kind, 0, words);
    const slot = { handle: 0, kind, requestId, offset: 0, word: 0, size: words.byteLength, slices, bytes, memory, aborted };
    this.#hot.lease(slices);
    this.#take(requestId).reply(slot, words);
    this.#hot.release();
    this.#wakeWaiting();
  }

  #take(requestId: number): Pending {
    const pending = this.#pending.get(requestId);
    assert(pending !== undefined, () => `request ${requestId} was completed twice`);
    this.#pending.delete(requestId);
    this.#readSize -= pending.size;
    this.#delivered.requests += 1;
    this.#delivered.readSize += pending.size;
    return pending;
  }

  #wakeWaiting(): void {
    this.#appends.retryBlocked(this.#runWaiting);
  }

  readonly #runWaiting = () => {
    if (this.#waiting.length === 0) return;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const callback of waiting) callback();
  };

  beforeSleep(): boolean {
    return this.#rings.replies.beforeSleep();
  }

  awake(): void {
    this.#rings.replies.awake();
  }

  /** Accepts no new requests. Those in flight still complete. */
  close(): void {
    this.#isClosed = true;
    this.#rings.requests.end();
    this.#wakeWaiting();
  }
}

function decodeDescription(slot: ReplySlot, words: Float64Array): PartitionDescription {
  const word = (index: number) => words[slot.word + index] ?? 0;
  const description = {
    logStart: offsetOf(word(0)),
    highWatermark: offsetOf(word(1)),
    lastStable: offsetOf(word(2)),
    leaderEpoch: word(3),
    size: word(4),
    segmentsCount: word(5),
    logEnd: offsetOf(word(6)),
    isHighWatermarkKnown: (word(7) & descriptionFlag.highWatermarkKnown) !== 0,
  };
  let at = descriptionWords;
  if ((word(7) & descriptionFlag.compacted) !== 0) {
    const isUncleanable = (word(7) & descriptionFlag.uncleanable) !== 0;
    Object.assign(description, { compaction: { cleanedOffset: offsetOf(word(at)), dirtySize: word(at + 1), isUncleanable } });
    at += 2;
  }
  if ((word(7) & descriptionFlag.tiered) !== 0) {
    const tiering = {
      isLogStartKnown: (word(7) & descriptionFlag.logStartKnown) !== 0,
      localStartOffset: offsetOf(word(at)),
      remoteEndOffset: offsetOf(word(at + 1)),
      remoteSize: word(at + 2),
      uploadLagSize: word(at + 3),
    };
    Object.assign(description, { tiering });
    at += 4;
  }
  if ((word(7) & descriptionFlag.keyIndexed) !== 0) Object.assign(description, { keyIndexSize: word(at++) });
  if ((word(7) & descriptionFlag.replicated) === 0) return description;
  const followers = [];
  for (; at < slot.size / wordSize; at += 2) followers.push({ nodeId: word(at), end: offsetOf(word(at + 1)) });
  // Avoid an object spread here. A fetch may describe thousands of partitions, and a spread would be a third of its total cost.
  return Object.assign(description, { replication: { logEnd: description.logEnd, followers } });
}

function decodeProducers(words: Float64Array): readonly KnownProducer[] {
  return Array.from({ length: words.length / producerWords }, (_, index) => {
    const at = index * producerWords;
    const [producerId = 0, producerEpoch = 0, lastSequence = 0, timestampMs = 0, coordinatorEpoch = -1, start = -1] =
      words.subarray(at, at + producerWords);
    const transactionStart = start < 0 ? undefined : offsetOf(start);
    return { producerId, producerEpoch, lastSequence, timestampMs, coordinatorEpoch, transactionStart };
  });
}

function slicesOf(slots: readonly ReplySlot[]): readonly Slice[] {
  // There is nearly always just one slot, whose array can be used as it is.
  const [first] = slots;
  if (slots.length === 1 && first !== undefined) return first.slices;
  const all: Slice[] = [];
  for (const { slices } of slots) for (const slice of slices) all.push(slice);
  return all;
}

/** A zero-copy file region, under a lease from its shard. */
class FileRegionChunk implements LeasedRegion {
  readonly size: number;
  readonly #onRelease: () => void;
  #location: FileLocation | undefined;

  constructor(location: FileLocation, size: number, onRelease: () => void) {
    this.#location = location;
    this.size = size;
    this.#onRelease = onRelease;
  }

  get location(): FileLocation | undefined {
    return this.#location;
  }

  release(): void {
    if (this.#location === undefined) return;
    this.#location = undefined;
    this.#onRelease();
  }
}
