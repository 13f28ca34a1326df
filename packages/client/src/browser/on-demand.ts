// Loads the extras on first use. Methods such as `client.queue` return at once, so until the code has arrived they check their
// options and return a stand-in. Its asynchronous methods wait for the real object, and the others answer as a member that has
// not joined yet. Once the real object exists, the stand-in forwards everything to it.
//
// The compact build leaves the checks to the real object, so it reports an invalid option as it does a failed load.

import { deferred, unlessAborted } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import { isCompact } from '@millrace/common/compact';
import { basicTable } from '@millrace/protocol/proto/generated/basic-table';
import type { Admin } from '../admin/methods.js';
import { invokeCallback, warn } from '../core/callbacks.js';
import type { MessageCodec } from '../core/connection/transport.js';
import { encodeFilter } from '../core/consumer/filter.js';
import { consumerSettings, selectionsOf } from '../core/consumer/options.js';
import { emptyToken } from '../core/consumer/positions.js';
import { checkRangeOptions } from '../core/consumer/read-options.js';
import {
  ConnectionError,
  closedError,
  invalidArgument,
  type MillraceError,
  notAssigned,
  reasonOf,
  rejectSend,
} from '../core/errors.js';
import type { Extras } from '../core/extras.js';
import { splitGroupOptions } from '../core/group/options.js';
import { queueSettings } from '../core/queue/options.js';
import { serveSettings } from '../core/request/serve-options.js';
import { splitOptions } from '../core/transaction/options.js';
import { schemaCodec } from './schema-codec.js';

const loadTimeoutMs = 30_000;

/**
 * Returns a function that imports a module, whose extras then replace their stand-ins. After a failure, the next call tries
 * again.
 */
function loaderOf(importModule: () => Promise<{ extras: Partial<Extras>; messages?: MessageCodec }>): () => Promise<void> {
  let loading: Promise<void> | undefined;
  return () =>
    (loading ??= new Promise<void>((resolve, reject) => {
      const cancel = systemClock.after(loadTimeoutMs, () => reject(`timed out after ${loadTimeoutMs} ms`));
      importModule()
        .then((module) => {
          Object.assign(messages, module.messages);
          Object.assign(extras, module.extras);
          resolve();
        }, reject)
        .finally(cancel);
    }).catch((error: unknown) => {
      loading = undefined;
      const message = `a part of the SDK could not be loaded: ${reasonOf(error)}`;
      throw new ConnectionError('load-failed', message, true, 'retry, and reload the page if that fails too');
    }));
}

const loadAll = loaderOf(() => import('./complete.js'));
const loadConsumer = loaderOf(() => import('./plain-consumer.js'));
const messages = schemaCodec(basicTable);

/** Placeholders for the functions that load on demand. Loading replaces them, and waiting calls then run the real ones. */
const extras: Extras = {
  admin(...args) {
    const pending = new Pending('the client', () => extras.admin(...args));
    // All its methods are asynchronous. Promises, JSON and frameworks probe objects for names that must stay undefined.
    const isMethod = (name: string) => /^(?!then$|toJSON$)[a-z]/.test(name) && !(name in {});
    const get = (target: Admin, name: keyof Admin) => (isMethod(String(name)) ? pending.methods(name)[name] : target[name]);
    return pending.standIn(new Proxy({} as Admin, { get }));
  },

  caller(...args) {
    const pending = new Pending('the client', () => extras.caller(...args));
    return pending.standIn({
      request: (record, options) => unlessAborted(pending.methods('request').request(record, options), options.signal),
      close: pending.close,
    });
  },

  consumer(context, given, owner) {
    if (!isCompact) {
      consumerSettings(given);
      selectionsOf(given.topics, given, encodeFilter('consumer', given.filter));
    }
    const options = { ...given };
    const pending = new Pending('the consumer', () => extras.consumer(context, options, owner), owner.onClosed, loadConsumer);
    void pending.start(options);
    return pending.standIn<'addPartition' | 'removePartition'>({
      ...consumerMembers(pending),
      ...pending.queuedMethods('assign', 'setFilter', 'seek', 'requestProgress'),
      resumeToken() {
        if (pending.hasQueuedCalls || options.topics.some((topic) => typeof topic !== 'string'))
          throw invalidArgument('resumeToken: await ready() first');
        return options.resumeToken ?? emptyToken;
      },
    });
  },

  groupConsumer({ ...options }, context, onClosed) {
    if (!isCompact) consumerSettings(splitGroupOptions(options)[1]);
    const pending = new Pending('the consumer', () => extras.groupConsumer(options, context, onClosed), onClosed);
    void pending.start(options);
    return pending.standIn({
      ...consumerMembers(pending),
      ...pending.methods('commit', 'committed', 'lag', 'seekToCommitted'),
      memberId: undefined,
      assignment: () => [],
      pendingOffsets: () => ({ groupId: options.group, offsets: [] }),
      signal: () => AbortSignal.abort(),
      seek: (topic, partition) => {
        throw notAssigned(topic, partition);
      },
    });
  },

  queue(context, given, onClosed) {
    if (!isCompact) queueSettings(given);
    const options = { ...given };
    const pending = new Pending('the queue', () => extras.queue(context, options, onClosed), onClosed);
    void pending.start(options);
    return pending.standIn({
      ...pending.methods('ready'),
      ...pending.methodsUntilClosed('run'),
      ...pending.iterators(Symbol.asyncIterator),
      close: pending.close,
    });
  },

  server(given, handler, context, onClosed) {
    if (!isCompact) serveSettings(given, handler);
    const options = { ...given };
    const pending = new Pending('the server', () => extras.server(options, handler, context, onClosed), onClosed);
    // A server that cannot start has stopped for good, so it does not load again.
    const started = pending.start(options);
    const closed = started.then((server) => server?.closed);
    closed.catch(pending.close);
    return pending.standIn({ topic: options.topic, closed, ready: async () => (await started)?.ready(), close: pending.close });
  },

  transactionalProducer(context, { ...options }, onClosed) {
    if (!isCompact) splitOptions(options);
    const pending = new Pending('the producer', () => extras.transactionalProducer(context, options, onClosed), onClosed);
    return pending.standIn({
      ...pending.methods('initTransactions', 'resumeToken', 'transaction'),
      send: rejectSend,
      close: pending.close,
      destroy: pending.close,
    });
  },

  fetchOnce: (...args) => unlessAborted(loadAll(), args[1]?.signal).then(() => extras.fetchOnce(...args)),
  getRecord: (...args) => unlessAborted(loadAll(), args[2]?.signal).then(() => extras.getRecord(...args)),

  readPartition(...args) {
    if (!isCompact) checkRangeOptions(args[1]);
    return (async function* () {
      await loadAll();
      yield* extras.readPartition(...args);
    })();
  },
};

/** The parts of a runtime. Every client of the page shares them. */
export const onDemand: { readonly extras: Extras; readonly messages: MessageCodec } = { extras, messages };

type ConsumerMember = 'ready' | 'run' | 'batches' | 'rawBatches' | 'pause' | 'resume' | typeof Symbol.asyncIterator;

/** What the stand-ins of consumers with and without a group have in common. */
function consumerMembers<T extends Record<ConsumerMember, unknown>>(pending: Pending<T>) {
  return {
    ...pending.methodsUntilClosed('ready', 'run'),
    ...pending.iterators(Symbol.asyncIterator),
    ...pending.iterators('batches', 'rawBatches'),
    ...pending.queuedMethods('pause', 'resume'),
    position: () => undefined,
    positions: () => new Map(),
    close: pending.close,
  };
}

// biome-ignore lint/suspicious/noExplicitAny: `standIn` and `membersOf` restore the types.
type Untyped = any;

/** Returns methods that pass `handle` a function, which repeats their call on another object. */
function membersOf<T, Name extends keyof T>(names: Name[], handle: (call: (real: T) => Untyped) => unknown): Pick<T, Name> {
  const member = (name: Name) => [name, (...args: unknown[]) => handle((real) => (real as Untyped)[name](...args))];
  return Object.fromEntries(names.map(member));
}

/** An object that is created once its code has loaded, unless it is closed first. */
class Pending<T extends object> {
  readonly #description: string;
  readonly #create: () => T;
  readonly #load: () => Promise<void>;
  readonly #queuedCalls: ((real: T) => void)[] = [];
  readonly #closed = deferred();
  #isClosed = false;
  #real: T | undefined;

  constructor(description: string, create: () => T, onClosed?: () => void, load = loadAll) {
    this.#description = description;
    this.#create = create;
    this.#load = load;
    void this.#closed.promise.then(onClosed);
  }

  get hasQueuedCalls(): boolean {
    return this.#queuedCalls.length > 0;
  }

  readonly close = async (): Promise<void> => {
    this.#isClosed = true;
    this.#closed.resolve();
  };

  /** Loads now, for an object that works without being called. Nothing may be waiting for it, so a failure is also reported. */
  start({ signal, onError = warn }: { signal?: AbortSignal; onError?: (error: MillraceError) => void }): Promise<T | undefined> {
    const created = this.#created();
    unlessAborted(created, signal).catch((error) => (signal?.aborted ? this.close() : invokeCallback(onError, error)));
    return created;
  }

  /** Returns methods that call the real object once its code has loaded. They reject if `close` is called before that. */
  methods<Name extends keyof T>(...names: Name[]): Pick<T, Name> {
    return membersOf<T, Name>(names, (call) =>
      this.#created().then((real) => (real ? call(real) : Promise.reject(closedError(this.#description)))),
    );
  }

  /** Like `methods`, but they resolve with undefined if `close` is called before the code has loaded. */
  methodsUntilClosed<Name extends keyof T>(...names: Name[]): Pick<T, Name> {
    return membersOf<T, Name>(names, (call) => this.#created().then((real) => real && call(real)));
  }

  /** Returns methods without a result, which are repeated on the real object. If one throws, the asynchronous methods reject. */
  queuedMethods<Name extends keyof T>(...names: Name[]): Pick<T, Name> {
    return membersOf<T, Name>(names, (call) => void this.#queuedCalls.push(call));
  }

  /**
   * Returns methods that open an iterator. A generator would not do, because the real iterators continue after an error or a
   * `break`.
   */
  iterators<Name extends keyof T>(...names: Name[]): Pick<T, Name> {
    return membersOf<T, Name>(names, (open) => {
      const done = { done: true, value: undefined } as const;
      let items: AsyncIterator<unknown> | undefined;
      const iterator: AsyncIterableIterator<unknown> = {
        next: async () => {
          const real = this.#real ?? (await this.#created());
          items ??= real && open(real);
          return items?.next() ?? done;
        },
        return: async () => items?.return?.() ?? done,
        [Symbol.asyncIterator]: () => iterator,
      };
      return iterator;
    });
  }

  /** Returns an object that acts as `early` until the real one exists. The compiler checks that `early` has every member. */
  standIn<Unused extends keyof T = never>(early: Omit<T, Unused>): T {
    const current = (): Untyped => this.#real ?? early;
    return new Proxy(early as T, {
      get: (_, name) =>
        typeof current()[name] === 'function' && name !== 'constructor'
          ? (...args: unknown[]) => current()[name](...args)
          : current()[name],
      getPrototypeOf: () => Object.getPrototypeOf(current()),
    });
  }

  /** Resolves with undefined as soon as the stand-in is closed. */
  async #created(): Promise<T | undefined> {
    await Promise.race([this.#closed.promise, this.#load()]);
    if (this.#isClosed || this.#real !== undefined) return this.#real;
    const real = this.#create();
    try {
      for (const call of this.#queuedCalls) call(real);
    } catch (error) {
      // A consumer must not run without a filter or a seek that was asked for.
      void (real as Untyped).close();
      throw error;
    }
    this.#real = real;
    return real;
  }
}
