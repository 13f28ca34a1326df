// Moves this node's replicas to the shards that the metadata gives them. Recovery puts every replica on its default shard, so
// a restart repeats the moves. drive-mover.ts moves replicas between drives, and takes one round here for each of them.
//
// Invariants:
//   1. A round of moves starts only while no assignment is in flight, and a new assignment of one of its replicas waits, with the
//      later ones of its topic, until they have arrived.
//   2. A replica has no new role from the entry that moves it until it has arrived. That entry starts a leader epoch, so the old
//      shard can commit nothing that the new one would not have.
//   3. A replica that cannot be released stays, and the metadata is changed back to say so.
//
// A *shard* is one data thread's store. A move has two halves: the old shard *releases* the replica, and the new one *adopts* it.
// An *assignment* tells a shard to create, change or delete replicas, and a *role* tells it to lead or follow.

import { type PartitionName, partitionIdKey, type TopicId } from '@millrace/protocol/ids';
import type { HostResult } from '../../model/assignment.js';
import { driveOfShard, isOffline, shardsOfDrive } from '../../model/drives.js';
import type { ShardMove } from '../../model/shard-moves.js';
import { hostedPartition } from '../assignments/diff.js';
import { type Location, localShards, type NodeLayout } from '../assignments/layout.js';
import { homeShard, shardsOfTopic } from '../assignments/shard-of.js';
import type { TopicImage } from '../metadata/image.js';
import { type Arrival, DriveMover, type DriveMoverEvents, type DriveMoverPorts } from './drive-mover.js';

export interface ShardMoverEvents extends DriveMoverEvents {
  /** A replica cannot leave the shard that `move` names. The controller must be asked to record that. */
  onShardMoveFailed(move: ShardMove, reason: string): void;
}

export interface ShardMoverPorts extends ShardMoverEvents, Pick<DriveMoverPorts, 'clock' | 'image' | 'remove'> {
  hasAssignmentsInFlight(): boolean;
  /** A replica of the topic is about to leave its drive, so gateways and coordinators must stop using it. */
  onLeaving(topicId: TopicId): void;
  /** These replicas are no longer moving. */
  onArrived(arrivals: readonly (PartitionName & Arrival)[]): void;
}

/** A replica that recovery has found on a drive. */
export interface RecoveredReplica extends PartitionName {
  readonly drive: number;
}

interface Move extends PartitionName {
  readonly topic: TopicImage;
  readonly from: number;
  readonly to: number;
  /** `found`: recovery has found the replica on another drive than the metadata says, so only the metadata changes. */
  readonly kind: 'shard' | 'drive' | 'found';
}

/** The pause after a failed move, in which the controller can take it back. */
const retryDelayMs = 1000;

export class ShardMover {
  /** Includes the replicas' current locations. */
  readonly layout: NodeLayout;
  failedShards: ReadonlySet<number> = new Set();
  isDiskFull = false;
  readonly #ports: ShardMoverPorts;
  readonly #drives: DriveMover;
  readonly #locations = new Map<TopicId, Map<number, Location>>();
  /** Topics that may have a replica on the wrong shard. */
  readonly #due = new Set<TopicId>();
  /** `settling`: the replicas serve again, and the shards are writing the checkpoints that end their moves. */
  #phase: 'idle' | 'moving' | 'settling' | 'stopped' = 'idle';
  #waiters: (() => void)[] = [];
  #cancelRetry: (() => void) | undefined;

  constructor(layout: NodeLayout, ports: ShardMoverPorts) {
    this.layout = { ...layout, locations: this.#locations };
    this.#ports = ports;
    this.#drives = new DriveMover({ ...ports, layout, onReady: () => this.review() });
  }

  /**
   * Call it before the first assignment. If a replica is missing from the drive that the metadata names, but another drive has
   * it, the files count. Otherwise the node would delete them and create an empty replica.
   */
  setRecovered(replicas: readonly RecoveredReplica[]): void {
    const driveOf = (name: PartitionName) => this.#driveOf(name);
    const inPlace = new Set(replicas.filter((replica) => replica.drive === driveOf(replica)).map(partitionIdKey));
    for (const replica of replicas) {
      const named = driveOf(replica);
      if (named === undefined || inPlace.has(partitionIdKey(replica)) || shardsOfDrive(this.layout, named).count === 0) continue;
      const shard = homeShard(shardsOfTopic(replica.topicId), replica.partition, shardsOfDrive(this.layout, replica.drive));
      this.#locate(replica, { shard, isMoving: false });
    }
  }

  get isMoving(): boolean {
    return this.#phase === 'moving';
  }

  isLeaving({ topicId, partition }: PartitionName): boolean {
    return this.#locations.get(topicId)?.get(partition)?.isMoving === true;
  }

  /** Calls back as soon as each of these replicas is on some shard. */
  afterMoves(names: readonly PartitionName[], callback: () => void): void {
    if (this.isMoving && names.some((name) => this.isLeaving(name))) this.#waiters.push(callback);
    else callback();
  }

  /** Starts the moves that are due, if it can. Call it with the topics of every change, and when an assignment has ended. */
  review(touched: ReadonlySet<TopicId> = new Set()): void {
    this.#drives.review(touched);
    for (const topicId of touched) this.#due.add(topicId);
    if (this.#phase !== 'idle' || this.#ports.hasAssignmentsInFlight()) return;
    const moves = [...this.#due].flatMap((topicId) => this.#movesOf(topicId));
    this.#due.clear();
    if (moves.length === 0) moves.push(...this.#driveMove());
    if (moves.length > 0) void this.#run(moves);
  }

  stop(): void {
    this.#phase = 'stopped';
    this.#cancelRetry?.();
    this.#drives.stop();
  }

  #driveMove(): readonly Move[] {
    const name = this.#drives.ready;
    const topic = name && this.#ports.image().topics.get(name.topicId);
    if (name === undefined || topic === undefined) return [];
    const from = localShards(this.layout, name.topicId).current(name.partition, topic.partitions[name.partition]);
    return [{ ...name, topic, from, to: from, kind: 'drive' }];
  }

  #movesOf(topicId: TopicId): readonly Move[] {
    const topic = this.#ports.image().topics.get(topicId);
    const { current, wanted } = localShards(this.layout, topicId);
    const moves: Move[] = [];
    topic?.partitions.forEach((state, partition) => {
      const from = current(partition, state);
      const to = wanted(partition, state);
      if (from === to || !state.replicas.includes(this.layout.nodeId)) return;
      const kind = this.#driveOfShard(from) === this.#driveOfShard(to) ? 'shard' : 'found';
      moves.push({ topicId, partition, topic, from, to, kind });
    });
    return moves;
  }

  async #run(moves: readonly Move[]): Promise<void> {
    this.#phase = 'moving';
    for (const move of moves) this.#locate(move, { shard: move.from, isMoving: true });
    const ended = await Promise.all(moves.map(async (move) => ({ ...move, ...(await this.#move(move)) })));
    if (!this.isMoving) return;
    const arrivals = ended.map((arrival) => this.#redirectIfGivenUp(arrival));
    this.#phase = 'settling';
    for (const arrival of arrivals) {
      this.#locate(arrival, { shard: arrival.shard, isMoving: false });
      this.#due.add(arrival.topicId);
    }
    this.#ports.onArrived(arrivals);
    for (const waiter of this.#waiters.splice(0)) waiter();
    const shardMoves = arrivals.filter(({ kind }) => kind === 'shard');
    await Promise.all(shardMoves.filter(({ result }) => 'handle' in (result ?? {})).map((move) => this.#settle(move)));
    if (this.#phase !== 'settling') return;
    this.#cancelRetry = this.#ports.clock.after(shardMoves.some(({ result }) => result === undefined) ? retryDelayMs : 0, () => {
      this.#phase = 'idle';
      this.review();
    });
  }

  async #move({ topic, topicId, partition, from, to, kind }: Move): Promise<Arrival> {
    const { handOver, image, onLeaving, onShardMoveFailed } = this.#ports;
    const name = { topicId, partition };
    const hosted = hostedPartition(image(), topic, partition);
    if (kind === 'drive') {
      onLeaving(topicId);
      return this.#drives.finish(from, hosted);
    }
    if (kind === 'found')
      return this.#drives
        .recordFound(name, this.#driveOfShard(from) ?? 0, () => this.#isGivenUp({ ...name, kind }, from))
        .then(() => ({ shard: from }));
    const released =
      this.isDiskFull || this.failedShards.has(to) ? undefined : await handOver(from, { step: 'release', partition: name });
    if (!this.isMoving) return { shard: from };
    if (released?.ok !== true) {
      const refusal = this.isDiskFull ? 'the disk is full' : `shard ${to} has failed`;
      const reason = released === undefined ? refusal : (released.error.message ?? released.error.error);
      onShardMoveFailed({ topic: topic.name, partition, nodeId: this.layout.nodeId, shard: from }, reason);
      return { shard: from };
    }
    const adopted = await handOver(to, { step: 'adopt', partition: hosted });
    // Only an offline shard fails to adopt. The records are intact, and the next start recovers them.
    return {
      shard: to,
      result: adopted.ok ? (adopted.value as HostResult) : { ...name, failure: { ...adopted.error, retry: 'later' } },
    };
  }

  /** If a shard goes offline first, the replica can be neither deleted nor moved until the next start. */
  async #settle({ topicId, partition, from, to }: Move): Promise<void> {
    const steps = [
      [to, 'await-checkpoint'],
      [from, 'forget'],
      [to, 'end'],
    ] as const;
    for (const [shard, step] of steps) {
      if (this.#phase !== 'settling' || !(await this.#ports.handOver(shard, { step, partition: { topicId, partition } })).ok)
        return;
    }
  }

  /** A replica whose drive has failed during its move may have been given another drive, where it is then created. */
  #redirectIfGivenUp(arrival: Move & Arrival): Move & Arrival {
    const { topicId, partition, shard, result: _, ...move } = arrival;
    if (!this.#isGivenUp(arrival, shard)) return arrival;
    const home = homeShard(shardsOfTopic(topicId), partition, shardsOfDrive(this.layout, this.#driveOf(arrival)));
    return { ...move, topicId, partition, shard: home };
  }

  /** Whether the shard's drive is offline, and the controller has started the replica again on another. */
  #isGivenUp({ topicId, partition, kind }: Pick<Move, 'topicId' | 'partition' | 'kind'>, shard: number): boolean {
    const { nodes, topics } = this.#ports.image();
    const { nodeId } = this.layout;
    const drive = driveOfShard(nodes.get(nodeId)?.drives ?? [], shard);
    if (drive === undefined || !isOffline(drive) || (this.#driveOf({ topicId, partition }) ?? drive.id) === drive.id)
      return false;
    // For a `found` replica, the metadata has named another drive from the start, so that shows nothing. It counts as given up
    // only once the controller has marked it as emptied.
    return kind !== 'found' || topics.get(topicId)?.partitions[partition]?.emptied.includes(nodeId) === true;
  }

  #driveOf({ topicId, partition }: PartitionName): number | undefined {
    return this.#ports.image().topics.get(topicId)?.partitions[partition]?.drives?.[this.layout.nodeId]?.drive;
  }

  #driveOfShard(shard: number): number | undefined {
    return driveOfShard(this.layout.drives ?? [], shard)?.id;
  }

  #locate({ topicId, partition }: PartitionName, place: Omit<Location, 'drive'>): void {
    const location = { ...place, drive: this.#driveOf({ topicId, partition }) };
    this.#locations.set(topicId, (this.#locations.get(topicId) ?? new Map<number, Location>()).set(partition, location));
  }
}
