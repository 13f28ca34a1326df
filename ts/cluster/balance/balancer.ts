// The controller's automatic balancing. On a timer it gives partitions back to their preferred leaders, and starts a rebalance if
// the replicas are spread unevenly. A *rebalance* is a series of reassignments that evens out the nodes. It is requested by a
// record in the metadata, so it survives a change of controller, and rebalancer.ts carries it out.

import type { BalanceCounts, RebalanceStatus } from '@millrace/protocol/admin/rebalance';
import { restoredLeadersMax, restoreLeaders } from '../commands/elect-leaders.js';
import { replicasOn } from '../commands/place.js';
import { startRebalance } from '../commands/rebalance.js';
import type { Image, NodeImage } from '../metadata/image.js';
import { tickMs } from '../quorum/network.js';
import { reassignmentsOf } from './move-queue.js';
import { Rebalancer, type RebalancerPorts } from './rebalancer.js';
import type { BalanceSettings } from './settings.js';

export interface BalancerPorts extends Omit<RebalancerPorts, 'onMovesCompleted' | 'onEnd'> {
  readonly settings: BalanceSettings;
  isController(): boolean;
}

/**
 * When a failing network link between two nodes works again, the preferred leaders that it displaced are elected again. They may
 * need a moment to rejoin the ISR, so that election is retried.
 */
const leaderRetries = { count: 60, intervalMs: 1000 };

/** Decides when the controller balances: it runs the rebalance that the metadata asks for, and the periodic checks. */
export class Balancer {
  readonly #ports: BalancerPorts;
  #rebalancer: Rebalancer | undefined;
  /** Ticks since this node became the controller. */
  #ticks = 0;
  #leaderRetriesLeft = 0;
  #isElecting = false;
  #isChecking = false;
  #electedLeaders = 0;
  #completedMoves = 0;

  constructor(ports: BalancerPorts) {
    this.#ports = ports;
  }

  get status(): RebalanceStatus {
    const { rebalance } = this.#ports.image();
    return rebalance === undefined
      ? { isRunning: false }
      : { isRunning: true, ...rebalance, progress: this.#rebalancer?.progress };
  }

  get counts(): BalanceCounts {
    const { movesCount = 0, doneCount = 0, copySize = 0, doneSize = 0 } = this.#rebalancer?.progress ?? {};
    return {
      electedLeaders: this.#electedLeaders,
      completedMoves: this.#completedMoves,
      remainingMoves: movesCount - doneCount,
      remainingSize: copySize - doneSize,
    };
  }

  /** Starts or stops the rebalancer, so that one runs exactly while this node is the controller and the metadata asks for one. */
  review(): void {
    const { isController, image } = this.#ports;
    if (!isController() || image().rebalance === undefined) this.stop();
    else if (this.#rebalancer === undefined) {
      const onMovesCompleted = (count: number) => {
        this.#completedMoves += count;
      };
      this.#rebalancer = new Rebalancer({ ...this.#ports, onMovesCompleted, onEnd: () => this.stop() });
      this.#rebalancer.start();
    }
  }

  tick(): void {
    const { isController, settings, image } = this.#ports;
    this.#ticks = isController() ? this.#ticks + 1 : 0;
    const isDue = (intervalMs: number | undefined) =>
      intervalMs !== undefined && this.#ticks > 0 && this.#ticks % Math.ceil(intervalMs / tickMs) === 0;
    if (isDue(settings.leaderCheckMs)) this.#restoreLeaders();
    if (this.#leaderRetriesLeft > 0 && isDue(leaderRetries.intervalMs)) {
      this.#leaderRetriesLeft = hasPreferredLeaders(image()) ? 0 : this.#leaderRetriesLeft - 1;
      this.#restoreLeaders();
    }
    if (isDue(settings.replicaCheckMs) && !this.#isChecking) this.#checkReplicas();
  }

  stop(): void {
    this.#rebalancer?.stop();
    this.#rebalancer = undefined;
  }

  onLinkRecovered(): void {
    this.#leaderRetriesLeft = leaderRetries.count;
    this.#restoreLeaders();
  }

  /** Gives partitions back to their preferred leaders, unless the settings leave that to the operator. */
  #restoreLeaders(): void {
    if (this.#isElecting || this.#ports.settings.leaderCheckMs === undefined) return;
    this.#isElecting = true;
    this.#ports.controller.submit(restoreLeaders, ({ result }) => {
      const count = result.ok ? result.value : 0;
      this.#isElecting = false;
      this.#electedLeaders += count;
      if (count > 0) this.#ports.onLog({ level: 'info', fields: { count }, text: 'preferred leaders elected automatically' });
      if (count === restoredLeadersMax) this.#restoreLeaders();
    });
  }

  #checkReplicas(): void {
    const { image, planner, controller, settings } = this.#ports;
    if (!isSettled(image())) return;
    this.#isChecking = true;
    planner.plan(({ movesCount }) => {
      this.#isChecking = false;
      if (movesCount === 0 || !isSettled(image())) return;
      controller.submit(
        (latest) => startRebalance(latest, {}, settings.limits),
        () => undefined,
      );
    });
  }
}

function hasPreferredLeaders({ topics }: Image): boolean {
  return [...topics.values()].every(({ partitions }) => partitions.every(({ leader, replicas }) => leader === replicas[0]));
}

/** A rebalance starts by itself only while nothing else is going on, such as a rolling restart or an operator's reassignment. */
function isSettled(image: Image): boolean {
  if (image.rebalance !== undefined) return false;
  const isAtRest = ({ nodeId, state, departure }: NodeImage) =>
    departure === undefined ? state === 'active' : replicasOn(image, nodeId) === 0;
  return [...image.nodes.values()].every(isAtRest) && reassignmentsOf(image).length === 0;
}
