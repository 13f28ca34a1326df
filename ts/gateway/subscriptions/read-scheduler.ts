// Decides which lagging WebSocket subscriber reads from the log next. A subscriber whose batches are no longer in memory needs a
// *catch-up read*, and a thread runs only `readsMax` of those at a time. A *reader* is one partition of one subscription, and a
// `Flow` is its connection. Each read first needs a *grant*: bytes of the memory budget for unsent data (backpressure.ts).

import type { CatchUpReader, Flow, SendBudget } from './backpressure.js';
import { type Steps, waitFor } from './steps.js';

/**
 * Schedules catch-up reads round-robin. Connections take turns, each with at most one read in flight, and a connection's
 * readers take turns within it. A reader that is far behind therefore delays the others by at most one read per round.
 *
 * A reader leaves the queue only with a grant of at least one byte, or because it no longer needs a read. If it were sent away
 * with nothing, it would ask again at once, and the thread would spin. While its socket is blocked or its quota is used up, it
 * keeps its place, and the connection waits for `resume`.
 */
export class ReadScheduler {
  readonly #sendBudget: SendBudget;
  readonly #readsMax: number;
  #queue: Flow[] = [];
  #head = 0;
  #reads = 0;
  #isWaiting = false;
  #isRunning = false;

  constructor(sendBudget: SendBudget, readsMax: number) {
    this.#sendBudget = sendBudget;
    this.#readsMax = readsMax;
  }

  get reads(): number {
    return this.#reads;
  }

  /** Queues a read. A reader that is already in the queue keeps its position and is not added again. */
  request(flow: Flow, reader: CatchUpReader): void {
    flow.waitingReaders ??= new Set();
    flow.waitingReaders.add(reader);
    this.resume(flow);
  }

  /**
   * Runs `read` when the connection is next and its quotas allow that, with a grant of up to `sizeMax` bytes. If the connection
   * closes first, or the read is no longer wanted, this generator is never resumed.
   */
  *whenScheduled<T>(flow: Flow, sizeMax: number, needsRead: () => boolean, read: (granted: number) => Steps<T>): Steps<T> {
    const sizeWanted = () => (flow.quota?.mayPush(true) === false ? 0 : sizeMax);
    const granted = yield* waitFor<number>((done) => this.request(flow, { needsRead, sizeWanted, sizeMin: 0, read: done }));
    try {
      return yield* read(granted);
    } finally {
      this.#sendBudget.endRead(flow);
      this.#sendBudget.refresh(flow);
      this.readEnded(flow);
    }
  }

  /** Continues a connection's queued reads. Call it when its socket has drained or its throttling has ended. */
  resume(flow: Flow): void {
    this.#enqueue(flow);
    this.#run();
  }

  /** Called when a read has completed and its data has been sent or dropped. */
  readEnded(flow: Flow): void {
    this.#reads -= 1;
    flow.isReading = false;
    this.resume(flow);
  }

  #enqueue(flow: Flow): void {
    if (flow.isQueued || flow.isReading || flow.waitingReaders === undefined) return;
    flow.isQueued = true;
    this.#queue.push(flow);
  }

  // A rejected read completes synchronously and re-enters this method. `#isRunning` makes the outer loop continue instead of
  // recursing.
  #run(): void {
    if (this.#isRunning || this.#isWaiting) return;
    this.#isRunning = true;
    while (this.#reads < this.#readsMax && this.#head < this.#queue.length && this.#startRead(this.#queue[this.#head] as Flow));
    this.#isRunning = false;
    if (this.#head < 256 && this.#head < this.#queue.length) return;
    this.#queue = this.#queue.slice(this.#head);
    this.#head = 0;
  }

  /** Returns false if the send budget is exhausted. The connection then waits at the head of the queue. */
  #startRead(flow: Flow): boolean {
    const [reader] = flow.waitingReaders ?? [];
    if (reader === undefined || flow.isClosed || !reader.needsRead()) {
      dequeue(flow, reader);
      this.#skip(flow);
      return true;
    }
    const wanted = reader.sizeWanted();
    const size = wanted > 0 ? this.#sendBudget.grantUpTo(flow, wanted, reader.sizeMin) : 0;
    if (wanted > 0 && size === 0 && !flow.isBlocked) {
      this.#isWaiting = true;
      this.#sendBudget.whenCapacity(() => {
        this.#isWaiting = false;
        this.#run();
      });
      return false;
    }
    this.#head += 1;
    flow.isQueued = false;
    if (size === 0) {
      // The readers keep their places. If they queued anew, the same one would always come first on a slow link. Those that no
      // longer need a read are removed wherever they are in the queue. A client that is far over its quota can be throttled for
      // days, and they would pile up meanwhile.
      for (const waiting of flow.waitingReaders ?? []) if (!waiting.needsRead()) dequeue(flow, waiting);
      return true;
    }
    dequeue(flow, reader);
    this.#reads += 1;
    flow.isReading = true;
    reader.read(size);
    this.#enqueue(flow);
    return true;
  }

  #skip(flow: Flow): void {
    this.#head += 1;
    flow.isQueued = false;
    if (flow.isClosed) flow.waitingReaders = undefined;
    this.#enqueue(flow);
  }
}

function dequeue(flow: Flow, reader: CatchUpReader | undefined): void {
  if (reader !== undefined) flow.waitingReaders?.delete(reader);
  if (flow.waitingReaders?.size === 0) flow.waitingReaders = undefined;
}
