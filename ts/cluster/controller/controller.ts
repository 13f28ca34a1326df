import { assert } from '../../model/assert.js';
import type { HostResult, PartitionName, ShardAssignment } from '../../model/assignment.js';
import type { Failure } from '../../model/errors.js';
import type { ExitReason } from '../../model/exit-codes.js';
import { type TopicId, topicIdOf } from '../../model/ids.js';
import { offsetsTopic } from '../../model/internal-topics.js';
import type { Assignments, Clock, ClusterCommands, ConfigChange, NewTopic, Random, TopicRoute } from '../../model/ports.js';
import { failed, ok, type Result } from '../../model/result.js';
import type { Failure as LogFailure } from '../../native/failure.js';
import { assignAll, assignChanges, reassign } from '../assignments/diff.js';
import { addPartitions } from '../commands/add-partitions.js';
import { allocateProducerIds } from '../commands/allocate-producer-ids.js';
import { alterTopic } from '../commands/alter-topic.js';
import { createInternalTopic, createTopic } from '../commands/create-topic.js';
import type { ClusterDefaults, Decision } from '../commands/decision.js';
import { deleteTopic } from '../commands/delete-topic.js';
import { startNode } from '../commands/start-node.js';
import { emptyImage, type Image } from '../metadata/image.js';
import { decodeRecords, encodeRecords } from '../metadata/records/record.js';
import { reduce } from '../metadata/reducer.js';
import { snapshotRecords } from '../metadata/snapshot.js';
import { type MetadataLog, RaftHost } from '../raft/host.js';
import type { ViewChange } from '../view.js';
import { OfflinePartitionRetrier } from './offline-retrier.js';
import { Outbox } from './outbox.js';
import { PendingChanges } from './pending-changes.js';
import { type NewProducer, ProducerIdBlock } from './producer-ids.js';
import { CommandQueue } from './queue.js';
import { ViewPublisher } from './view-publisher.js';

export interface ControllerOptions {
  readonly log: MetadataLog;
  readonly clock: Clock;
  readonly random: Random;
  readonly defaults: ClusterDefaults;
  readonly shardsCount: number;
  /** Settings for creating `__consumer_offsets`. */
  readonly offsetsTopic: Omit<NewTopic, 'name'>;
  /**
   * Limit on queued commands, and on changes still propagating to shards and gateways. Beyond it, commands fail with
   * `overloaded`.
   */
  readonly capacity?: number;
}

export interface ControllerEvents {
  /**
   * Sends an assignment to a shard. The shard acknowledges it by calling `assigned` with the same number, and only then
   * gets its next one.
   */
  onAssignment(number: number, assignment: ShardAssignment): void;
  /** Sends a view change to the gateways. Once all of them route by it, the caller calls `viewPublisher` with its version. */
  onView(change: ViewChange): void;
  /** Called once, when every partition is hosted and every gateway has the initial view. */
  onReady(): void;
  /** Sends a Raft message to another node of the quorum. */
  onOutgoing(to: number, message: Uint8Array): void;
  /** The node must exit for this reason. */
  onFatal(reason: ExitReason, message: string): void;
}

const capacityDefault = 1024;
/** Delay between a commit and writing the journal's commit marker. */
const commitMarkerDelayMs = 100;

/**
 * The control plane of one node. It decides commands in order, commits their records to the metadata log and reduces them
 * into the image. It then publishes assignments to shards and view changes to gateways. Runs on the cluster thread and is
 * owned by the broker until `close`.
 */
export class Controller implements ClusterCommands {
  readonly #options: ControllerOptions;
  readonly #events: ControllerEvents;
  readonly #host: RaftHost;
  readonly #queue: CommandQueue;
  readonly #capacity: number;
  readonly #pendingChanges: PendingChanges;
  readonly #outbox: Outbox;
  readonly #viewPublisher: ViewPublisher;
  readonly #producerIds: ProducerIdBlock;
  readonly #offlineRetrier: OfflinePartitionRetrier;
  #image: Image = emptyImage;
  /** True once this run's start record is committed. Before that, the controller replays records without acting on them. */
  #isServing = false;
  #isStopped = false;
  #isClosed = false;
  #isInFlight = false;
  #cancelDrain: (() => void) | undefined;
  #cancelCommitMarker: (() => void) | undefined;
  /** The pending change number of the entry applied last. */
  #lastChange = 0;

  constructor(options: ControllerOptions, events: ControllerEvents) {
    this.#options = options;
    this.#events = events;
    this.#capacity = options.capacity ?? capacityDefault;
    this.#queue = new CommandQueue(this.#capacity);
    this.#outbox = new Outbox((number, assignment) => events.onAssignment(number, assignment));
    this.#viewPublisher = new ViewPublisher(options.shardsCount, options.defaults.topicDefaults, (change) =>
      events.onView(change),
    );
    this.#pendingChanges = new PendingChanges({ publish: (touched) => this.#viewPublisher.publish(this.#image, touched) });
    this.#producerIds = new ProducerIdBlock(this.#capacity, (done) => this.#refillProducerIds(done));
    this.#offlineRetrier = new OfflinePartitionRetrier(options.clock, (names) => this.#assignAgain(names));
    this.#host = new RaftHost(options.log, {
      replace: (content) => this.#replace(content),
      apply: (content) => this.#apply(content),
      send: (to, message) => events.onOutgoing(to, message),
      fail: (failure) => this.#fail(failure),
    });
  }

  get image(): Image {
    return this.#image;
  }

  /**
   * Replays the log, records this start and publishes everything that the node hosts. `startCount` comes from the
   * superblock. On failure, `onFatal` is called before this returns.
   */
  start(startCount: number): void {
    this.#host.start(true);
    if (this.#isStopped) return;
    const freshClusterId = base64url(this.#options.random.bytes(16));
    const { defaults } = this.#options;
    const started = startNode(this.#image, { nodeId: defaults.nodeId, startCount, freshClusterId }, defaults);
    if (!started.ok) {
      this.#fatal('corruption', started.error.message ?? started.error.error);
      return;
    }
    const failure = this.#host.propose(encodeRecords(started.value.records), (outcome) => {
      if (outcome === 'committed') this.#serve();
    });
    if (failure === undefined) this.#host.processReady();
    else this.#fail(failure);
  }

  #serve(): void {
    this.#isServing = true;
    const { shardsCount, defaults } = this.#options;
    const assigned = new Map(
      assignAll(this.#image, { nodeId: defaults.nodeId, shardsCount }).map((assignment) => [assignment.shard, assignment]),
    );
    const all = Array.from({ length: shardsCount }, (_, shard) => assigned.get(shard) ?? { shard, host: [], remove: [] });
    this.#publish(new Set(this.#image.topics.keys()), all);
    this.#pendingChanges.wait(this.#lastChange, undefined, (failure) => {
      if (failure === undefined) this.#events.onReady();
    });
    this.#afterCommit();
  }

  /**
   * Called when a shard has applied the assignment with this number. Removed partitions now have tombstones, except those
   * that the results list as failed.
   */
  assigned(number: number, shard: number, results: readonly HostResult[]): void {
    // Ignore partitions that had already failed. The change was applied as far as possible and must not appear rejected.
    const isNew = (result: HostResult) => 'isRemoval' in result || !this.#viewPublisher.hasFailed(result);
    const failures = results.flatMap((result) =>
      'failure' in result && isNew(result) ? [[result.topicId, result.failure] as const] : [],
    );
    for (const result of results) {
      if (!('isRemoval' in result)) this.#viewPublisher.record(result);
      this.#offlineRetrier.track(result);
    }
    this.#outbox.done(number, shard);
    this.#pendingChanges.shardDone(number, shard, failures);
  }

  /** Called when disk space is available again, to retry partitions that failed for lack of it. */
  onDiskSpaceAvailable(): void {
    this.#offlineRetrier.onDiskSpaceAvailable();
  }

  #assignAgain(names: readonly PartitionName[]): void {
    const { shardsCount } = this.#options;
    const assignments = reassign(this.#image, names, shardsCount);
    this.#publish(new Set(names.map(topicOf)), assignments);
  }

  /** Called when every gateway routes by this view version, and therefore by all earlier ones. */
  viewApplied(version: number): void {
    this.#pendingChanges.viewApplied(version);
  }

  /** Handles a Raft message from another node. */
  step(message: Uint8Array): void {
    if (this.#isStopped) return;
    this.#host.step(message);
    this.#afterCommit();
  }

  /** Advances Raft's logical clock by one tick. A single-node quorum does not need it. */
  tick(): void {
    if (this.#isStopped) return;
    this.#host.tick();
    this.#afterCommit();
  }

  createOffsetsTopic(): Promise<Result<TopicRoute, Failure>> {
    const request = { ...this.#options.offsetsTopic, name: offsetsTopic, topicId: this.#freshTopicId() };
    return this.#changeTopic((image) => createInternalTopic(image, request, this.#options.defaults), false);
  }

  #freshTopicId(): TopicId {
    const topicId = topicIdOf(this.#options.random.bytes(16));
    assert(topicId !== undefined, 'the random source must return the requested number of bytes');
    return topicId;
  }

  createTopic(topic: NewTopic, validateOnly: boolean): Promise<Result<TopicRoute, Failure>> {
    const topicId = this.#freshTopicId();
    return this.#changeTopic((image) => createTopic(image, { ...topic, topicId }, this.#options.defaults), validateOnly);
  }

  addPartitions(
    name: string,
    partitions: number,
    validateOnly: boolean,
    assignments?: Assignments,
  ): Promise<Result<TopicRoute, Failure>> {
    const request = { name, partitions, assignments };
    return this.#changeTopic((image) => addPartitions(image, request, this.#options.defaults), validateOnly);
  }

  async alterTopic(name: string, change: ConfigChange, validateOnly: boolean): Promise<Result<void, Failure>> {
    const changed = await this.#changeTopic(
      (image) => alterTopic(image, { name, ...change }, this.#options.defaults),
      validateOnly,
    );
    return changed.ok ? ok(undefined) : changed;
  }

  async deleteTopic(name: string, topicId?: TopicId): Promise<Result<TopicId, Failure>> {
    const deleted = await this.#submit((image) => deleteTopic(image, { name, topicId }), topicOf);
    return deleted.ok ? ok(deleted.value.topicId) : deleted;
  }

  alterTopicDefaults: ClusterCommands['alterTopicDefaults'] = async () => failed({ error: 'no-controller' });
  electLeaders: ClusterCommands['electLeaders'] = async () => failed({ error: 'no-controller' });
  describeQuorum: ClusterCommands['describeQuorum'] = async () => failed({ error: 'no-controller' });

  allocateProducer(): Promise<Result<NewProducer, Failure>> {
    if (this.#isStopped) return Promise.resolve(failed({ error: 'shutting-down' }));
    return new Promise((resolve) => this.#producerIds.allocate(resolve));
  }

  #refillProducerIds(done: (result: Result<{ readonly first: number; readonly end: number }, Failure>) => void): void {
    const decide = (image: Image) => allocateProducerIds(image, this.#options.defaults);
    void this.#submit(decide, () => undefined).then(done);
  }

  async #changeTopic(
    decide: (image: Image) => Decision<{ readonly topicId: TopicId }>,
    validateOnly: boolean,
  ): Promise<Result<TopicRoute, Failure>> {
    if (validateOnly) return this.#validate(decide);
    const changed = await this.#submit(decide, topicOf);
    return changed.ok ? this.#routeIn(this.#image, changed.value.topicId) : changed;
  }

  #validate(decide: (image: Image) => Decision<{ readonly topicId: TopicId }>): Result<TopicRoute, Failure> {
    if (!this.#isServing || this.#isStopped) return failed({ error: 'shutting-down' });
    const decision = decide(this.#image);
    if (!decision.ok) return decision;
    const reduced = reduce(this.#image, decision.value.records);
    assert(reduced.ok, 'a command produced records that the reducer rejects');
    return this.#routeIn(reduced.value.after, decision.value.response.topicId);
  }

  #routeIn(image: Image, topicId: TopicId): Result<TopicRoute, Failure> {
    const topic = image.topics.get(topicId);
    if (topic === undefined)
      return failed({ error: 'unknown-topic', message: 'the topic was deleted while the request was in progress' });
    return ok(this.#viewPublisher.routeOf(topic));
  }

  /**
   * Queues a command. Resolves once it is committed, the shards have applied it and the gateways route by it. A command
   * that concerns no topic resolves on commit, without waiting for others in the same entry.
   */
  #submit<A>(
    decide: (image: Image) => Decision<A>,
    topicIdFor: (response: A) => TopicId | undefined,
  ): Promise<Result<A, Failure>> {
    if (!this.#isServing || this.#isStopped) return Promise.resolve(failed({ error: 'shutting-down' }));
    return new Promise((resolve) => {
      const isQueued =
        this.#pendingChanges.count < this.#capacity &&
        this.#queue.add<A>({
          decide,
          reject: (failure) => resolve(failed(failure)),
          accept: (response) => {
            const topicId = topicIdFor(response);
            if (this.#isStopped) resolve(failed({ error: 'shutting-down' }));
            else if (topicId === undefined) resolve(ok(response));
            else
              this.#pendingChanges.wait(this.#lastChange, topicId, (failure) =>
                resolve(failure === undefined ? ok(response) : failed(failure)),
              );
          },
        });
      if (isQueued) this.#drainSoon();
      else resolve(failed({ error: 'overloaded' }));
    });
  }

  // Deferred, so that all commands that have already arrived share one entry and one sync.
  #drainSoon(): void {
    if (this.#cancelDrain !== undefined || this.#isInFlight || this.#isStopped) return;
    this.#cancelDrain = this.#options.clock.after(0, () => {
      this.#cancelDrain = undefined;
      this.#drain();
    });
  }

  #drain(): void {
    if (this.#isInFlight || this.#isStopped || this.#queue.isEmpty) return;
    const batch = this.#queue.takeBatch(this.#image);
    if (batch.content.length === 0) {
      batch.accept();
    } else {
      this.#isInFlight = true;
      const failure = this.#host.propose(batch.content, (outcome) => {
        this.#isInFlight = false;
        if (outcome === 'committed') batch.accept();
        else batch.reject(outcome === 'lost' ? { error: 'not-leader' } : { error: 'timed-out' });
      });
      if (failure === undefined) {
        this.#host.processReady();
      } else {
        this.#isInFlight = false;
        batch.reject(commandFailure(failure));
      }
    }
    this.#afterCommit();
    if (!this.#queue.isEmpty) this.#drainSoon();
  }

  #afterCommit(): void {
    if (this.#isStopped) return;
    if (this.#host.needsCompaction) this.#host.compact(encodeRecords(snapshotRecords(this.#image)));
    if (this.#host.hasCommitMarker || this.#cancelCommitMarker !== undefined) return;
    this.#cancelCommitMarker = this.#options.clock.after(commitMarkerDelayMs, () => {
      this.#cancelCommitMarker = undefined;
      this.#host.writeCommitMarker();
    });
  }

  #replace(content: Uint8Array): void {
    const before = this.#image;
    this.#image = emptyImage;
    const touched = this.#reduce(content);
    if (touched === undefined || !this.#isServing) return;
    this.#publishChanges(before, new Set([...before.topics.keys(), ...touched]));
  }

  #apply(content: Uint8Array): void {
    const before = this.#image;
    const touched = this.#reduce(content);
    if (touched !== undefined && this.#isServing) this.#publishChanges(before, touched);
  }

  /**
   * Applies an entry to the image and returns the affected topics. Returns `undefined` and stops the node if the entry is
   * invalid.
   */
  #reduce(content: Uint8Array): ReadonlySet<TopicId> | undefined {
    if (this.#isStopped) return undefined;
    const records = decodeRecords(content);
    if (!records.ok) {
      this.#fatal(records.error.reason === 'newer' ? 'failed' : 'corruption', records.error.message);
      return undefined;
    }
    const reduced = reduce(this.#image, records.value);
    if (!reduced.ok) {
      this.#fatal('corruption', `the metadata log is inconsistent: ${reduced.error}`);
      return undefined;
    }
    this.#image = reduced.value.after;
    return reduced.value.touched;
  }

  #publishChanges(before: Image, touched: ReadonlySet<TopicId>): void {
    const { shardsCount, defaults } = this.#options;
    this.#publish(touched, assignChanges(before, this.#image, touched, { nodeId: defaults.nodeId, shardsCount }));
  }

  #publish(touched: ReadonlySet<TopicId>, assignments: readonly ShardAssignment[]): void {
    // Gateways must stop routing to deleted topics before the shards remove them.
    this.#viewPublisher.withdraw(this.#image, touched);
    const number = this.#pendingChanges.add(
      touched,
      assignments.map(({ shard }) => shard),
    );
    this.#lastChange = number;
    for (const assignment of assignments) this.#outbox.add(number, assignment);
    this.#pendingChanges.advance(number);
  }

  /** Stops accepting commands, fails those that are pending, and closes the log. Call it before closing the data directory. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#stop();
    this.#host.close();
  }

  #stop(): void {
    this.#isStopped = true;
    this.#cancelDrain?.();
    this.#cancelCommitMarker?.();
    this.#offlineRetrier.stop();
    this.#queue.rejectAll({ error: 'shutting-down' });
    this.#outbox.clear();
    this.#pendingChanges.rejectAll({ error: 'shutting-down' });
  }

  #fail({ code, message }: LogFailure): void {
    this.#fatal(code === 'io' ? 'diskOffline' : 'failed', message);
  }

  #fatal(reason: ExitReason, message: string): void {
    if (this.#isStopped) return;
    this.#stop();
    this.#events.onFatal(reason, message);
  }
}

const topicOf = ({ topicId }: { readonly topicId: TopicId }) => topicId;

function commandFailure({ code, message }: LogFailure): Failure {
  if (code === 'not-leader') return { error: 'not-leader', message };
  return code === 'busy' ? { error: 'overloaded', message } : { error: 'storage-failed', message };
}

/** Encodes a cluster ID as Kafka does, in 22 characters. */
function base64url(bytes: Uint8Array): string {
  const base64 = btoa(String.fromCharCode(...bytes));
  return base64.replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');
}
