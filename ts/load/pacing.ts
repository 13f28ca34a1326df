// The clock of a load test, and a timer that is precise enough for it. Node's timers have a resolution of a millisecond, which is
// more than the latency of a fast cluster. A pacer is therefore a thread that sleeps on a futex and posts a message at each tick.

import { once } from 'node:events';
import { type MessagePort, Worker } from 'node:worker_threads';

/** Microseconds of CLOCK_MONOTONIC. All threads of a machine read the same value, unlike with `performance.now`. */
export function clockUs(): number {
  const [seconds, nanoseconds] = process.hrtime();
  return seconds * 1e6 + nanoseconds / 1e3;
}

/**
 * The bundle of pacer-worker.ts. The path works from ts/load, dist/load and dist/program, which are two levels below the root.
 */
const workerFile = new URL('../../dist/program/pacer-worker.js', import.meta.url);

/** The cells of a pacer's shared memory. `isTickPending` keeps ticks from piling up, and `unchanging` is only slept on. */
const cells = { isTickPending: 0, unchanging: 1 };

export class Pacer {
  readonly #memory = new Int32Array(new SharedArrayBuffer(8));
  readonly #worker = new Worker(workerFile, { workerData: this.#memory });
  /** Resolves when the thread has started. */
  readonly ready = once(this.#worker, 'message');

  /** Calls `onTick` at `firstUs`, and then at every interval. Ticks that this thread is too busy for are left out. */
  start(firstUs: number, intervalUs: number, onTick: () => void): void {
    this.#worker.on('message', () => {
      Atomics.store(this.#memory, cells.isTickPending, 0);
      onTick();
    });
    this.#worker.postMessage({ firstUs, intervalUs });
  }

  stop(): void {
    void this.#worker.terminate();
  }
}

/** Runs on a pacer's thread, until the thread is terminated. */
export function servePacer(port: MessagePort, memory: Int32Array): void {
  port.once('message', ({ firstUs, intervalUs }) => {
    for (let tick = 0; ; tick = Math.floor((clockUs() - firstUs) / intervalUs) + 1) {
      // One microsecond is added, so that rounding never makes a tick earlier than its record.
      const dueUs = firstUs + tick * intervalUs + 1;
      for (let nowUs = clockUs(); nowUs < dueUs; nowUs = clockUs())
        Atomics.wait(memory, cells.unchanging, 0, (dueUs - nowUs) / 1000);
      if (Atomics.exchange(memory, cells.isTickPending, 1) === 0) port.postMessage('tick');
    }
  });
  port.postMessage('ready');
}
