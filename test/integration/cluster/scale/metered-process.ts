import { Process } from '../../../support/control-plane/scheduler.js';

export interface Cost {
  /** Includes the garbage collector's helper threads, so it can exceed the wall time. */
  cpuMs: number;
  wallMs: number;
  /** The CPU time of the longest event. The node sends no heartbeat during an event. */
  longestEventMs: number;
}

const calibrationsCount = 1000;

/** A simulated process that can add up the real time that its events take. */
export class MeteredProcess extends Process {
  #cost: Cost | undefined;
  /** The CPU time that the meter reads for an event that does nothing. */
  #overheadMs = 0;
  #isRunning = false;

  /** Returns a function that stops the meter. */
  startMeter(): () => Cost {
    const empty = { cpuMs: 0, wallMs: 0, longestEventMs: 0 };
    const cost = { ...empty };
    [this.#cost, this.#overheadMs] = [empty, 0];
    for (let count = 0; count < calibrationsCount; count++) this.run(() => undefined);
    [this.#cost, this.#overheadMs] = [cost, empty.cpuMs / calibrationsCount];
    return () => {
      this.#cost = undefined;
      return cost;
    };
  }

  /** Real time, so that work which is divided into time slices is divided here too. */
  override monotonicMs(): number {
    return performance.now();
  }

  override run(action: () => void): void {
    const cost = this.#cost;
    if (this.#isRunning || cost === undefined) {
      super.run(action);
      return;
    }
    const [startUsage, startMs] = [process.cpuUsage(), performance.now()];
    this.#isRunning = true;
    super.run(action);
    this.#isRunning = false;
    cost.wallMs += performance.now() - startMs;
    const { user, system } = process.cpuUsage(startUsage);
    const cpuMs = (user + system) / 1000 - this.#overheadMs;
    cost.cpuMs += cpuMs;
    cost.longestEventMs = Math.max(cost.longestEventMs, cpuMs);
  }
}
