import type { Clock } from '@millrace/common/clock';
import { ok } from '@millrace/common/result';
import type { RebalanceLimits, RebalanceProgress } from '@millrace/protocol/admin/rebalance';
import type { ClusterDefaults, Decision } from '../commands/decision.js';
import { restoredLeadersMax, restoreLeaders } from '../commands/elect-leaders.js';
import { reassignPartitions } from '../commands/reassign-partitions.js';
import { stopRebalance } from '../commands/rebalance.js';
import type { Controller } from '../controller/controller.js';
import type { Image } from '../metadata/image.js';
import type { ClusterLogLine } from '../node/cluster-log.js';
import type { BackgroundPlanner } from './background-planner.js';
import { MoveQueue } from './move-queue.js';

export interface RebalancerPorts {
  readonly controller: Pick<Controller, 'submit'>;
  readonly planner: Pick<BackgroundPlanner, 'plan'>;
  readonly clock: Clock;
  readonly defaults: ClusterDefaults;
  image(): Image;
  onLog(line: ClusterLogLine): void;
  onMovesCompleted(count: number): void;
  /** The rebalance has ended, or a step has failed. In that case the metadata still asks for one. */
  onEnd(): void;
}

const stepIntervalMs = 200;

/**
 * Runs one rebalance on the controller: plans, starts the moves a few at a time, elects the new preferred leaders and records
 * the end. The plan is only in memory. Another controller makes a new one, from the replicas as they are by then.
 */
export class Rebalancer {
  readonly #ports: RebalancerPorts;
  #queue: MoveQueue | undefined;
  #throttle: number | undefined;
  /** The image in which the last step found nothing to do. */
  #idleImage: Image | undefined;
  #cancelStep: (() => void) | undefined;
  #isStopped = false;

  constructor(ports: RebalancerPorts) {
    this.#ports = ports;
  }

  get progress(): RebalanceProgress | undefined {
    return this.#queue?.progress;
  }

  start(): void {
    const { planner, image, onLog } = this.#ports;
    planner.plan(({ moves, movesCount, copySize, excluded }) => {
      if (this.#isStopped) return;
      onLog({ level: 'info', fields: { movesCount, copySize, excluded }, text: 'rebalance started' });
      this.#queue = new MoveQueue(moves, image());
      this.#step(this.#queue);
    });
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelStep?.();
  }

  #step(queue: MoveQueue): void {
    const { image, clock, onMovesCompleted } = this.#ports;
    const again = () => {
      this.#cancelStep = clock.after(stepIntervalMs, () => this.#step(queue));
    };
    const current = image();
    onMovesCompleted(queue.retire(current));
    if (queue.isDone) this.#finish(queue);
    else if (current === this.#idleImage) again();
    else {
      this.#submit(
        (latest, limits) => this.#startMoves(queue, latest, limits),
        (startedCount) => {
          this.#idleImage = startedCount === 0 ? current : undefined;
          again();
        },
      );
    }
  }

  /** A move that the controller rejects is not in progress at the next step, and counts as skipped. */
  #startMoves(queue: MoveQueue, image: Image, { throttle, movesPerNodeMax }: RebalanceLimits): Decision<number> {
    // A changed throttle is applied by submitting the running moves again. Drop those that have ended first, or a move that an
    // operator has just cancelled would start again.
    this.#ports.onMovesCompleted(queue.retire(image));
    const throttled = throttle === (this.#throttle ?? throttle) ? [] : queue.running;
    this.#throttle = throttle;
    const partitions = [...throttled, ...queue.take(image, movesPerNodeMax)];
    const decision = reassignPartitions(image, { partitions, throttle: throttle || undefined }, this.#ports.defaults);
    return decision.ok ? ok({ records: decision.value.records, response: partitions.length }) : decision;
  }

  #finish(queue: MoveQueue): void {
    this.#submit(restoreLeaders, (count) => {
      if (count === restoredLeadersMax) return this.#finish(queue);
      const { movesCount, skippedCount } = queue.progress;
      this.#ports.onLog({ level: 'info', fields: { movesCount, skippedCount }, text: 'rebalance finished' });
      this.#submit(stopRebalance, () => this.#ports.onEnd());
    });
  }

  /** Decides nothing if the rebalance has been stopped by then. */
  #submit<A>(decide: (image: Image, limits: RebalanceLimits) => Decision<A>, done: (response: A) => void): void {
    const stopped: Decision<A> = { ok: false, error: { error: 'invalid-request' } };
    this.#ports.controller.submit(
      (image) => (this.#isStopped || image.rebalance === undefined ? stopped : decide(image, image.rebalance)),
      ({ result }) => {
        if (this.#isStopped) return;
        if (result.ok) done(result.value);
        else this.#ports.onEnd();
      },
    );
  }
}
