// The bounded queue between the two loops of a task. The "reader" reads from the source system or from the topics, and adds
// batches. The "writer" takes them, and writes them to the topics or to the sink. So reading continues while a write is in
// flight.

const capacity = 1024 * 1024;
/** The bytes that are counted for each batch in addition to its records, so that empty batches also fill the queue. */
const batchOverhead = 256;

/** Passes batches from one reader to one writer, and stops the reader at 1 MiB. It closes when its signal aborts. */
export class BatchQueue<Batch extends { readonly size: number }> {
  #batches: Batch[] = [];
  #size = 0;
  #isClosed: boolean;
  #wakeReader: (() => void) | undefined;
  #wakeWriter: (() => void) | undefined;

  constructor(signal: AbortSignal) {
    this.#isClosed = signal.aborted;
    signal.addEventListener('abort', () => this.close(), { once: true });
  }

  get isEmpty(): boolean {
    return this.#batches.length === 0;
  }

  /** Adds a batch, or discards it if the queue is closed. */
  add(batch: Batch): void {
    if (this.#isClosed) return;
    this.#batches.push(batch);
    this.#size += batch.size + batchOverhead;
    this.#wakeWriter?.();
  }

  async waitForSpace(): Promise<void> {
    if (this.#size < capacity || this.#isClosed) return;
    await new Promise<void>((resolve) => {
      this.#wakeReader = resolve;
    });
  }

  /** Resolves to true when there are batches, and to false if the queue closes or the time passes without any. */
  async waitForBatches(timeoutMs?: number): Promise<boolean> {
    if (!this.isEmpty || this.#isClosed) return !this.isEmpty;
    let timer: NodeJS.Timeout | undefined;
    await new Promise<void>((resolve) => {
      this.#wakeWriter = resolve;
      // After a long pause of the process, timers run before I/O. Input that has already arrived gets its turn first.
      if (timeoutMs !== undefined) timer = setTimeout(() => setImmediate(resolve), timeoutMs);
    });
    clearTimeout(timer);
    return !this.isEmpty;
  }

  takeAll(): readonly Batch[] {
    this.#size = 0;
    this.#wakeReader?.();
    return this.#batches.splice(0);
  }

  close(): void {
    this.#isClosed = true;
    this.#wakeReader?.();
    this.#wakeWriter?.();
  }
}
