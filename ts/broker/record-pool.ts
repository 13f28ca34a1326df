// Keeps expensive record decoding off the data threads. The REST API and searches must decompress and parse batches, which would
// delay every other client of that thread. So only small reads are decoded in place. The others go through the cluster thread to
// one worker thread (record-worker.ts), and are rejected as `overloaded` if too many are waiting.

import { failed, messageOf, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Offset } from '@millrace/protocol/offset';
import type { Piscina } from 'piscina';
import type { RecordViews, ScanTask } from '../gateway/http/ports.js';
import { type Decompress, decodeIfSmall, smallSizeMax } from '../gateway/http/record-views.js';
import { decompressRecordsInto } from '../native/codec.js';

const waitingMax = 64;
const tooManyReads: Failure = { error: 'overloaded', message: 'too many reads are waiting to be decoded; retry later' };

export interface DecodeTask {
  readonly batches: Uint8Array<ArrayBuffer>;
  readonly from: Offset;
  readonly limits: Parameters<RecordViews['decode']>[2];
}

/** Rejects decode requests while too many batches, or too many bytes of them, are waiting. */
export class DecodeQueue implements RecordViews {
  readonly #sizeMax: number;
  readonly #views: RecordViews;
  #tasksCount = 0;
  /** Total size of the batches that are queued or being decoded. */
  #size = 0;

  /** `sizeMax` limits the queued bytes. A single task is admitted whatever its size, because a batch cannot be read in part. */
  constructor(sizeMax: number, views: RecordViews) {
    this.#sizeMax = sizeMax;
    this.#views = views;
  }

  decode: RecordViews['decode'] = (batches, from, limits) =>
    this.#admit(batches.length, () => this.#views.decode(batches, from, limits));
  scan: RecordViews['scan'] = (task) => this.#admit(task.batches.length, () => this.#views.scan(task));

  async #admit<T>(size: number, run: () => Promise<Result<T, Failure>>): Promise<Result<T, Failure>> {
    const isTooMuch = this.#tasksCount > 0 && this.#size + size > this.#sizeMax;
    if (isTooMuch || this.#tasksCount > waitingMax) return failed(tooManyReads);
    this.#tasksCount += 1;
    this.#size += size;
    try {
      return await run();
    } finally {
      this.#tasksCount -= 1;
      this.#size -= size;
    }
  }
}

/** Decodes small reads on the calling thread, so that REST scales with the data threads. The others go to `pool`. */
export function decodingSmallReads(pool: RecordViews): RecordViews {
  const decompressed = new Uint8Array(smallSizeMax);
  const decompress: Decompress = (batch) => decompressRecordsInto(batch, decompressed);
  return { scan: pool.scan, decode: async (...task) => decodeIfSmall(...task, decompress) ?? pool.decode(...task) };
}

/**
 * Decodes large reads for the REST API, and records for searches on a worker thread, which starts on demand and stops when idle. The node
 * survives if the thread fails to start or dies, because the thread holds no state beyond its current tasks.
 *
 * A node has one pool, on the cluster thread, and it decodes one request at a time. That makes the memory budget node-wide:
 * the queued batches, one decompressed batch and one response (ts/gateway/http/record-views.ts has their limits).
 */
export class RecordPool implements RecordViews {
  readonly decode: RecordViews['decode'];
  readonly scan: RecordViews['scan'];
  readonly #load: () => Promise<Piscina>;
  #pool: Promise<Piscina> | undefined;
  /** The error that ended the thread before it took a task. Piscina does not pass it to the waiting tasks. */
  #problem: unknown;

  /** `sizeMax` limits the queued bytes. */
  constructor(sizeMax: number, load: () => Promise<Piscina> = loadPool) {
    const queue = new DecodeQueue(sizeMax, {
      decode: (batches, from, limits) => this.#perform({ batches, from, limits }),
      scan: (task) => this.#perform(task, 'scan'),
    });
    this.decode = queue.decode;
    this.scan = queue.scan;
    this.#load = load;
  }

  /** `name` is that of the worker's function. The pool's default is `decode`. */
  async #perform<T>(task: DecodeTask | ScanTask, name?: 'scan'): Promise<Result<T, Failure>> {
    try {
      this.#pool ??= this.#open();
      return (await this.#run(await this.#pool, task, name)) as Result<T, Failure>;
    } catch (error) {
      void this.close();
      return failed<Failure>({
        error: 'overloaded',
        message: `records cannot be decoded at the moment: ${messageOf(this.#problem ?? error)}`,
      });
    }
  }

  async #open(): Promise<Piscina> {
    this.#problem = undefined;
    const pool = await this.#load();
    // An unhandled 'error' event would crash the node.
    pool.on('error', (error) => {
      this.#problem = error;
      void pool.destroy();
    });
    return pool;
  }

  #run(pool: Piscina, task: DecodeTask | ScanTask, name: string | undefined): Promise<unknown> {
    try {
      // Piscina takes a list, but derives its type from the last overload of `postMessage`, which takes an object.
      return pool.run(task, { transferList: [task.batches.buffer] as never, ...(name && { name }) });
    } catch (error) {
      // The thread could not even be created. The pool still holds the task, whose promise has no handler, so drop the pool
      // instead of letting `close` reject that promise.
      this.#pool = undefined;
      throw error;
    }
  }

  /** Rejects all pending tasks. A later request creates a new pool. */
  async close(): Promise<void> {
    const closing = this.#pool;
    this.#pool = undefined;
    await closing?.then(
      (pool) => pool.destroy(),
      () => undefined,
    );
  }
}

/** Loads Piscina on first use, to keep it out of node startup. */
async function loadPool(): Promise<Piscina> {
  const { Piscina } = await import('piscina');
  return new Piscina({
    filename: new URL('./record-worker.js', import.meta.url).href,
    name: 'decode',
    minThreads: 0,
    maxThreads: 1,
    maxQueue: waitingMax,
    idleTimeout: 10_000,
  });
}
