import { openSync, readSync } from 'node:fs';
import { Process } from '../../../support/control-plane/scheduler.js';

export interface Cost {
  /** The CPU time of the thread, without the garbage collector's helper threads. */
  cpuMs: number;
  wallMs: number;
  /** The CPU time of the longest event. The node sends no heartbeat during an event. */
  longestEventMs: number;
}

const statistics = { file: openSync('/proc/thread-self/schedstat', 'r'), text: Buffer.alloc(64) };

/**
 * The kernel updates this every few milliseconds, so the errors of short events cancel out only in their sum.
 * `process.cpuUsage` is exact, but would visit the thousands of idle threads that the simulated nodes have.
 */
function threadCpuMs(): number {
  const { file, text } = statistics;
  return Number.parseInt(text.toString('latin1', 0, readSync(file, text, 0, text.length, 0)), 10) / 1e6;
}

/** A simulated process that can add up the real time that its events take. */
export class MeteredProcess extends Process {
  #cost: Cost | undefined;
  #isRunning = false;

  /** Returns a function that stops the meter. */
  startMeter(): () => Cost {
    const cost = { cpuMs: 0, wallMs: 0, longestEventMs: 0 };
    this.#cost = cost;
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
    const [startCpuMs, startMs] = [threadCpuMs(), performance.now()];
    this.#isRunning = true;
    super.run(action);
    this.#isRunning = false;
    cost.wallMs += performance.now() - startMs;
    const cpuMs = threadCpuMs() - startCpuMs;
    cost.cpuMs += cpuMs;
    cost.longestEventMs = Math.max(cost.longestEventMs, cpuMs);
  }
}
