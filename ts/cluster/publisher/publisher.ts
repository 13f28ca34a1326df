// Turns changes of the metadata into instructions for this node's data threads (docs/internals/cluster.md). There are three
// kinds:
//
//   - An *assignment* tells a shard which replicas to create, change or delete.
//   - A *role* tells a shard whether a replica leads or follows.
//   - A *view change* tells the gateways where to route requests.
//
// They travel separately, because only assignments wait for a disk. Say a shard is creating 1,000 partitions when it must take
// over as the leader of another. In a single queue, that failover would wait for all those files.

import { isDeepStrictEqual } from 'node:util';
import type { Clock } from '@millrace/common/clock';
import type { Failure } from '@millrace/protocol/errors';
import { type PartitionName, partitionIdKey, type TopicId } from '@millrace/protocol/ids';
import type { HostResult, ShardAssignment } from '../../model/assignment.js';
import type { TopicRoute } from '../../model/ports.js';
import type { PartitionRole, RoleUpdate } from '../../model/replication.js';
import { assignAgain, assignAll, assignChanges, regroup } from '../assignments/diff.js';
import { localShards, type NodeLayout } from '../assignments/layout.js';
import { roleChanges, roleUpdateHeader } from '../assignments/roles.js';
import { linkThrottles } from '../assignments/throttles.js';
import { emptyImage, type Image, type TopicImage } from '../metadata/image.js';
import type { ViewChange } from '../view.js';
import type { Arrival } from './drive-mover.js';
import { OfflinePartitionRetrier } from './offline-retrier.js';
import { PendingChanges } from './pending-changes.js';
import { type RecoveredReplica, ShardMover, type ShardMoverEvents } from './shard-mover.js';
import { type QuorumStatus, ViewPublisher } from './view-publisher.js';

interface NumberedAssignment {
  readonly number: number;
  readonly assignment: ShardAssignment;
}

/**
 * Queues assignments so that each shard has only one in flight, because a shard rejects a change to a partition that it is
 * still changing. The queues are bounded by the limit on pending changes.
 */
class Outbox {
  readonly #send: (number: number, assignment: ShardAssignment) => void;
  /** One queue per shard. The first item is in flight. */
  readonly #queues = new Map<number, NumberedAssignment[]>();

  constructor(send: (number: number, assignment: ShardAssignment) => void) {
    this.#send = send;
  }

  get isEmpty(): boolean {
    return [...this.#queues.values()].every((queue) => queue.length === 0);
  }

  add(number: number, assignment: ShardAssignment): void {
    const queue = this.#queues.getOrInsert(assignment.shard, []);
    queue.push({ number, assignment });
    if (queue.length === 1) this.#send(number, assignment);
  }

  /** Called when a shard has finished an assignment. Sends it the next one. */
  done(number: number, shard: number): void {
    const queue = this.#queues.get(shard);
    if (queue?.[0]?.number !== number) return;
    queue.shift();
    const next = queue[0];
    if (next !== undefined) this.#send(next.number, next.assignment);
  }

  /** Drops all queued assignments. */
  clear(): void {
    this.#queues.clear();
  }
}

export interface PublisherOptions extends NodeLayout {
  readonly clock: Clock;
  /** On a node with several drives, where recovery has found the replicas. */
  readonly recovered?: readonly RecoveredReplica[] | undefined;
}

export interface PublisherEvents extends ShardMoverEvents {
  /**
   * Sends an assignment to a shard. The shard acknowledges it by calling `assigned` with the same number, and only then
   * gets its next one.
   */
  onAssignment(number: number, assignment: ShardAssignment): void;
  /** Sends roles to a shard. They are not acknowledged. */
  onRoles(update: RoleUpdate): void;
  /** Sends a view change to the gateways. Once all of them route by it, the caller calls `viewApplied` with its version. */
  onView(change: ViewChange): void;
}

/**
 * Publishes the metadata image to this node's shards and gateways. Roles, and the routes that follow from them, go out at
 * once. Assignments create and remove files, so they queue for each shard, and their results reach the view later. Runs on
 * the cluster thread of every node, whether or not it is the controller.
 */
export class MetadataPublisher {
  readonly #layout: NodeLayout;
  readonly #events: PublisherEvents;
  readonly #pending: PendingChanges;
  readonly #outbox: Outbox;
  readonly #view: ViewPublisher;
  readonly #retrier: OfflinePartitionRetrier;
  readonly #mover: ShardMover;
  /** What waits for replicas that are between two shards. The limit on pending changes bounds both lists. */
  readonly #heldAssignments: { readonly number: number; readonly assignments: readonly ShardAssignment[] }[] = [];
  readonly #heldRemovals: PartitionRole[] = [];
  /** The topics of the held assignments. Their later changes wait too, so that each topic's changes stay in order. */
  readonly #heldTopics = new Set<TopicId>();
  /** The rate limits for reassignments that were last sent to each shard, as JSON. */
  readonly #throttles = new Map<number, string>();
  #image = emptyImage;
  #isRunning = false;
  #recovered: readonly RecoveredReplica[];

  constructor({ clock, recovered = [], ...layout }: PublisherOptions, events: PublisherEvents) {
    this.#recovered = recovered;
    this.#mover = new ShardMover(layout, {
      ...events,
      clock,
      image: () => this.#image,
      hasAssignmentsInFlight: () => !this.#outbox.isEmpty,
      onLeaving: (topicId) => this.#view.publish(this.#image, [topicId]),
      onArrived: (arrivals) => this.#onArrived(arrivals),
      remove: (shard, name) => this.#removeCopy(shard, name),
    });
    this.#layout = this.#mover.layout;
    this.#events = events;
    this.#outbox = new Outbox((number, assignment) => events.onAssignment(number, assignment));
    this.#view = new ViewPublisher(this.#layout, (change) => events.onView(change));
    this.#pending = new PendingChanges((number, assigned) => this.#view.release(this.#image, number, assigned));
    this.#retrier = new OfflinePartitionRetrier(clock, (names) => this.#assignAgain(names));
  }

  /** The number of changes that the shards or gateways have yet to apply. */
  get pendingCount(): number {
    return this.#pending.count;
  }

  /**
   * Publishes the whole image, which must include this run's registration. Calls `done` when every replica is hosted and
   * every gateway has the view, unless the publisher is stopped first.
   */
  start(image: Image, done: () => void): void {
    this.#isRunning = true;
    this.#image = image;
    this.#mover.setRecovered(this.#recovered);
    this.#recovered = [];
    const number = this.#publish(emptyImage, image, new Set(image.topics.keys()), assignAll(image, this.#layout));
    this.wait(number, undefined, (failure) => {
      if (failure === undefined) done();
    });
  }

  /** For use before `start`. Topics are left out, because the leaders in an old image must not route anything. */
  publishWithoutTopics(image: Image): void {
    this.#view.publish(image, []);
  }

  /**
   * Publishes a committed change, and returns its number for `wait`. After a snapshot, `touched` must hold the topics of
   * both images. Does nothing before `start` and after `stop`.
   */
  update(before: Image, after: Image, touched: ReadonlySet<TopicId>): number {
    return this.#isRunning ? this.#publish(before, after, touched, assignChanges(before, after, touched, this.#layout)) : 0;
  }

  /** Calls back once this node's shards and gateways have applied the change. `topicId` selects the failure to report. */
  wait(number: number, topicId: TopicId | undefined, done: (failure: Failure | undefined) => void): void {
    this.#pending.wait(number, topicId, done);
  }

  /** Tells the gateways what this node knows from its own links and from Raft. May be called before `start`. */
  setQuorumStatus(status: QuorumStatus): void {
    if (isDeepStrictEqual(status, this.#view.quorumStatus)) return;
    this.#view.quorumStatus = status;
    if (this.#isRunning) this.#view.publish(this.#image, []);
  }

  /**
   * Called when a shard has applied the assignment with this number. Removed partitions now have tombstones, except those
   * that the results list as failed.
   */
  assigned(number: number, shard: number, results: readonly HostResult[]): void {
    if (!this.#isRunning) return;
    // Ignore partitions that had already failed. The change was applied as far as possible and must not appear rejected.
    const isNew = (result: HostResult) => 'isRemoval' in result || !this.#view.hasFailed(result);
    const failures = results.flatMap((result) =>
      'failure' in result && isNew(result) ? [[result.topicId, result.failure] as const] : [],
    );
    for (const result of results) {
      // A drive that has failed may answer after its replica has started again on another.
      const isCurrent = this.#layout.drives === undefined || this.shardOf(result) === shard;
      if (!('isRemoval' in result) && isCurrent) this.#view.record(result, shard);
      this.#retrier.track(result);
    }
    this.#outbox.done(number, shard);
    this.#pending.shardDone(number, shard, failures);
    this.#mover.review();
  }

  /** The shard that holds this node's replica of the partition now. If its drive was not opened, no shard has that number. */
  shardOf({ topicId, partition }: PartitionName): number {
    return localShards(this.#layout, topicId).current(partition, this.#image.topics.get(topicId)?.partitions[partition]);
  }

  /** Calls back as soon as none of these replicas is between two shards. */
  afterShardMoves(names: readonly PartitionName[], callback: () => void): void {
    this.#mover.afterMoves(names, callback);
  }

  /** No replica is moved to these shards. */
  setFailedShards(shards: ReadonlySet<number>): void {
    this.#mover.failedShards = shards;
  }

  setDiskFull(isFull: boolean): void {
    this.#mover.isDiskFull = isFull;
  }

  /** Called when every gateway routes by this view version, and therefore by all earlier ones. */
  viewApplied(version: number): void {
    this.#pending.viewApplied(version);
  }

  /** Called when disk space is available again, to retry partitions that failed for lack of it. */
  onDiskSpaceAvailable(): void {
    this.#retrier.onDiskSpaceAvailable();
  }

  /** Deletes this node's replica and creates it again, empty. */
  replace(name: PartitionName, done: (failure: Failure | undefined) => void): void {
    const { topicId, partition } = name;
    if (this.#mover.isLeaving(name)) {
      done({ error: 'leader-changed', message: 'it is moving to another shard' });
      return;
    }
    const { nodeId } = this.#layout;
    const removal = { shard: this.shardOf(name), host: [], remove: [name] };
    this.wait(this.#publish(this.#image, this.#image, new Set(), [removal]), topicId, (failure) => {
      // A deletion that is slow continues, and the creation is retried until it has ended.
      const isDeleted = failure === undefined || failure.error === 'deletion-incomplete';
      if (isDeleted && this.#image.topics.get(topicId)?.partitions[partition]?.replicas.includes(nodeId)) {
        // The shard has forgotten the role with the replica.
        for (const update of roleChanges(emptyImage, this.#image, [topicId], this.#layout))
          this.#sendRoles({ ...update, roles: update.roles.filter((role) => role.partition === partition) });
        this.#assignAgain([name]);
      }
      done(isDeleted ? undefined : failure);
    });
  }

  /** Builds a topic's route from the shard results received so far. */
  routeOf(topic: TopicImage): TopicRoute {
    return this.#view.routeOf(this.#image, topic);
  }

  /** Publishes nothing more, and fails those that wait. */
  stop(): void {
    this.#isRunning = false;
    this.#retrier.stop();
    this.#mover.stop();
    this.#outbox.clear();
    this.#pending.rejectAll({ error: 'shutting-down' });
  }

  #removeCopy(shard: number, name: PartitionName): Promise<void> {
    const number = this.#pending.add(new Set(), [shard]);
    this.#outbox.add(number, { shard, host: [], remove: [name] });
    return new Promise((resolve) => this.wait(number, undefined, () => resolve()));
  }

  #assignAgain(names: readonly PartitionName[]): void {
    const image = this.#image;
    this.#publish(image, image, new Set(), assignAgain(image, names, this.#layout));
  }

  #publish(before: Image, after: Image, touched: ReadonlySet<TopicId>, assignments: readonly ShardAssignment[]): number {
    this.#image = after;
    // Throttles go before roles, so that a new follower never starts copying a partition without its rate limit.
    this.#sendThrottles();
    for (const update of roleChanges(before, after, touched, this.#layout)) this.#sendRoles(update);
    const names = assignments.flatMap(({ host, remove }) => [...host, ...remove]);
    const isHeld =
      this.#mover.isMoving && names.some((name) => this.#mover.isLeaving(name) || this.#heldTopics.has(name.topicId));
    const assigned = new Set(names.map(({ topicId }) => topicId));
    const number = this.#pending.add(
      assigned,
      (isHeld ? regroup([], this.#layout) : assignments).map(({ shard }) => shard),
    );
    this.#view.holdSettings(before, after, number, assigned);
    // The view goes out before the assignments, because gateways must stop routing to a deleted topic before the shards remove
    // it. On a node that runs alone, any other topic with an assignment is published only once the shards have responded.
    const isDue = (topicId: TopicId) => after.nodes.size > 1 || !assigned.has(topicId) || !after.topics.has(topicId);
    this.#view.publish(after, [...touched].filter(isDue));
    if (isHeld) {
      this.#heldAssignments.push({ number, assignments });
      for (const topicId of assigned) this.#heldTopics.add(topicId);
    } else for (const assignment of assignments) this.#outbox.add(number, assignment);
    this.#pending.advance(number);
    this.#mover.review(touched);
    return number;
  }

  #sendThrottles(): void {
    for (const [shard, throttles] of linkThrottles(this.#image, this.#layout).entries()) {
      const json = JSON.stringify(throttles);
      if (json === (this.#throttles.get(shard) ?? '[]')) continue;
      this.#throttles.set(shard, json);
      this.#events.onRoles({ shard, ...roleUpdateHeader(this.#image, this.#layout.nodeId), roles: [], throttles });
    }
  }

  /** The only role that a moving replica can have is its removal, which must reach the same shard as its assignment. */
  #sendRoles(update: RoleUpdate): void {
    const held = this.#mover.isMoving ? update.roles.filter((role) => this.#mover.isLeaving(role)) : [];
    this.#heldRemovals.push(...held);
    this.#events.onRoles(held.length === 0 ? update : { ...update, roles: update.roles.filter((role) => !held.includes(role)) });
  }

  #onArrived(arrivals: readonly (PartitionName & Arrival)[]): void {
    const header = roleUpdateHeader(this.#image, this.#layout.nodeId);
    for (const role of this.#heldRemovals.splice(0))
      this.#events.onRoles({ shard: this.shardOf(role), ...header, roles: [role] });
    const arrived = new Map(arrivals.map((each) => [partitionIdKey(each), each.shard]));
    const topicIds = new Set(arrivals.map(({ topicId }) => topicId));
    for (const update of roleChanges(emptyImage, this.#image, topicIds, this.#layout))
      this.#events.onRoles({ ...update, roles: update.roles.filter((role) => arrived.has(partitionIdKey(role))) });
    for (const { result, shard } of arrivals) if (result !== undefined) this.#view.record(result, shard);
    this.#view.publish(this.#image, topicIds);
    this.#heldTopics.clear();
    for (const { number, assignments } of this.#heldAssignments.splice(0))
      for (const assignment of regroup(assignments, this.#layout, arrived)) this.#outbox.add(number, assignment);
  }
}
