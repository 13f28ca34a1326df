import { assert } from '@millrace/common/assert';
import { ok, type Result } from '@millrace/common/result';
import { BatchPlan } from '@millrace/protocol/records/build';
import type { ExitReason } from '../../model/exit-codes.js';
import { crc32c } from '../../native/codec.js';
import type { Failure } from '../../native/failure.js';
import {
  type Ack,
  type DataDirectory,
  type LogClock,
  type LogEvents,
  LogStore,
  type Rejection,
  type StoreFailure,
  type Topic,
} from '../../native/log.js';
import { initialiseRing } from '../../native/ring.js';
import { allocateRing, ringBytes } from '../../rpc/ring/memory.js';
import { noDoorbell } from '../../rpc/ring/wakeup.js';
import { claimError, RingWriter } from '../../rpc/ring/writer.js';

/** Maximum total size of unacknowledged oversize batches, which bypass the ring in their own buffers. */
const largeSizeMax = 64 << 20;

/** Why appending stopped before the end of the input. */
export interface StopCause {
  readonly reason: ExitReason;
  readonly message: string;
}

/** Receives the acks and failures of a `ShardFeed`. */
export interface FeedOwner {
  onAck(partition: number, ack: Ack): void;
  /** Called when appending cannot continue. */
  onStop(stop: StopCause): void;
}

export interface FeedOptions {
  readonly ringCapacity: number;
  readonly clock: LogClock;
  readonly owner: FeedOwner;
}

/**
 * One shard of the log together with the ring that feeds it.
 *
 * Both run on the command's thread. Call `close` when done, or `release` after a disk failure.
 */
export class ShardFeed implements LogEvents {
  readonly store: LogStore;
  readonly #writer: RingWriter;
  readonly #clock: LogClock;
  readonly #owner: FeedOwner;
  /** Partition numbers by handle. */
  readonly #partitions = new Map<number, number>();
  readonly #handles: ReadonlyMap<string, number>;
  /** Sizes of the unsettled oversize batches, by request id. */
  readonly #large = new Map<number, number>();
  #largeSize = 0;
  #requestId = 0;
  /** Number of unsettled requests. */
  #pending = 0;

  private constructor(store: LogStore, writer: RingWriter, { clock, owner }: FeedOptions) {
    this.store = store;
    this.#writer = writer;
    this.#clock = clock;
    this.#owner = owner;
    this.#handles = new Map(store.partitions().map(({ topic, index, handle }) => [`${topic}-${index}`, handle]));
  }

  static open(directory: DataDirectory, shard: number, options: FeedOptions): Result<ShardFeed, Failure> {
    const opened = LogStore.open(directory.id, shard, options.clock);
    if (!opened.ok) return opened;
    const memory = allocateRing(initialiseRing, { capacity: options.ringCapacity });
    const attached = opened.value.attachRing(ringBytes(memory));
    if (attached.ok) return ok(new ShardFeed(opened.value, new RingWriter(memory, noDoorbell), options));
    opened.value.release();
    return attached;
  }

  /** Number of appends, partition creations and durability changes in flight. */
  get pending(): number {
    return this.#pending;
  }

  /** Returns a partition's handle. Creates the partition if it is missing, or updates its durability to match the topic. */
  addPartition(topic: Topic, index: number, leaderEpoch: number): Result<number, Failure> {
    const existing = this.#handles.get(`${topic.id}-${index}`);
    const handle = existing === undefined ? this.#create(topic, index, leaderEpoch) : ok(existing);
    if (!handle.ok) return handle;
    this.#partitions.set(handle.value, index);
    const hasDurabilityChanged =
      existing !== undefined && this.store.partition(existing)?.durability !== topic.settings.durability;
    if (hasDurabilityChanged) this.store.startOperation(handle.value, this.#nextRequestId(), topic.settings.durability);
    return handle;
  }

  #create(topic: Topic, index: number, leaderEpoch: number): Result<number, Failure> {
    const config = topic.settings;
    const created = this.store.createPartitions(this.#nextRequestId(), [{ topic: topic.id, index, leaderEpoch, config }]);
    return created.ok ? ok(created.value[0] ?? 0) : created;
  }

  #nextRequestId(): number {
    this.#pending += 1;
    return this.#requestId++;
  }

  /** Plans a batch with one record per line, so that its size is known before space is claimed. */
  plan(lines: readonly Uint8Array[]): BatchPlan {
    const timestamp = Math.floor(this.#clock.wallMs());
    return new BatchPlan(lines.map((value) => ({ timestamp, key: null, value })));
  }

  /** Tries to append a batch. Returns false if there is no capacity, in which case the caller retries after a tick. */
  offer(handle: number, plan: BatchPlan): boolean {
    const claim = this.#writer.claim(plan.size);
    if (claim === claimError.wouldBlock) return false;
    if (claim === claimError.tooLarge) return this.#offerLarge(handle, plan);
    assert(claim >= 0, 'an open ring must not reject a claim');
    plan.write(this.#writer.data.subarray(claim, claim + plan.size), crc32c);
    this.#writer.publish(claim, handle, 0, this.#nextRequestId());
    return true;
  }

  #offerLarge(handle: number, plan: BatchPlan): boolean {
    if (this.#largeSize > 0 && this.#largeSize + plan.size > largeSizeMax) return false;
    // Drain the ring first, so that earlier batches get their offsets first.
    while (this.tick());
    const batch = new Uint8Array(plan.size);
    plan.write(batch, crc32c);
    const requestId = this.#nextRequestId();
    const failure = this.store.appendLarge(handle, requestId, batch);
    assert(failure === undefined, 'the store must be open while a feed appends to it');
    this.#large.set(requestId, plan.size);
    this.#largeSize += plan.size;
    return true;
  }

  /** Runs one tick of the store. Returns true if more work is ready. */
  tick(): boolean {
    return this.store.tick(this);
  }

  #settle(requestId: number): void {
    this.#pending -= 1;
    const size = this.#large.get(requestId);
    if (size === undefined) return;
    this.#large.delete(requestId);
    this.#largeSize -= size;
  }

  appended(ack: Ack): void {
    this.#settle(ack.requestId);
    this.#owner.onAck(this.#partitions.get(ack.partition) ?? 0, ack);
  }

  rejected({ partition, requestId, code, details }: Rejection): void {
    this.#settle(requestId);
    // The disk failure event arrives first and carries the cause.
    if (code === 'offline' || code === 'unconfirmed') return;
    const index = this.#partitions.get(partition);
    const message = code === 'no-space' ? 'no space left on device' : `${code} (${details.join(', ')})`;
    this.#owner.onStop({ reason: 'failed', message: `append to partition ${index} failed: ${message}` });
  }

  done(_partition: number, requestId: number): void {
    this.#settle(requestId);
  }

  operationFailed(partition: number, requestId: number, { message }: StoreFailure): void {
    this.#settle(requestId);
    this.#owner.onStop({ reason: 'failed', message: `partition ${this.#partitions.get(partition)}: ${message}` });
  }

  read(): void {
    assert(false, 'unexpected read result: a feed never reads');
  }

  found(): void {
    assert(false, 'unexpected search result: a feed never searches');
  }

  offline(by: 'journal' | 'segment' | 'checkpoint', reason: string): void {
    this.#owner.onStop({
      reason: 'diskOffline',
      message: `a ${by} write or sync failed on disk (${reason}); no more appends are accepted`,
    });
  }

  /** Drains pending work and writes a checkpoint. Blocks until done. */
  close(): Failure | undefined {
    return this.store.close(this);
  }
}
