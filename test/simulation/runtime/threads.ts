// `node:worker_threads` and Piscina for simulated processes. A thread is only a set of message ports: its events take turns with
// those of the process's other threads, in an order that the seed decides.

import { EventEmitter } from 'node:events';
import { basename } from 'node:path';
import { scheduler } from './scheduler.js';

/** What a thread runs, by the name of its entry point. A module cannot be loaded once for each thread. */
export const threadPrograms = new Map<string, (parentPort: MessagePort, workerData: never) => void>();
/** What a pool's threads run, by the name of their entry point. */
export const poolTasks = new Map<string, (task: never) => unknown>();

/** Copies a message as `structuredClone` does, which cannot pass the simulated ports and takes several times as long. */
function copyOf<T>(value: T): T {
  if (typeof value === 'function') throw new DOMException(`${value} could not be cloned`, 'DataCloneError');
  if (typeof value !== 'object' || value === null || value instanceof MessagePort) return value;
  if (Array.isArray(value)) return value.map(copyOf) as T;
  if (value instanceof Map) return new Map(copyOf([...value])) as T;
  if (value instanceof Set) return new Set(copyOf([...value])) as T;
  if (value instanceof SharedArrayBuffer) return value;
  if (ArrayBuffer.isView(value) && value.buffer instanceof SharedArrayBuffer) return value;
  if (value instanceof Uint8Array) return new Uint8Array(value) as T;
  if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer || value instanceof Error || value instanceof RegExp)
    return structuredClone(value);
  const copy: Record<string, unknown> = {};
  for (const key of Object.keys(value)) copy[key] = copyOf((value as Record<string, unknown>)[key]);
  return copy as T;
}

export class MessagePort extends EventEmitter {
  other: MessagePort | undefined;
  readonly #process = scheduler.running;
  /** Messages wait here until they are due and the port has a listener. */
  readonly #inbox: unknown[] = [];
  #isDeliveryScheduled = false;

  constructor() {
    super();
    super.on('newListener', (event) => event === 'message' && this.#scheduleDelivery());
  }

  postMessage(message: unknown): void {
    if (this.other === undefined) return;
    this.other.#inbox.push(copyOf(message));
    this.other.#scheduleDelivery();
  }

  close(): void {
    for (const port of this.other === undefined ? [] : [this, this.other]) {
      port.other = undefined;
      if (port.listenerCount('close') > 0) this.#process.soon(() => port.emit('close'));
    }
  }

  ref = () => this;
  unref = () => this;

  #scheduleDelivery(): void {
    if (this.#isDeliveryScheduled || this.#inbox.length === 0) return;
    this.#isDeliveryScheduled = true;
    this.#process.soon(() => {
      this.#isDeliveryScheduled = false;
      if (this.listenerCount('message') === 0) return;
      const message = this.#inbox.shift();
      this.#scheduleDelivery();
      this.emit('message', message);
    });
  }
}

export class MessageChannel {
  readonly port1 = new MessagePort();
  readonly port2 = new MessagePort();

  constructor() {
    [this.port1.other, this.port2.other] = [this.port2, this.port1];
  }
}

export class Worker extends MessagePort {
  constructor(entryPoint: URL, { workerData }: { readonly workerData?: unknown } = {}) {
    super();
    const program = threadPrograms.get(basename(entryPoint.pathname));
    if (program === undefined) throw new Error(`the simulator does not run the thread ${basename(entryPoint.pathname)}`);
    this.other = new MessagePort();
    this.other.other = this;
    program(this.other, copyOf(workerData) as never);
  }

  async terminate(): Promise<void> {
    this.close();
  }
}

export class Piscina extends EventEmitter {
  readonly #name: string;

  constructor({ filename }: { readonly filename: string }) {
    super();
    this.#name = basename(filename);
  }

  /** The task takes no time, but its thread waits before and after it. */
  async run(task: never): Promise<unknown> {
    const { running } = scheduler;
    const wait = () => new Promise<void>((resolve) => running.after(50 * running.random.next(), resolve));
    const work = poolTasks.get(this.#name);
    if (work === undefined) throw new Error(`the simulator does not run the pool ${this.#name}`);
    await wait();
    const result = work(task);
    await wait();
    return result;
  }

  async destroy(): Promise<void> {
    // The pool has no threads.
  }
}
