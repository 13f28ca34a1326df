// Runs the rebalance planner (cluster-plan.ts) on the cluster thread without starving Raft. The planner is a generator. This file
// runs it for 10 ms, lets other timers and I/O run, and then resumes it, until the plan is complete.

import type { Clock } from '@millrace/common/clock';
import { advance, type Stepwise } from '@millrace/common/stepwise';
import type { RebalancePreview } from '@millrace/protocol/admin/rebalance';
import type { Image } from '../metadata/image.js';
import { type PlanGoal, planCluster } from './cluster-plan.js';
import type { UsageCollector } from './usage-collector.js';

/** The cluster thread also sends Raft's heartbeats, so it plans for this long at a time. */
const sliceMs = 10;

type OnPlan = (plan: RebalancePreview) => void;

/** Collects the partitions' sizes and plans with them, one plan at a time and without blocking the thread. */
export class BackgroundPlanner {
  readonly #usage: Pick<UsageCollector, 'collect'>;
  readonly #clock: Clock;
  readonly #image: () => Image;
  readonly #goal: PlanGoal;
  /** Requests that arrived during a plan share the next one, because the running one may be older than they are. */
  readonly #waiting: OnPlan[] = [];
  #isPlanning = false;
  #isStopped = false;

  constructor(usage: Pick<UsageCollector, 'collect'>, clock: Clock, image: () => Image, goal: PlanGoal = 'balance') {
    this.#goal = goal;
    this.#usage = usage;
    this.#clock = clock;
    this.#image = image;
  }

  plan(done: OnPlan): void {
    this.#waiting.push(done);
    this.#startNext();
  }

  stop(): void {
    this.#isStopped = true;
  }

  #startNext(): void {
    if (this.#isPlanning || this.#waiting.length === 0) return;
    this.#isPlanning = true;
    const waiting = this.#waiting.splice(0);
    this.#usage.collect('all', (reports) => this.#continue(planCluster(this.#image(), reports, this.#goal), waiting));
  }

  #continue(steps: Stepwise<RebalancePreview>, waiting: readonly OnPlan[]): void {
    if (this.#isStopped) return;
    const endMs = this.#clock.monotonicMs() + sliceMs;
    const step = advance(steps, () => this.#clock.monotonicMs() >= endMs);
    if (!step.done) {
      this.#clock.after(1, () => this.#continue(steps, waiting));
      return;
    }
    this.#isPlanning = false;
    for (const done of waiting) done(step.value);
    this.#startNext();
  }
}
