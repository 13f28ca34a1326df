/** A record's handler, with what must happen if it is not run. */
export interface Task {
  /** Bytes of the record. */
  readonly size: number;
  /** Resolves with false if the later tasks of its lane must not run. Never rejects. */
  run(): Promise<boolean>;
  cancel(): void;
}

/** Also bounds the records that a handover may have to finish before it can commit. */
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
