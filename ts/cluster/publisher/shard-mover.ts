// Moves this node's replicas to the shards that the metadata gives them. Recovery puts every replica on its default shard, so
// a restart repeats the moves.
//
// Invariants:
//   1. A round of moves starts only while no assignment is in flight, and new assignments wait until its replicas have arrived.
//   2. A replica has no new role from the entry that moves it until it has arrived. That entry starts a leader epoch, so the old
//      shard can commit nothing that the new one would not have.
//   3. A replica that cannot be released stays, and the metadata is changed back to say so.

import type { Clock } from '@millrace/common/clock';
import type { PartitionName, TopicId } from '@millrace/protocol/ids';
import type { HostResult } from '../../model/assignment.js';
import type { HandoverCall, HandoverResult, ShardMove } from '../../model/shard-moves.js';
import { hostedPartition } from '../assignments/diff.js';
import { type Location, localShards, type NodeLayout } from '../assignments/layout.js';
import type { Image, TopicImage } from '../metadata/image.js';

export interface ShardMoverEvents {
  /** Has a shard take one step of a move. */
  handOver(shard: number, call: HandoverCall): Promise<HandoverResult>;
  /** A replica cannot leave the shard that `move` names. The controller must be asked to record that. */
  onShardMoveFailed(move: ShardMove, reason: string): void;
}

export interface ShardMoverPorts extends ShardMoverEvents {
  readonly clock: Clock;
  image(): Image;
  hasAssignmentsInFlight(): boolean;
  /** These replicas are no longer moving. Those that have changed their shard have a result. */
  onArrived(names: readonly PartitionName[], results: readonly HostResult[]): void;
}

interface Move extends PartitionName {
  readonly topic: TopicImage;
  readonly from: number;
  readonly to: number;
}

/** The pause after a failed move, in which the controller can take it back. */
const retryDelayMs = 1000;

export class ShardMover {
  /** Includes the replicas' current locations. */
  readonly layout: NodeLayout;
  failedShards: ReadonlySet<number> = new Set();
  isDiskFull = false;
  readonly #ports: ShardMoverPorts;
  readonly #locations = new Map<TopicId, Map<number, Location>>();
  /** Topics that may have a replica on the wrong shard. */
  readonly #due = new Set<TopicId>();
  /** `settling`: the replicas serve again, and the shards are writing the checkpoints that end their moves. */
  #phase: 'idle' | 'moving' | 'settling' | 'stopped' = 'idle';
  #waiters: (() => void)[] = [];
  #cancelRetry: (() => void) | undefined;

  constructor({ nodeId, shardsCount }: NodeLayout, ports: ShardMoverPorts) {
    this.layout = { nodeId, shardsCount, locations: this.#locations };
    this.#ports = ports;
  }

  get isMoving(): boolean {
    return this.#phase === 'moving';
  }

  isLeaving({ topicId, partition }: PartitionName): boolean {
    return this.#locations.get(topicId)?.get(partition)?.isMoving === true;
  }

  /** Calls back as soon as every replica is on some shard. */
  afterMoves(callback: () => void): void {
    if (this.isMoving) this.#waiters.push(callback);
    else callback();
  }

  /** Starts the moves that are due, if it can. Call it with the topics of every change, and when an assignment has ended. */
  review(touched: Iterable<TopicId> = []): void {
    for (const topicId of touched) this.#due.add(topicId);
    if (this.#phase !== 'idle' || this.#due.size === 0 || this.#ports.hasAssignmentsInFlight()) return;
    const moves = [...this.#due].flatMap((topicId) => this.#movesOf(topicId));
    this.#due.clear();
    if (moves.length > 0) void this.#run(moves);
  }

  stop(): void {
    this.#phase = 'stopped';
    this.#cancelRetry?.();
  }

  #movesOf(topicId: TopicId): readonly Move[] {
    const topic = this.#ports.image().topics.get(topicId);
    const { current, wanted } = localShards(this.layout, topicId);
    const moves: Move[] = [];
    topic?.partitions.forEach((state, partition) => {
      const [from, to] = [current(partition), wanted(partition, state)];
      if (from !== to && state.replicas.includes(this.layout.nodeId)) moves.push({ topicId, partition, topic, from, to });
    });
    return moves;
  }

  async #run(moves: readonly Move[]): Promise<void> {
    this.#phase = 'moving';
    for (const move of moves) this.#locate(move, { shard: move.from, isMoving: true });
    const results = await Promise.all(moves.map((move) => this.#move(move)));
    if (!this.isMoving) return;
    this.#phase = 'settling';
    for (const [index, move] of moves.entries()) {
      this.#locate(move, { shard: results[index] === undefined ? move.from : move.to, isMoving: false });
      this.#due.add(move.topicId);
    }
    const arrived = results.filter((result) => result !== undefined);
    this.#ports.onArrived(moves, arrived);
    for (const waiter of this.#waiters.splice(0)) waiter();
    await Promise.all(moves.filter((_, index) => 'handle' in (results[index] ?? {})).map((move) => this.#settle(move)));
    if (this.#phase !== 'settling') return;
    this.#cancelRetry = this.#ports.clock.after(arrived.length < moves.length ? retryDelayMs : 0, () => {
      this.#phase = 'idle';
      this.review();
    });
  }

  /** Returns the result of the new shard, or `undefined` if the replica has stayed on the old one. */
  async #move({ topic, topicId, partition, from, to }: Move): Promise<HostResult | undefined> {
    const { handOver, image, onShardMoveFailed } = this.#ports;
    const name = { topicId, partition };
    const hosted = hostedPartition(image(), topic, partition);
    const released =
      this.isDiskFull || this.failedShards.has(to) ? undefined : await handOver(from, { step: 'release', partition: name });
    if (!this.isMoving) return undefined;
    if (released?.ok !== true) {
      const reason = released === undefined ? `shard ${to} has failed` : (released.error.message ?? released.error.error);
      onShardMoveFailed({ topic: topic.name, partition, nodeId: this.layout.nodeId, shard: from }, reason);
      return undefined;
    }
    const adopted = await handOver(to, { step: 'adopt', partition: hosted });
    // Only an offline shard fails to adopt. The records are intact, and the next start recovers them.
    return adopted.ok ? adopted.value : { ...name, failure: { ...adopted.error, retry: 'later' } };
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

  #locate({ topicId, partition }: PartitionName, location: Location): void {
    this.#locations.set(topicId, (this.#locations.get(topicId) ?? new Map<number, Location>()).set(partition, location));
  }
}
