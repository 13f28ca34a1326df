// The state and the counters that the REST API shows for one task. The supervisor and the task's runner report events here.
//
// A task is STARTING until it first makes progress, which is moving records or sending a heartbeat, and RUNNING after that. It is
// STALLED while its last progress is older than `stall.timeout.ms`. A source can stay STARTING despite progress, as during a
// snapshot, until it is "capturing": from then on, it misses no change in its external system.

import type { TaskState, TaskStatus } from '../control/status.js';

const gaugeCountMax = 32;
const textLengthMax = 4_000;

/** Derives a task's state from its progress. A task that has failed stays FAILED through its restarts until it makes progress. */
export class TaskHealth {
  stallTimeoutMs = Number.POSITIVE_INFINITY;
  /**
   * Whether a source's latest records could not be encoded. The task then stays FAILED, even if it sends heartbeats after a
   * restart.
   */
  hasFailedBatch = false;
  readonly #nowMs: () => number;
  readonly #onStateChange: () => void;
  readonly #gauges = new Map<string, number>();
  #state: TaskState = 'UNASSIGNED';
  /** The state that progress leads to. */
  #healthyState: 'STARTING' | 'RUNNING' = 'RUNNING';
  #progressAtMs: number;
  #trace: string | undefined;
  #activity: string | undefined;
  #recordCount = 0;
  #deadLetterCount = 0;
  #failureCount = 0;

  constructor(nowMs: () => number, onStateChange: () => void) {
    this.#nowMs = nowMs;
    this.#onStateChange = onStateChange;
    this.#progressAtMs = nowMs();
  }

  get status(): Omit<TaskStatus, 'id' | 'worker_id'> {
    const isStalled = this.#state !== 'FAILED' && this.#nowMs() - this.#progressAtMs > this.stallTimeoutMs;
    return {
      state: isStalled ? 'STALLED' : this.#state,
      trace: isStalled ? `the task has made no progress for more than ${this.stallTimeoutMs} ms (stall.timeout.ms)` : this.#trace,
      activity: this.#activity,
      records: this.#recordCount,
      dead_letters: this.#deadLetterCount,
      failures: this.#failureCount,
      gauges: Object.fromEntries(this.#gauges),
    };
  }

  /** Reports that the task has a worker, but has not yet shown that it works. */
  assigned(): void {
    if (this.#state !== 'FAILED') this.#enter('STARTING');
  }

  /** Keeps a source from becoming RUNNING, even if it makes progress, until `capturing` is called. */
  notCapturing(): void {
    this.#healthyState = 'STARTING';
    this.assigned();
  }

  capturing(): void {
    this.#healthyState = 'RUNNING';
  }

  started(): void {
    if (this.#state === 'STARTING') this.progressed();
  }

  progressed(recordCount = 0, deadLetterCount = 0): void {
    this.#recordCount += recordCount;
    this.#deadLetterCount += deadLetterCount;
    this.#progressAtMs = this.#nowMs();
    if (this.hasFailedBatch) return;
    this.#trace = undefined;
    this.#enter(this.#healthyState);
  }

  failed(trace: string): void {
    this.#failureCount++;
    this.#trace = trace.slice(0, textLengthMax);
    this.#activity = undefined;
    this.#enter('FAILED');
  }

  paused(): void {
    this.#enter('PAUSED');
  }

  finished(): void {
    this.stallTimeoutMs = Number.POSITIVE_INFINITY;
    this.hasFailedBatch = false;
    this.#activity = 'finished';
    this.capturing();
    this.progressed();
  }

  setActivity(activity: string | undefined): void {
    this.#activity = activity?.slice(0, textLengthMax);
  }

  setGauge(name: string, value: number): void {
    if (!this.#gauges.has(name)) {
      if (!/^[a-z][a-z0-9_]{0,63}$/.test(name) || /^state$|_total$/.test(name))
        throw new Error(`the gauge name ${name} is invalid or reserved; use snake_case, such as lag_bytes`);
      if (this.#gauges.size >= gaugeCountMax) throw new Error(`a task can have at most ${gaugeCountMax} gauges`);
    }
    if (Number.isFinite(value)) this.#gauges.set(name, value);
  }

  #enter(state: TaskState): void {
    if (state === this.#state) return;
    this.#state = state;
    this.#onStateChange();
  }
}
