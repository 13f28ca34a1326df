import { setFlagsFromString } from 'node:v8';
import { type MessagePort, Worker } from 'node:worker_threads';
import { ThreadChannel } from '../../rpc/thread-channel.js';
import { exitOnFailure } from '../fault.js';
import type { ServiceStart } from '../services/messages.js';
import type { DataThread, DataThreadStart } from './data-thread.js';
import type { ClusterThread } from './messages.js';
import type { ThreadWiring } from './wiring.js';

/**
 * A data thread's young generation is one sixth of V8's default. The allocations of one round of its work loop still fit, and
 * garbage collections take no longer. With the default, 10,000 connections left 2 KiB each of touched but empty heap.
 */
const maxYoungGenerationSizeMb = 8;

/**
 * Starts the data threads early, so that they load their code while this thread opens the data directory. Loading dominates
 * startup time. The threads are unreferenced, so they do not keep the process alive if startup fails.
 */
export function prepareThreads(count: number): readonly Worker[] {
  // Applies to heaps created after this call. V8 treats a thread that allocates little as idle, which is true of ours even
  // under load, and pauses it for 20 ms to free a few MiB. See decision 0013.
  setFlagsFromString('--no-memory-reducer');
  // By default, V8 lets a heap grow to four times what the last full collection kept. If that ran during a large request, the
  // garbage of the next ones would exceed the memory bound in docs/SECURITY.md.
  setFlagsFromString('--heap-growing-percent=50');
  return Array.from({ length: count }, () => {
    const worker = new Worker(new URL('./data-worker.js', import.meta.url), { resourceLimits: { maxYoungGenerationSizeMb } });
    worker.unref();
    return worker;
  });
}

export function startServiceThread(workerData: ServiceStart, heapMiBMax: number): Worker {
  return new Worker(new URL('./service-worker.js', import.meta.url), {
    workerData,
    transferList: [...workerData.gateways, ...workerData.shards],
    resourceLimits: { maxOldGenerationSizeMb: heapMiBMax },
  });
}

/** The cluster thread's handle to a data thread. */
export class DataThreadHost extends ThreadChannel<DataThread> {
  readonly #worker: Worker;
  #isClosing = false;

  constructor(worker: Worker, start: DataThreadStart, clusterThread: ClusterThread) {
    super(worker, { keepsThreadAlive: true });
    this.serve(clusterThread);
    this.#worker = worker;
    worker.on('error', exitOnFailure);
    worker.on('exit', (code) => {
      if (!this.#isClosing) exitOnFailure(new Error(`a data thread exited unexpectedly with code ${code}`));
    });
    worker.postMessage(start, portsOf(start.wiring));
  }

  /** Stops the thread. Returns any errors that occurred while closing, for logging. */
  async close(): Promise<readonly string[]> {
    this.#isClosing = true;
    const problems = await this.call.close();
    await this.#worker.terminate();
    return problems;
  }
}

/** The message ports to transfer along with a thread's wiring. */
export function portsOf({ shard, gateway }: ThreadWiring): readonly MessagePort[] {
  return [...shard.links, ...gateway.links].flatMap(({ port, groups, transactions, host }) => [port, groups, transactions, host]);
}
