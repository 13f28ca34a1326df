// A queue of asynchronous tasks that serves its senders round-robin. Password hashing, token checks and other costly work that
// clients can cause go through one. The sender is called `network` here, but it can be any key. Say A has 100 tasks waiting when
// B adds one. B's task starts after the next of A's, and not after all 100.

interface Waiting {
  start(): void;
  drop(): void;
}

/**
 * Limits the work that logins or visitors put on a shared thread. Client networks, or visitors, take turns, so a
 * flood from one of them delays another's task by one task. When the queue is full, the network with the most waiting tasks
 * loses its newest.
 */
export class FairQueue {
  readonly #runningMax: number;
  readonly #waitingMax: number;
  /** The networks with waiting tasks, in the order of their turns. No list is empty. */
  readonly #byNetwork = new Map<string, Waiting[]>();
  #runningCount = 0;
  #waitingCount = 0;

  constructor(runningMax: number, waitingMax: number) {
    this.#runningMax = runningMax;
    this.#waitingMax = waitingMax;
  }

  /** Resolves with `undefined` if the task was dropped without running. */
  run<T>(network: string, task: () => Promise<T>): Promise<T | undefined> {
    return new Promise((resolve, reject) => {
      const start = () =>
        void task()
          .then(resolve, reject)
          .finally(() => this.#onFinished());
      const waiting = this.#byNetwork.getOrInsert(network, []);
      waiting.push({ start, drop: () => resolve(undefined) });
      this.#waitingCount += 1;
      this.#startNext();
      if (this.#waitingCount > this.#waitingMax) this.#dropOne(network, waiting);
    });
  }

  #onFinished(): void {
    this.#runningCount -= 1;
    this.#startNext();
  }

  #startNext(): void {
    const [next] = this.#byNetwork;
    if (next === undefined || this.#runningCount >= this.#runningMax) return;
    const [network, waiting] = next;
    const first = waiting.shift();
    this.#byNetwork.delete(network);
    if (waiting.length > 0) this.#byNetwork.set(network, waiting);
    this.#waitingCount -= 1;
    this.#runningCount += 1;
    first?.start();
  }

  #dropOne(newestNetwork: string, newest: Waiting[]): void {
    let network = newestNetwork;
    let longest = newest;
    for (const [other, waiting] of this.#byNetwork)
      if (waiting.length > longest.length) {
        network = other;
        longest = waiting;
      }
    longest.pop()?.drop();
    if (longest.length === 0) this.#byNetwork.delete(network);
    this.#waitingCount -= 1;
  }
}
