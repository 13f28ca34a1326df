// Keeps the partitions of a shard, the storage of one thread, in step with the cluster's metadata. An assignment lists partitions
// to host and to remove (ts/model/assignment.ts). Each of them can start an operation in the Rust store, which ends with an event
// that arrives in `done` or `failed`. Once all have ended, the assignment is answered with each partition's handle: the shard's
// own number for it, which gateways use in their requests.

import { assert } from '@millrace/common/assert';
import type { Failure } from '@millrace/protocol/errors';
import { type PartitionName, partitionIdKey, type TopicId } from '@millrace/protocol/ids';
import type { HostedPartition, HostResult, ShardAssignment } from '../model/assignment.js';
import type { LogStore, PartitionState, StoreFailure } from '../native/log.js';
import { failureOfStore } from './failures.js';
import type { KeyIndexes } from './key-indexes.js';
import type { Operations } from './operations.js';
import { Partition } from './partition.js';
import type { Removals } from './removals.js';
import type { RequestIds } from './request-ids.js';
import type { Roles } from './roles.js';
import { TieredLog } from './tiering/tiered-log.js';

const damaged = (partition: number): Failure => ({
  error: 'storage-failed',
  message:
    `the files of partition ${partition} are damaged and were set aside at startup: run millrace log verify to list them. ` +
    'The other partitions of the topic can still be read by specifying their numbers',
});

/** An assignment in progress. It completes when the last of its operations has ended. */
class PendingAssignment {
  /** Keyed by topic id and partition index. */
  readonly failures = new Map<string, Failure>();
  readonly unremoved: HostResult[] = [];
  readonly #done: () => void;
  // Starts at 1 for the `end` call that `assign` makes last, so that an operation that ends at once cannot complete it early.
  #waiting = 1;

  constructor(done: () => void) {
    this.#done = done;
  }

  expect(count: number): void {
    this.#waiting += count;
  }

  end(): void {
    this.#waiting -= 1;
    if (this.#waiting === 0) this.#done();
  }
}

/** The pending creation of an assignment's new partitions. */
interface Creation {
  readonly pending: PendingAssignment;
  /** Number of partitions whose creation has not ended yet. */
  remaining: number;
}

export interface AssignmentHandlerPorts {
  readonly store: LogStore;
  /** The shard's partition table, which this class maintains. */
  readonly partitions: Map<number, Partition>;
  readonly requestIds: RequestIds;
  readonly operations: Operations;
  readonly removals: Removals;
  readonly roles: Pick<Roles, 'added' | 'dropped' | 'deleted'>;
  readonly keyIndexes: Pick<KeyIndexes, 'configure' | 'close'>;
}

/**
 * Applies partition assignments from the metadata log to a shard: creates, reconfigures and removes partitions.
 */
export class AssignmentHandler {
  readonly #ports: AssignmentHandlerPorts;
  readonly #byName = new Map<string, Partition>();
  readonly #creations = new Map<number, Creation>();

  constructor(ports: AssignmentHandlerPorts) {
    this.#ports = ports;
    for (const state of ports.store.binding.partitions()) this.#add(state);
  }

  #add({ handle, topic, index }: PartitionState): void {
    const partition = new Partition(this.#ports.store, handle, { topicId: topic as TopicId, partition: index });
    this.#ports.partitions.set(handle, partition);
    this.#byName.set(partitionIdKey(partition.name), partition);
    this.#ports.roles.added(partition);
  }

  /**
   * Applies an assignment and calls `done` once it is durable, with a handle or a failure for each hosted partition, plus
   * the partitions that could not be removed.
   */
  assign({ host, remove, knownTopics = [] }: ShardAssignment, done: (results: readonly HostResult[]) => void): void {
    const pending = new PendingAssignment(() => {
      done([...host.map((name) => this.#resultFor(name, pending)), ...pending.unremoved]);
    });
    const isNew = (name: PartitionName) => !this.#byName.has(partitionIdKey(name));
    const fresh = host.filter(isNew);
    const known = host.filter((hosted) => !isNew(hosted));
    for (const hosted of known) this.#change(hosted, pending);
    if (fresh.length > 0) this.#create(fresh, pending);
    for (const hosted of host) this.#configure(hosted);
    for (const name of [...remove, ...this.#leftovers(new Set(knownTopics), host)]) this.#remove(name, pending);
    pending.end();
  }

  #forget(partition: Partition): void {
    this.#byName.delete(partitionIdKey(partition.name));
    this.#ports.partitions.delete(partition.handle);
    this.#ports.keyIndexes.close(partition);
    partition.tier = undefined;
  }

  /** Applies the settings that the store does not keep. */
  #configure(hosted: HostedPartition): void {
    const partition = this.#byName.get(partitionIdKey(hosted));
    const settings = hosted.tiering;
    if (partition === undefined) return;
    if (settings === undefined) partition.tier = undefined;
    else if (partition.tier !== undefined) partition.tier.settings = settings;
    else {
      partition.tier = new TieredLog(this.#ports.store, partition.handle, settings);
      partition.logStart = 0;
    }
    // The key index, which lists where each key's records are, is configured after tiered storage. Otherwise it would drop its
    // entries for the records that only the bucket has.
    this.#ports.keyIndexes.configure(partition, hosted.keyIndex);
  }

  handleOf(name: PartitionName): number | undefined {
    return this.#byName.get(partitionIdKey(name))?.handle;
  }

  /** Called when a partition has left for another shard. */
  released(name: PartitionName): void {
    const partition = this.#byName.get(partitionIdKey(name));
    if (partition !== undefined) this.#forget(partition);
    this.#ports.roles.deleted(name);
  }

  /** Called when a partition has arrived from another shard. */
  adopted(state: PartitionState, hosted: HostedPartition): HostResult {
    const { topicId, partition, compaction } = hosted;
    const { handle } = state;
    this.#ports.store.configureCompaction(handle, compaction);
    this.#add(state);
    this.#configure(hosted);
    return { topicId, partition, handle };
  }

  /**
   * The partitions of these topics that the shard holds but is not to host. They were deleted or reassigned while the node was
   * down. `topics` are those for which `host` is complete, and only the first assignment after a start names any.
   */
  #leftovers(topics: ReadonlySet<TopicId>, host: readonly PartitionName[]): readonly PartitionName[] {
    if (topics.size === 0) return [];
    const hosted = new Set(host.map(partitionIdKey));
    return [...this.#byName].flatMap(([key, { name }]) => (topics.has(name.topicId) && !hosted.has(key) ? [name] : []));
  }

  #resultFor({ topicId, partition: index }: PartitionName, { failures }: PendingAssignment): HostResult {
    const partition = this.#byName.get(partitionIdKey({ topicId, partition: index }));
    const name = { topicId, partition: index };
    const failure = failures.get(partitionIdKey({ topicId, partition: index }));
    if (partition === undefined) return { ...name, failure: failure ?? { error: 'storage-failed' } };
    const { handle } = partition;
    // A damaged partition gets no handle, so that it is not served. It would read as empty, and consumers would find their
    // offsets out of range and start over.
    if (this.#ports.store.partition(handle)?.isDamaged === true) return { ...name, failure: damaged(index) };
    return failure === undefined ? { ...name, handle } : { ...name, handle, failure };
  }

  #create(hosted: readonly HostedPartition[], pending: PendingAssignment): void {
    const requestId = this.#ports.requestIds.next();
    pending.expect(hosted.length);
    this.#creations.set(requestId, { pending, remaining: hosted.length });
    const created = this.#ports.store.createPartitions(
      requestId,
      hosted.map(({ topicId, partition, settings }) => ({ topic: topicId, index: partition, config: settings })),
    );
    if (!created.ok) {
      // The files of an earlier replica may still be waiting for their removal.
      const failure: Failure = { error: 'storage-failed', message: created.error.message, retry: 'later' };
      for (const name of hosted) {
        if (created.error.code === 'busy') pending.failures.set(partitionIdKey(name), failure);
        this.#ended(requestId);
      }
      return;
    }
    for (const [index, handle] of created.value.entries()) {
      const state = this.#ports.store.partition(handle);
      assert(state !== undefined, `partition ${handle} was just created`);
      this.#add(state);
      this.#ports.store.configureCompaction(handle, hosted[index]?.compaction);
    }
  }

  #change({ topicId, partition: index, settings, compaction }: HostedPartition, pending: PendingAssignment): void {
    const partition = this.#byName.get(partitionIdKey({ topicId, partition: index }));
    assert(partition !== undefined, 'the partition is known');
    const { handle } = partition;
    const failure = this.#ports.store.configure(handle, settings) ?? this.#ports.store.configureCompaction(handle, compaction);
    if (failure !== undefined) {
      pending.failures.set(partitionIdKey({ topicId, partition: index }), { error: 'storage-failed', message: failure.message });
      return;
    }
    if (this.#ports.store.partition(handle)?.durability !== settings.durability) {
      this.#operate(partition, settings.durability, pending);
    }
  }

  #remove({ topicId, partition: index }: PartitionName, pending: PendingAssignment): void {
    const partition = this.#byName.get(partitionIdKey({ topicId, partition: index }));
    this.#ports.roles.deleted({ topicId, partition: index });
    // The shard does not have the partition, as when recovery at startup has already deleted it.
    if (partition === undefined) return;
    this.#forget(partition);
    pending.expect(1);
    this.#ports.removals.start(partition, (failure) => {
      if (failure !== undefined) pending.unremoved.push({ topicId, partition: index, isRemoval: true, failure });
      pending.end();
    });
  }

  #operate({ handle, topicId, index }: Partition, operation: 'fsync' | 'buffered', pending: PendingAssignment): void {
    pending.expect(1);
    this.#ports.operations.start(handle, operation, 0, (failure) => {
      if (failure !== undefined) pending.failures.set(partitionIdKey({ topicId, partition: index }), failureOfStore(failure));
      pending.end();
    });
  }

  done(requestId: number): void {
    if (!this.#ports.removals.ended(requestId) && !this.#ports.operations.ended(requestId)) this.#ended(requestId);
  }

  failed(handle: number, requestId: number, failure: StoreFailure): void {
    if (this.#ports.removals.ended(requestId, failure) || this.#ports.operations.ended(requestId, failure)) return;
    const partition = this.#ports.partitions.get(handle);
    if (partition !== undefined) {
      const reported = this.#onCreateFailed(partition, failureOfStore(failure));
      this.#creations.get(requestId)?.pending.failures.set(partitionIdKey(partition.name), reported);
    }
    this.#ended(requestId);
  }

  /**
   * Forgets a partition whose creation failed, as the store already has. Whatever the cause, creation is retried until it
   * succeeds. Producers to other partitions are unaffected until one of their own appends runs out of space.
   */
  #onCreateFailed(partition: Partition, failure: Failure): Failure {
    const { topicId, index } = partition;
    this.#forget(partition);
    this.#ports.roles.dropped({ topicId, partition: index });
    const isFull = failure.error === 'disk-full';
    const what = isFull ? 'has no disk space for its files' : 'could not be created';
    const advice = isFull
      ? 'it will be served once space is available: free disk space or shorten retention'
      : 'the node keeps retrying';
    return { ...failure, retry: 'later', message: `partition ${index} of the topic ${what} (${failure.message}): ${advice}` };
  }

  #ended(requestId: number): void {
    const creation = this.#creations.get(requestId);
    assert(creation !== undefined, `creation ${requestId} ended more often than it was started`);
    creation.remaining -= 1;
    if (creation.remaining === 0) this.#creations.delete(requestId);
    creation.pending.end();
  }
}
