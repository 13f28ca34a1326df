// Schedules the handlers of a group consumer's `run({ concurrency })`. Say the concurrency is 2, and records arrive with the keys
// a, a, b and c. The first a starts, the second waits in a's lane, and b starts. Both lanes are now taken, so c is not read until
// one is empty. deliveries.ts adds the tasks.

/** A record's handler, with what must happen if it is not run. */
export interface Task {
  /** Bytes of the record. */
  readonly size: number;
  /** Resolves with false if the later tasks of its lane must not run. Never rejects. */
  run(): Promise<boolean>;
  cancel(): void;
}

/** The most tasks that may be queued or running. It also bounds the work that a rebalance may have to wait for. */
const tasksCountMax = 1_000;

/**
 * Runs the tasks of each key in order, and those of different keys at the same time. A key with tasks has a lane. Records are
 * read ahead only while a lane is free, in search of another key.
 */
export class Lanes {
  readonly #lanes = new Map<unknown, Task[]>();
  readonly #lanesCountMax: number;
  readonly #sizeMax: number;
  #tasksCount = 0;
  #size = 0;
  #wake: () => void = () => undefined;

  constructor(lanesCountMax: number, sizeMax: number) {
    this.#lanesCountMax = lanesCountMax;
    this.#sizeMax = sizeMax;
  }

  /** Adds a task, and resolves when there is room for the next one. */
  async add(key: unknown, task: Task): Promise<void> {
    this.#tasksCount++;
    this.#size += task.size;
    const lane = this.#lanes.get(key);
    if (lane === undefined) void this.#drain(key, [task]);
    else lane.push(task);
    while (this.#lanes.size >= this.#lanesCountMax || this.#tasksCount >= tasksCountMax || this.#size >= this.#sizeMax) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  async #drain(key: unknown, lane: Task[]): Promise<void> {
    this.#lanes.set(key, lane);
    let isIntact = true;
    for (let task = lane.shift(); task !== undefined; task = lane.shift()) {
      if (isIntact) isIntact = await task.run();
      else task.cancel();
      this.#tasksCount--;
      this.#size -= task.size;
      this.#wake();
    }
    this.#lanes.delete(key);
  }
}
