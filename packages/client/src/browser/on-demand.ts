// Loads the extras on first use. Methods such as `client.queue` return at once, so until the code has arrived they check their options and
// return a stand-in. Its asynchronous methods wait for the real object, and the others answer as a member that has not joined yet.
// Once the real object exists, the stand-in forwards everything to it.

import { deferred, unlessAborted } from '@millrace/common/async';
import type { Clock } from '@millrace/common/clock';
import { basicTable } from '@millrace/protocol/proto/generated/basic-table';
import type { Admin } from '../admin/methods.js';
import { invokeCallback, warn } from '../core/callbacks.js';
import type { Runtime } from '../core/client.js';
import { consumerSettings } from '../core/consumer/options.js';
import { ConnectionError, closedError, type MillraceError, reasonOf } from '../core/errors.js';
import type { Extras } from '../core/extras.js';
import { checkPause, notAssigned, splitGroupOptions } from '../core/group/options.js';
import { queueSettings } from '../core/queue/options.js';
import { serveSettings } from '../core/request/serve-options.js';
import { rejectSend, splitOptions } from '../core/transaction/options.js';
import { schemaCodec } from './schema-codec.js';

type Parts = Pick<Runtime, 'extras' | 'messages'>;
type Load = () => Promise<Extras>;

const loadTimeoutMs = 30_000;

/** Returns the parts of a runtime that call `importParts` when they first need it, and again after it has failed. */
export function onDemand(importParts: () => Promise<Parts>, clock: Clock): Parts {
  const importInTime = () =>
    new Promise<Parts>((resolve, reject) => {
      const cancel = clock.after(loadTimeoutMs, () => reject(`timed out after ${loadTimeoutMs} ms`));
      importParts().then(resolve, reject).finally(cancel);
    });
  let loading: Promise<Extras> | undefined;
  const load: Load = () =>
    (loading ??= importInTime().then(
      ({ extras, messages }) => {
        // Every client of the page shares these two objects.
        Object.assign(parts.messages, messages);
        return Object.assign(parts.extras, extras);
      },
      (error: unknown) => {
        loading = undefined;
        const message = `a part of the SDK could not be loaded: ${reasonOf(error)}`;
        throw new ConnectionError('load-failed', message, true, 'retry, and reload the page if that fails too');
      },
    ));
  const parts = { extras: standIns(load), messages: schemaCodec(basicTable) };
  return parts;
}

function standIns(load: Load): Extras {
  return {
    admin(...args) {
      const pending = new Pending(load, 'the client', (extras) => extras.admin(...args));
      // All its methods are asynchronous. Promises, JSON and frameworks probe objects for names that must stay undefined.
      const isMethod = (name: string) => /^(?!then$|toJSON$)[a-z]/.test(name) && !(name in {});
      const get = (target: Admin, name: keyof Admin) => (isMethod(String(name)) ? pending.methods(name)[name] : target[name]);
      return pending.standIn(new Proxy({} as Admin, { get }));
    },

    caller(...args) {
      const pending = new Pending(load, 'the client', (extras) => extras.caller(...args));
      const { request } = pending.methods('request');
      return pending.standIn({
        request: (record, options) => unlessAborted(request(record, options), options.signal),
        close: pending.close,
      });
    },

    groupConsumer({ ...options }, ports, onClosed) {
      const [settings, reading] = splitGroupOptions(options);
      consumerSettings(reading);
      const pending = new Pending(load, 'the consumer', (extras) => extras.groupConsumer(options, ports, onClosed), onClosed);
      const setPaused = (method: 'pause' | 'resume') => (topic: string, partitions?: readonly number[]) => {
        checkPause(method, settings, topic, partitions);
        pending.whenCreated((consumer) => consumer[method](topic, partitions));
      };
      void pending.start(options);
      return pending.standIn({
        ...pending.methods('commit', 'committed', 'lag', 'seekToCommitted'),
        ...pending.methodsUntilClosed('ready', 'run'),
        [Symbol.asyncIterator]: () => pending.iterator((consumer) => consumer[Symbol.asyncIterator]()),
        batches: () => pending.iterator((consumer) => consumer.batches()),
        rawBatches: () => pending.iterator((consumer) => consumer.rawBatches()),
        memberId: undefined,
        assignment: () => [],
        position: () => undefined,
        positions: () => new Map(),
        pendingOffsets: () => ({ groupId: settings.group, offsets: [] }),
        signal: () => AbortSignal.abort(),
        seek: (topic, partition) => {
          throw notAssigned(topic, partition);
        },
        pause: setPaused('pause'),
        resume: setPaused('resume'),
        close: pending.close,
      });
    },

    queue(context, given, onClosed) {
      queueSettings(given);
      const options = { ...given };
      const pending = new Pending(load, 'the queue', (extras) => extras.queue(context, options, onClosed), onClosed);
      void pending.start(options);
      return pending.standIn({
        ...pending.methods('ready'),
        ...pending.methodsUntilClosed('run'),
        [Symbol.asyncIterator]: () => pending.iterator((queue) => queue[Symbol.asyncIterator]()),
        close: pending.close,
      });
    },

    server(given, handler, ports, onClosed) {
      serveSettings(given, handler);
      const options = { ...given };
      const pending = new Pending(load, 'the server', (extras) => extras.server(options, handler, ports, onClosed), onClosed);
      // A server that cannot start has stopped for good, so it does not load again.
      const started = pending.start(options);
      const closed = started.then((server) => server?.closed);
      closed.catch(pending.close);
      return pending.standIn({ topic: options.topic, closed, ready: async () => (await started)?.ready(), close: pending.close });
    },

    transactionalProducer(context, { ...options }, onClosed) {
      splitOptions(options);
      const create = (extras: Extras) => extras.transactionalProducer(context, options, onClosed);
      const pending = new Pending(load, 'the producer', create, onClosed);
      return pending.standIn({
        ...pending.methods('initTransactions', 'resumeToken', 'transaction'),
        send: rejectSend,
        close: pending.close,
        destroy: pending.close,
      });
    },

    fetchOnce: async (context, timeoutMs, options) =>
      (await unlessAborted(load(), options?.signal)).fetchOnce(context, timeoutMs, options),

    getRecord: async (context, timeoutMs, key, options) =>
      (await unlessAborted(load(), options?.signal)).getRecord(context, timeoutMs, key, options),

    async *readPartition(...args) {
      yield* (await load()).readPartition(...args);
    },
  };
}

const invoke = (target: object, name: PropertyKey, args: unknown[]) => Reflect.apply(Reflect.get(target, name), target, args);

/** An object that is created once the extras have loaded, unless it is closed first. */
class Pending<T extends object> {
  readonly #load: Load;
  readonly #description: string;
  readonly #create: (extras: Extras) => T;
  readonly #earlyCalls: ((real: T) => void)[] = [];
  readonly #closed = deferred<undefined>();
  #isClosed = false;
  #real: T | undefined;

  constructor(load: Load, description: string, create: (extras: Extras) => T, onClosed?: () => void) {
    this.#load = load;
    this.#description = description;
    this.#create = create;
    void this.#closed.promise.then(onClosed);
  }

  readonly close = async (): Promise<void> => {
    this.#isClosed = true;
    this.#closed.resolve(undefined);
  };

  /** Loads now, for an object that works without being called. Nothing may be waiting for it, so a failure is also reported. */
  start({ signal, onError = warn }: { signal?: AbortSignal; onError?: (error: MillraceError) => void }): Promise<T | undefined> {
    const created = this.#created();
    unlessAborted(created, signal).catch((error) => (signal?.aborted ? this.close() : invokeCallback(onError, error)));
    return created;
  }

  whenCreated(call: (real: T) => void): void {
    this.#earlyCalls.push(call);
  }

  /** Returns methods that call the real object once its code has loaded. They reject if `close` is called before that. */
  methods<Name extends keyof T>(...names: Name[]): Pick<T, Name> {
    return this.#methods(names, () => Promise.reject(closedError(this.#description)));
  }

  /** Like `methods`, but they resolve with undefined if `close` is called before the code has loaded. */
  methodsUntilClosed<Name extends keyof T>(...names: Name[]): Pick<T, Name> {
    return this.#methods(names, () => undefined);
  }

  /** A generator would not do, because the real iterators continue after an error or a `break`. */
  iterator<Item>(open: (real: T) => AsyncIterator<Item>): AsyncIterableIterator<Item> {
    const done = { done: true, value: undefined } as const;
    let items: AsyncIterator<Item> | undefined;
    const iterator: AsyncIterableIterator<Item> = {
      next: async () => {
        const real = this.#real ?? (await this.#created());
        items ??= real && open(real);
        return items?.next() ?? done;
      },
      return: async () => items?.return?.() ?? done,
      [Symbol.asyncIterator]: () => iterator,
    };
    return iterator;
  }

  /** Returns an object that acts as `early` until the real one exists. The compiler checks that `early` has every member. */
  standIn(early: Pick<T, keyof T>): T {
    const current = () => this.#real ?? early;
    return new Proxy(early as T, {
      get: (_, name) => {
        const value = Reflect.get(current(), name);
        return typeof value === 'function' && name !== 'constructor'
          ? (...args: unknown[]) => invoke(current(), name, args)
          : value;
      },
      getPrototypeOf: () => Object.getPrototypeOf(current()),
    });
  }

  #methods<Name extends keyof T>(names: Name[], ifClosed: () => unknown): Pick<T, Name> {
    const call = async (name: Name, args: unknown[]) => {
      const real = await this.#created();
      return real ? invoke(real, name, args) : ifClosed();
    };
    return Object.fromEntries(names.map((name) => [name, (...args: unknown[]) => call(name, args)])) as Pick<T, Name>;
  }

  /** Resolves with undefined as soon as the stand-in is closed. */
  async #created(): Promise<T | undefined> {
    const extras = await Promise.race([this.#closed.promise, this.#load()]);
    if (extras === undefined || this.#isClosed) return undefined;
    this.#real ??= this.#create(extras);
    for (const call of this.#earlyCalls.splice(0)) call(this.#real);
    return this.#real;
  }
}
