// Paces the reassignments (*moves*) of a rebalance or a drain, for rebalancer.ts and drainer.ts. A plan may have thousands, but
// each node takes part in at most `movesPerNodeMax` copies at once, as the sending leader or as a receiver. With a limit of 4, a
// new node that is to get 100 replicas copies 4 at a time. The caller repeats two steps: `retire` drops the moves that have
// ended, and `take` returns those that may start.

import type { PartitionTarget } from '@millrace/protocol/admin/reassignment';
import type { PlannedMove, RebalanceProgress } from '@millrace/protocol/admin/rebalance';
import type { Image, PartitionImage } from '../metadata/image.js';
import { areSameNodes } from '../metadata/partition-state.js';

/** Bounds the size of one metadata entry. */
const batchCountMax = 1000;

/** The moves of one plan. It decides which may start, and follows the started ones in the metadata. */
export class MoveQueue {
  #waiting: readonly PlannedMove[];
  #running: readonly PlannedMove[] = [];
  readonly #totals: Pick<RebalanceProgress, 'movesCount' | 'copySize'>;
  readonly #ended = { doneCount: 0, skippedCount: 0, doneSize: 0 };

  /** It also follows the reassignments that are in progress, such as those that an earlier controller started. */
  constructor(moves: readonly PlannedMove[], image: Image) {
    this.#waiting = moves;
    this.#running = reassignmentsOf(image);
    const copySize = moves.reduce((sum, move) => sum + move.copySize, 0);
    this.#totals = { movesCount: moves.length + this.#running.length, copySize };
  }

  get progress(): RebalanceProgress {
    return { ...this.#totals, ...this.#ended, runningCount: this.#running.length };
  }

  get isDone(): boolean {
    return this.#waiting.length + this.#running.length === 0;
  }

  get hasWaiting(): boolean {
    return this.#waiting.length > 0;
  }

  get running(): readonly PartitionTarget[] {
    return this.#running.map(targetOf);
  }

  /** Takes note of the moves that are no longer in progress, and returns the number of those that reached their target. */
  retire(image: Image): number {
    let completedCount = 0;
    this.#running = this.#running.filter((move) => {
      const { replicas = [], reassignment } = stateOf(image, move) ?? {};
      if (reassignment !== undefined && areSameNodes(reassignment.target, move.to)) return true;
      const isCompleted = reassignment === undefined && areSameNodes(replicas, move.to);
      if (isCompleted) completedCount += 1;
      this.#end(move, isCompleted);
      return false;
    });
    return completedCount;
  }

  /** Returns the moves to start now, which count as running from then on. A move whose partition has changed is skipped. */
  take(image: Image, movesPerNodeMax: number): readonly PartitionTarget[] {
    const loads = new Map<number, number>();
    const count = (nodes: readonly number[]) => {
      for (const nodeId of nodes) loads.set(nodeId, (loads.get(nodeId) ?? 0) + 1);
    };
    const isFull = (nodeId: number) => (loads.get(nodeId) ?? 0) >= movesPerNodeMax;
    for (const move of this.#running) count(copyingNodes(move, stateOf(image, move)));
    const taken: PlannedMove[] = [];
    this.#waiting = this.#waiting.filter((move) => {
      if (taken.length === batchCountMax || move.to.some((nodeId) => isFull(nodeId) && !move.from.includes(nodeId))) return true;
      const state = stateOf(image, move);
      if (state === undefined || state.reassignment !== undefined || !areSameNodes(state.replicas, move.from)) {
        this.#end(move, false);
        return false;
      }
      const nodes = copyingNodes(move, state);
      if (nodes.some(isFull)) return true;
      count(nodes);
      taken.push(move);
      return false;
    });
    this.#running = [...this.#running, ...taken];
    return taken.map(targetOf);
  }

  #end({ copySize }: PlannedMove, isCompleted: boolean): void {
    this.#ended.doneCount += 1;
    this.#ended.doneSize += copySize;
    if (!isCompleted) this.#ended.skippedCount += 1;
  }
}

export function reassignmentsOf({ topics }: Image): readonly PlannedMove[] {
  const moves: PlannedMove[] = [];
  for (const { name: topic, partitions } of topics.values()) {
    for (const [partition, { reassignment }] of partitions.entries()) {
      if (reassignment !== undefined)
        moves.push({ topic, partition, from: reassignment.original, to: reassignment.target, copySize: 0 });
    }
  }
  return moves;
}

function stateOf({ byName }: Image, { topic, partition }: PlannedMove): PartitionImage | undefined {
  return byName.get(topic)?.partitions[partition];
}

/** The nodes that receive the partition, and the leader that sends it. */
function copyingNodes({ from, to }: PlannedMove, state: PartitionImage | undefined): readonly number[] {
  const added = to.filter((nodeId) => !from.includes(nodeId));
  return added.length === 0 || state === undefined ? added : [state.leader, ...added];
}

function targetOf({ topic, partition, to }: PlannedMove): PartitionTarget {
  return { topic, partition, replicas: to };
}
