import { ok } from '@millrace/common/result';
import type { PartitionTarget } from '@millrace/protocol/admin/reassignment';
import type { PlannedMove, RebalancePreview } from '@millrace/protocol/admin/rebalance';
import type { Decision } from '../commands/decision.js';
import { completeRemoval, drainThrottleOf, hasUnmovedReplicas, leavingNodes, removableNode } from '../commands/departures.js';
import { reassignPartitions } from '../commands/reassign-partitions.js';
import type { Image } from '../metadata/image.js';
import { areSameNodes } from '../metadata/partition-state.js';
import type { BalancerPorts } from './balancer.js';
import { MoveQueue } from './move-queue.js';

export interface DrainerPorts extends BalancerPorts {
  /** The voters' node IDs, or `undefined` while an uncommitted entry may be changing them. */
  voters(): readonly number[] | undefined;
}

const stepIntervalTicks = 2;
/** A plan that found no move is repeated after 5 s, because free disk space is not in the metadata. */
const retryTicks = 50;

/**
 * On the controller, moves the replicas off leaving nodes, a few at a time, and completes their removal. The plan is only in
 * memory. It is made again by a new controller, when a node's state changes, and when its last move has started.
 */
export class Drainer {
  readonly #ports: DrainerPorts;
  #queue: MoveQueue | undefined;
  #plannedNodes: Image['nodes'] | undefined;
  /** The image in which the last step found nothing to do. */
  #idleImage: Image | undefined;
  #ticksLeft = 0;
  #isBusy = false;
  #lastWarning = '';

  constructor(ports: DrainerPorts) {
    this.#ports = ports;
  }

  tick(): void {
    const { isController, voters } = this.#ports;
    const image = this.#ports.image();
    if (!isController() || image.nodes !== this.#plannedNodes) {
      if (this.#plannedNodes !== undefined) this.#ticksLeft = 0;
      this.#queue = undefined;
      this.#plannedNodes = undefined;
    }
    if (!isController() || this.#isBusy || --this.#ticksLeft > 0 || leavingNodes(image).length === 0) return;
    this.#ticksLeft = stepIntervalTicks;
    const queue = this.#queue;
    if (removableNode(image, voters()) !== undefined) this.#submit((latest) => completeRemoval(latest, voters()));
    else if (image === this.#idleImage) return;
    else if (queue?.hasWaiting === true) this.#submit((latest) => this.#start(latest, this.#take(queue, latest)));
    else if (hasUnmovedReplicas(image)) this.#plan(image);
    else this.#idleImage = image;
  }

  #plan({ nodes }: Image): void {
    const { planner, image, isController } = this.#ports;
    this.#isBusy = true;
    planner.plan((plan) => {
      this.#isBusy = false;
      if (!isController()) return;
      this.#plannedNodes = nodes;
      this.#warnIfStuck(plan);
      if (plan.movesCount === 0) {
        this.#ticksLeft = retryTicks;
        return;
      }
      const others = plan.moves.filter((move) => !isRedirection(image(), move));
      this.#queue = new MoveQueue(others, image());
      if (others.length < plan.movesCount) this.#submit((latest) => this.#start(latest, redirections(latest, plan.moves)));
    });
  }

  #take(queue: MoveQueue, image: Image): readonly PartitionTarget[] {
    queue.retire(image);
    const taken = queue.take(image, this.#ports.settings.limits.movesPerNodeMax);
    this.#idleImage = taken.length === 0 && queue.hasWaiting ? image : undefined;
    return taken;
  }

  /**
   * Starts these reassignments, unless a node has changed since the plan was made, for example because its drain was undone. A
   * move that the controller rejects leaves its replica in place, so the next plan has it again.
   */
  #start(image: Image, targets: readonly PartitionTarget[]): Decision<unknown> {
    if (image.nodes !== this.#plannedNodes) return ok({ records: [], response: undefined });
    return reassignPartitions(image, { partitions: targets, throttle: drainThrottleOf(image) }, this.#ports.defaults);
  }

  #submit(decide: (image: Image) => Decision<unknown>): void {
    this.#isBusy = true;
    this.#ports.controller.submit(decide, () => {
      this.#isBusy = false;
    });
  }

  #warnIfStuck({ movesCount, excluded }: RebalancePreview): void {
    const warning = movesCount === 0 ? JSON.stringify(excluded) : '';
    const text = 'no node can take the remaining replicas of a leaving node; start or add a node, or undo the drain';
    if (warning !== '' && warning !== this.#lastWarning) this.#ports.onLog({ level: 'warn', fields: { excluded }, text });
    this.#lastWarning = warning;
  }
}

/** A reassignment in progress whose target includes a leaving node gets a new target at once, as it may never complete. */
function isRedirection({ byName }: Image, { topic, partition, from }: PlannedMove): boolean {
  return areSameNodes(byName.get(topic)?.partitions[partition]?.reassignment?.target ?? [], from);
}

function redirections(image: Image, moves: readonly PlannedMove[]): readonly PartitionTarget[] {
  return moves
    .filter((move) => isRedirection(image, move))
    .map(({ topic, partition, to }) => ({ topic, partition, replicas: to }));
}
