/** Counts the threads' responses to each request, and calls back when the last thread has responded. */
export class FanIn {
  readonly #threadsCount: number;
  readonly #counts = new Map<number, number>();
  readonly #onComplete: (requestId: number) => void;

  constructor(threadsCount: number, onComplete: (requestId: number) => void) {
    this.#threadsCount = threadsCount;
    this.#onComplete = onComplete;
  }

  onResponse(requestId: number): void {
    const count = (this.#counts.get(requestId) ?? 0) + 1;
    if (count < this.#threadsCount) {
      this.#counts.set(requestId, count);
      return;
    }
    this.#counts.delete(requestId);
    this.#onComplete(requestId);
  }
}
