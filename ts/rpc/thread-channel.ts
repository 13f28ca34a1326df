// Calls between two threads of a node, over a message port (docs/internals/calls.md).
//
// One end serves an object, and the other gets a typed proxy for it. For example, `await channel.call.close()` posts the name
// `close` and a request ID. The other end runs its object's `close()`, and posts the result with that ID. The object's
// interface is therefore the only declaration that a call needs.
//
// Calls start in the order in which they were made, but may finish in any order. Arguments and results are copied with
// `structuredClone`. An exception in a served method is not passed to the caller: it ends the serving thread.

import { MessagePort, type Transferable, type Worker } from 'node:worker_threads';
import { assert } from '@millrace/common/assert';
import { callMethod, methodProxy } from '../model/method-proxy.js';
import { PendingRequests } from './pending-requests.js';

/** The methods of `Api`, each of which returns a promise of its result. */
export type AsyncMethods<Api> = {
  readonly [Method in keyof Api]: Api[Method] extends (...args: infer Args) => infer Value
    ? (...args: Args) => Promise<Awaited<Value>>
    : never;
};

/** The methods of `Api` that return nothing. */
export type VoidMethods<Api> = {
  readonly [Method in keyof Api as Api[Method] extends (...args: never) => infer Value
    ? undefined extends Value
      ? Method
      : never
    : never]: Api[Method];
};

/** The buffers of a result that move to the caller's thread without a copy. The serving thread can no longer use them. */
type TransferList = (result: never, args: never) => readonly Transferable[];

type Callback = (result: unknown) => void;

interface CallMessage {
  /** Absent if the caller wants no response. */
  readonly id: number | undefined;
  readonly method: string;
  readonly args: readonly unknown[];
  /** Whether the method passes its result to a callback, which is its last parameter, instead of returning it. */
  readonly hasCallback: boolean;
}

interface ResultMessage {
  readonly id: number;
  readonly result: unknown;
}

export interface ThreadChannelOptions {
  /** Whether the open port keeps this thread's event loop running. By default it does not. */
  readonly keepsThreadAlive?: boolean;
  /** The result of every call that the other end cannot answer because the port has closed. Without it, such calls never end. */
  readonly closedResult?: unknown;
  /** The buffers in a call's arguments that move to the serving thread without a copy. The caller can no longer use them. */
  readonly movedBuffers?: (method: string, args: readonly unknown[]) => readonly ArrayBuffer[];
}

/**
 * One end of a message port. `Other` is the interface that the other end serves. The callers must bound their calls in flight.
 * An argument that is a message port is transferred.
 */
export class ThreadChannel<Other = unknown> {
  /** Calls a method, and resolves to what it returns or resolves to. Rejects if the arguments cannot be copied. */
  readonly call = methodProxy<AsyncMethods<Other>>(
    (method, args) => new Promise((resolve) => this.#post(method, args, resolve, false)),
  );

  /** Calls a method that returns nothing. There is a response only if the last argument is a callback, which runs once. */
  readonly send = methodProxy<VoidMethods<Other>>((method, args) => {
    const done = typeof args.at(-1) === 'function' ? (args.pop() as Callback) : undefined;
    this.#post(method, args, done, done !== undefined);
  });

  readonly #port: MessagePort | Worker;
  readonly #closedResult: unknown;
  readonly #movedBuffers: NonNullable<ThreadChannelOptions['movedBuffers']>;
  readonly #pending = new PendingRequests<Callback>();
  #served: object = {};
  #transferList: TransferList | undefined;
  #isClosed = false;

  constructor(
    port: MessagePort | Worker,
    { keepsThreadAlive = false, closedResult, movedBuffers = () => [] }: ThreadChannelOptions = {},
  ) {
    this.#port = port;
    this.#closedResult = closedResult;
    this.#movedBuffers = movedBuffers;
    port.on('message', (message: CallMessage | ResultMessage) =>
      'method' in message ? this.#onCall(message) : this.#onResult(message),
    );
    if (closedResult !== undefined) port.on('close', () => this.#onClose());
    if (keepsThreadAlive) port.ref();
    else port.unref();
  }

  /** Lets the other end call the methods of `served`. Call this in the iteration of the event loop that created the channel. */
  serve(served: object, transferList?: TransferList): this {
    this.#served = served;
    this.#transferList = transferList;
    return this;
  }

  #post(method: string, args: readonly unknown[], done: Callback | undefined, hasCallback: boolean): void {
    if (this.#isClosed) {
      queueMicrotask(() => done?.(this.#closedResult));
      return;
    }
    const id = done && this.#pending.add(done);
    const moved = [...args.filter((arg) => arg instanceof MessagePort), ...this.#movedBuffers(method, args)];
    try {
      this.#port.postMessage({ id, method, args, hasCallback } satisfies CallMessage, moved);
    } catch (error) {
      if (id !== undefined) this.#pending.take(id);
      throw error;
    }
  }

  #onCall({ id, method, args, hasCallback }: CallMessage): void {
    const respond = (result: unknown) => {
      if (id !== undefined)
        this.#port.postMessage({ id, result } satisfies ResultMessage, [
          ...(this.#transferList?.(result as never, args as never) ?? []),
        ]);
    };
    const returned = callMethod(this.#served, method, hasCallback ? [...args, respond] : args);
    if (returned instanceof Promise) void returned.then(respond);
    else if (!hasCallback) respond(returned);
  }

  #onResult({ id, result }: ResultMessage): void {
    const done = this.#pending.take(id);
    assert(done !== undefined, 'a call to another thread received more than one response');
    done(result);
  }

  #onClose(): void {
    this.#isClosed = true;
    for (const done of this.#pending.takeAll()) done(this.#closedResult);
  }
}
