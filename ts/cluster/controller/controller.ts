import { assert } from '../../model/assert.js';
import type { HostResult } from '../../model/assignment.js';
import { metadataVersions } from '../../model/cluster.js';
import type { Failure } from '../../model/errors.js';
import type { ExitReason } from '../../model/exit-codes.js';
import { type TopicId, topicIdOf } from '../../model/ids.js';
import { offsetsTopic } from '../../model/internal-topics.js';
import type { Assignments, Clock, ClusterCommands, ConfigChange, NewTopic, Random, TopicRoute } from '../../model/ports.js';
import { failed, ok, type Result } from '../../model/result.js';
import type { TopicDefaults } from '../../model/topic-config.js';
import type { Failure as LogFailure } from '../../native/failure.js';
import { addPartitions } from '../commands/add-partitions.js';
import { allocateProducerIds } from '../commands/allocate-producer-ids.js';
import { alterTopic } from '../commands/alter-topic.js';
import { createInternalTopic, createTopic } from '../commands/create-topic.js';
import type { ClusterDefaults, Decision } from '../commands/decision.js';
import { deleteTopic } from '../commands/delete-topic.js';
import { electLeaders } from '../commands/elect-leaders.js';
import { type NodeRegistration, registerNode } from '../commands/register-node.js';
import { alterTopicDefaults } from '../commands/topic-defaults.js';
import { emptyImage, type Image } from '../metadata/image.js';
import { decodeRecords, encodeRecords } from '../metadata/records/record.js';
import { reduce } from '../metadata/reducer.js';
import { snapshotRecords } from '../metadata/snapshot.js';
import { MetadataPublisher, type PublisherEvents } from '../publisher/publisher.js';
import { type MetadataLog, RaftHost } from '../raft/host.js';
import { type NewProducer, ProducerIdBlock } from './producer-ids.js';
import { CommandQueue } from './queue.js';

export interface ControllerOptions {
  readonly log: MetadataLog;
  readonly clock: Clock;
  readonly random: Random;
  readonly defaults: ClusterDefaults & { readonly nodeId: number; readonly topicDefaults: TopicDefaults };
  /** The addresses that clients use to reach this node. */
  readonly addresses?: Pick<NodeRegistration, 'gateway' | 'kafka'>;
  readonly shardsCount: number;
  /** Settings for creating `__consumer_offsets`. */
  readonly offsetsTopic: Omit<NewTopic, 'name'>;
  /**
   * Limit on queued commands, and on changes still propagating to shards and gateways. Beyond it, commands fail with
   * `overloaded`.
   */
  readonly capacity?: number;
}

export interface ControllerEvents extends PublisherEvents {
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
  readonly #publisher: MetadataPublisher;
  readonly #producerIds: ProducerIdBlock;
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
    const { shardsCount, clock, defaults } = options;
    this.#publisher = new MetadataPublisher({ nodeId: defaults.nodeId, shardsCount, clock }, events);
    this.#producerIds = new ProducerIdBlock(this.#capacity, (done) => this.#refillProducerIds(done));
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
    const { defaults, shardsCount, addresses = { gateway: '', kafka: [] } } = this.#options;
    const { nodeId, topicDefaults } = defaults;
    const identity = {
      nodeId,
      directoryId: '',
      memberId: nodeId,
      runId: freshClusterId,
      startCount,
      freshClusterId,
      version: '',
      metadataVersions,
    };
    const layout = { rack: undefined, peer: undefined, shardsCount, ...addresses };
    const started = registerNode(this.#image, { ...identity, ...layout, topicDefaults });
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
    this.#publisher.setController(this.#options.defaults.nodeId);
    this.#publisher.start(this.#image, () => this.#events.onReady());
    this.#afterCommit();
  }

  /**
   * Called when a shard has applied the assignment with this number. Removed partitions now have tombstones, except those
   * that the results list as failed.
   */
  assigned(number: number, shard: number, results: readonly HostResult[]): void {
    this.#publisher.assigned(number, shard, results);
  }

  /** Called when disk space is available again, to retry partitions that failed for lack of it. */
  onDiskSpaceAvailable(): void {
    this.#publisher.onDiskSpaceAvailable();
  }

  /** Called when every gateway routes by this view version, and therefore by all earlier ones. */
  viewApplied(version: number): void {
    this.#publisher.viewApplied(version);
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
    const changed = await this.#changeTopic((image) => alterTopic(image, { name, ...change }), validateOnly);
    return changed.ok ? ok(undefined) : changed;
  }

  async deleteTopic(name: string, topicId?: TopicId): Promise<Result<TopicId, Failure>> {
    const deleted = await this.#submit((image) => deleteTopic(image, { name, topicId }), topicOf);
    return deleted.ok ? ok(deleted.value.topicId) : deleted;
  }

  alterTopicDefaults: ClusterCommands['alterTopicDefaults'] = async (change, validateOnly) => {
    const decide = (image: Image) => alterTopicDefaults(image, change);
    const result = validateOnly ? decide(this.#image) : await this.#submit(decide, () => undefined);
    if (!result.ok) return result;
    return new Promise((resolve) =>
      this.#publisher.wait(this.#lastChange, undefined, (failure) => resolve(failure ? failed(failure) : ok(undefined))),
    );
  };
  electLeaders: ClusterCommands['electLeaders'] = (request) =>
    this.#submit(
      (image) => electLeaders(image, request),
      () => undefined,
    );
  describeQuorum: ClusterCommands['describeQuorum'] = async () => failed({ error: 'no-controller' });

  allocateProducer(): Promise<Result<NewProducer, Failure>> {
    if (this.#isStopped) return Promise.resolve(failed({ error: 'shutting-down' }));
    return new Promise((resolve) => this.#producerIds.allocate(resolve));
  }

  #refillProducerIds(done: (result: Result<{ readonly first: number; readonly end: number }, Failure>) => void): void {
    const decide = (image: Image) => allocateProducerIds(image, this.#options.defaults.nodeId);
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
    return ok(this.#publisher.routeOf(topic));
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
        this.#publisher.pendingCount < this.#capacity &&
        this.#queue.add<A>({
          decide,
          reject: (failure) => resolve(failed(failure)),
          accept: (response) => {
            const topicId = topicIdFor(response);
            if (this.#isStopped) resolve(failed({ error: 'shutting-down' }));
            else if (topicId === undefined) resolve(ok(response));
            else
              this.#publisher.wait(this.#lastChange, topicId, (failure) =>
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
    this.#lastChange = this.#publisher.update(before, this.#image, touched);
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
    this.#queue.rejectAll({ error: 'shutting-down' });
    this.#publisher.stop();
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
