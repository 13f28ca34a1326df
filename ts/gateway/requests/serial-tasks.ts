/** Starts some work and calls `next` when it has ended. */
type Task = (next: () => void) => void;

/** Runs the tasks of each key one after another, in the order in which they were added. */
export class SerialTasks {
  readonly #countMax: number;
  /** The first task of each queue is running. */
  readonly #queues = new Map<string, Task[]>();

  /** `countMax` limits the tasks of one key. */
  constructor(countMax: number) {
    this.#countMax = countMax;
  }

  /** Returns false if the key has too many tasks. */
  add(key: string, task: Task): boolean {
    const queue = this.#queues.get(key) ?? [];
    if (queue.length >= this.#countMax) return false;
    this.#queues.set(key, queue);
    if (queue.push(task) === 1) this.#runFirst(key, queue);
    return true;
  }

  #runFirst(key: string, queue: Task[]): void {
    queue[0]?.(() => {
      queue.shift();
      if (queue.length > 0) this.#runFirst(key, queue);
      else this.#queues.delete(key);
    });
  }
}
