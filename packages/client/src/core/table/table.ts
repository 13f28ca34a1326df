// The `Table` that applications use: a map of a topic's latest values, which the node keeps up to date.
// See docs/internals/tables.md.
//
// A table outlives its connections. `#run` opens a subscription, and another one after each temporary failure. Rows from a
// message with `isPartial` are only staged (entries.ts), so the old contents stay readable until a new load is complete.
//
// `ready()` asks the node for a sync, which it answers with `isSynced` once the table has every earlier write. Only one sync runs
// at a time. Say a second `ready()` is called while one runs. That sync may have begun before the caller's write, so the call
// waits for the next one. Opening a subscription counts as a sync.

import { sleep } from '@millrace/common/async';
import { aFunction, checkArgument, checkOptions, checkRange, checkTopicName, oneOf, timerMsMax } from '../arguments.js';
import { invokeCallback, throwUncaught } from '../callbacks.js';
import type { EncodedFilter, KeyFilter } from '../consumer/filter.js';
import { retryDelayMs } from '../context.js';
import { AuthorizationError, closedError, invalidArgument, MillraceError, RecordError, UnknownTopicError } from '../errors.js';
import { type OnInvalid, unlessInvalid } from '../invalid-records.js';
import { bytes, type Deserializers, deserializePart, type RecordPart, text } from '../serde.js';
import { Entries, type TableChange, type TableRow } from './entries.js';
import type { TableLink } from './link.js';
import { Liveness, type TableStatus } from './liveness.js';
import { encodeKeyFilter, type TableKey, type TableOptions, tableShape } from './options.js';
import { RecentRows } from './recent.js';
import { type RowRecord, type SubscriptionListener, TableSubscription, type Update } from './subscription.js';

export interface TableEvents<Key, Value> {
  /** A key was set or deleted. When the table has loaded, there is one event for each of its keys. */
  readonly change: TableChange<Key, Value>;
  readonly status: TableStatus;
  /**
   * The reason why the table has closed, or a record that it has left out, as `onError` gets it. Without a listener, the reason
   * rejects the pending `ready` calls or is an uncaught exception.
   */
  readonly error: unknown;
}

/** The latest committed value of each key of a topic, kept up to date. Read it like a Map. */
export class Table<Key extends TableKey = string, Value = Uint8Array> {
  readonly topic: string;
  readonly #link: TableLink;
  readonly #deserializers: Deserializers;
  readonly #onError: OnInvalid | undefined;
  readonly #intervalMs: number;
  readonly #onClosed: () => void;
  readonly #listeners: { readonly [Name in keyof TableEvents<Key, Value>]: Set<(event: TableEvents<Key, Value>[Name]) => void> } =
    {
      change: new Set(),
      status: new Set(),
      error: new Set(),
    };
  readonly #entries = new Entries<Key, Value>();
  /** Set with the option `last`, with which the table shows only its newest rows. */
  readonly #recent: RecentRows<Key, Value> | undefined;
  readonly #closing = new AbortController();
  readonly #running: Promise<void>;
  readonly #liveness: Liveness;
  #filter: EncodedFilter | undefined;
  /**
   * Whether the node has accepted the present filter once. The client's login token limits which keys it may read. If a later
   * token allows fewer, the table loses those rows instead of failing.
   */
  #isFilterAllowed = false;
  /**
   * The node's opaque description of what the table holds. The next subscription sends it back, to get only the changes since.
   */
  #checkpoint: Uint8Array | undefined;
  /** Whether the staged changes replace all rows. */
  #hasReset = false;
  #status: TableStatus = 'loading';
  readonly #waiters: { resolve(): void; reject(error: unknown): void }[] = [];
  /** While the table waits for a sync: how many of the waiters were there when it was asked for. */
  #syncingCount: number | undefined = 0;
  #failuresCount = 0;

  /** Internal. Use `Client.table`. */
  constructor(topic: string, options: TableOptions<Key, Value>, link: TableLink, onClosed: () => void) {
    checkTopicName('table', topic);
    checkOptions('table', options, tableShape);
    this.topic = topic;
    this.#link = link;
    this.#liveness = new Liveness(link);
    this.#deserializers = {
      key: options.keyDeserializer ?? text.deserialize,
      value: options.valueDeserializer ?? bytes.deserialize,
    };
    this.#onError = options.onError;
    this.#filter = encodeKeyFilter('table', options.filter);
    this.#recent = options.last === undefined ? undefined : new RecentRows(options.last, this.#entries);
    // The node enforces a lower limit.
    this.#intervalMs = Math.ceil(checkRange('intervalMs', options.intervalMs ?? 0, 0, timerMsMax));
    const { signal } = options;
    const close = () => void this.close();
    this.#onClosed = () => {
      signal?.removeEventListener('abort', close);
      onClosed();
    };
    this.#running = this.#run();
    signal?.addEventListener('abort', close);
    if (signal?.aborted) queueMicrotask(close);
  }

  get status(): TableStatus {
    return this.#status;
  }

  /**
   * About how far the contents are behind the topic, not counting `intervalMs` and the link's own latency. It is 0 while the
   * table is loading or closed, and if the topic is quiet.
   */
  get lagMs(): number {
    return this.#status === 'loading' || this.#status === 'closed' ? 0 : this.#liveness.lagMs;
  }

  /** Each key's value with its offset and timestamp. The map changes with the table. */
  get rows(): ReadonlyMap<Key, TableRow<Value>> {
    return (this.#recent?.shown ?? this.#entries.current) as ReadonlyMap<Key, TableRow<Value>>;
  }

  get size(): number {
    return this.rows.size;
  }

  get(key: Key): Value | undefined {
    return this.rows.get(key)?.value;
  }

  has(key: Key): boolean {
    return this.rows.has(key);
  }

  keys(): IterableIterator<Key> {
    return this.rows.keys();
  }

  *values(): IterableIterator<Value> {
    for (const [, value] of this) yield value;
  }

  *[Symbol.iterator](): IterableIterator<[Key, Value]> {
    for (const [key, { value }] of this.rows) yield [key, value];
  }

  /**
   * Resolves once the table reflects every record that was readable when this was called. Call it again after a write to read
   * that write. It waits for as long as the cluster or a partition is unavailable.
   */
  ready(): Promise<void> {
    if (this.#status === 'closed') return Promise.reject(this.#closing.signal.reason);
    // Calls in the same task share a sync.
    queueMicrotask(() => this.#syncIfNeeded());
    return new Promise((resolve, reject) => this.#waiters.push({ resolve, reject }));
  }

  /**
   * Changes which keys the table holds. It keeps its contents and is `stale` until it has loaded the new selection, and then
   * reports the rows that came, changed and left. Await `ready()` for that moment. An equal filter has no effect.
   */
  setFilter(filter: KeyFilter | undefined): void {
    const encoded = encodeKeyFilter('setFilter', filter);
    this.#closing.signal.throwIfAborted();
    if (JSON.stringify(encoded) === JSON.stringify(this.#filter)) return;
    this.#filter = encoded;
    this.#isFilterAllowed = false;
    this.#reopen();
  }

  #reopen(): void {
    this.#checkpoint = undefined;
    this.#liveness.subscription?.stop();
    this.#interrupt();
  }

  /** Adds a listener, and returns a function that removes it. */
  on<Name extends keyof TableEvents<Key, Value>>(
    name: Name,
    listener: (event: TableEvents<Key, Value>[Name]) => void,
  ): () => void {
    checkArgument('on', 'the event', name, oneOf(...Object.keys(this.#listeners)));
    checkArgument('on', 'the listener', listener, aFunction);
    this.#listeners[name].add(listener);
    return () => this.#listeners[name].delete(listener);
  }

  /** Stops updating. The contents stay readable. */
  close(): Promise<void> {
    return this.#close(closedError('the table'));
  }

  async #close(error: unknown): Promise<void> {
    if (this.#status === 'closed') return;
    this.#closing.abort(error);
    this.#onClosed();
    this.#liveness.subscription?.stop();
    this.#liveness.endHandover();
    this.#rejectWaiters(error);
    this.#setStatus('closed');
    await this.#running;
  }

  /** Opens the table on the node, and again after each temporary failure. */
  async #run(): Promise<void> {
    const { signal } = this.#closing;
    const { context } = this.#link;
    while (!signal.aborted) {
      this.#liveness.subscription = new TableSubscription(this.#link, this.#deserializers, this.#subscriptionListener());
      try {
        await this.#liveness.subscription.run({
          topic: this.topic,
          keys: this.#filter?.keys,
          intervalMs: this.#intervalMs,
          checkpoint: this.#recent ? undefined : this.#checkpoint,
          last: this.#recent?.requestedCount,
          narrowsKeys: this.#isFilterAllowed,
        });
      } catch (error) {
        if (!(error instanceof MillraceError) || !error.retriable || error.code === 'unknown-topic') return this.#fail(error);
        if (error.code === 'connection-lost') continue;
        this.#interrupt();
        await sleep(context.clock, retryDelayMs(context, error, this.#failuresCount++), signal);
      }
    }
  }

  #subscriptionListener(): SubscriptionListener {
    return {
      onOpening: () => {
        this.#entries.discard();
        this.#syncingCount = this.#waiters.length;
      },
      onUpdate: (update) => this.#apply(update),
      onLinkChanged: () => this.#updateStatus(),
      onLost: (isHandover) => {
        this.#syncingCount = 0;
        if (!isHandover) this.#interrupt();
        else this.#liveness.startHandover(() => this.#interrupt());
      },
    };
  }

  #syncIfNeeded(): void {
    if (this.#syncingCount !== undefined || this.#waiters.length === 0) return;
    this.#syncingCount = this.#waiters.length;
    this.#liveness.subscription?.sync();
  }

  /** Called when the subscription has ended. The next one covers all waiters. */
  #interrupt(): void {
    this.#syncingCount = 0;
    this.#liveness.interrupt();
    this.#updateStatus();
  }

  #apply(update: Update): void {
    const { message, records, logStarts } = update;
    if (message.lacksKeys && this.#status === 'loading' && this.#filter === undefined)
      throw invalidArgument(`table: no record of topic '${this.topic}' has a key; read it with a consumer instead`);
    if (message.isReset) this.#entries.remove(() => true);
    this.#hasReset ||= message.isReset;
    if (message.isReset && this.#recent) this.#recent.invalidCount = 0;
    for (const record of records) this.#put(record);
    const starts = new Map(logStarts.map(({ partition, offset }) => [partition, offset]));
    if (starts.size > 0) this.#entries.remove(({ partition, offset }) => offset < (starts.get(partition) ?? 0));
    // An error listener may have closed the table or changed its filter.
    if (this.#liveness.subscription?.isStopped || !this.#liveness.onUpdate(update)) return;
    if (message.isPartial) this.#updateStatus();
    else this.#commit(message);
  }

  #commit(message: Update['message']): void {
    this.#failuresCount = 0;
    this.#isFilterAllowed = true;
    const nowMs = this.#link.context.clock.monotonicMs();
    const changes = this.#recent ? this.#recent.commit(message, nowMs) : this.#entries.commit();
    if (changes === undefined) return void this.#reopen();
    const waiters = message.isSynced ? this.#waiters.splice(0, this.#syncingCount) : [];
    if (message.isSynced) this.#syncingCount = undefined;
    if (message.checkpoint.length > 0) this.#checkpoint = new Uint8Array(message.checkpoint);
    // A load that lacks a partition has no reset, and may bring older rows than the checkpoint stands for.
    else if (this.#hasReset || (changes.length > 0 && !message.isLive)) this.#checkpoint = undefined;
    this.#hasReset = false;
    if (this.#listeners.change.size > 0) for (const change of changes) this.#emit('change', change);
    this.#updateStatus(true);
    for (const { resolve } of waiters) resolve();
    this.#syncIfNeeded();
  }

  #put(record: RowRecord): void {
    // A deletion may be that of an invalid row.
    if (record.value === null && !record.isTooLarge && this.#recent?.invalidCount) this.#recent.invalidCount--;
    const key = this.#decode(record, 'key');
    if (key === undefined || key === null) return;
    if (typeof key === 'object') {
      this.#leaveOut(
        new RecordError('corrupt-data', record, 'keyDeserializer must return a string or another primitive, not an object'),
      );
      return;
    }
    if (record.isTooLarge)
      this.#leaveOut(new RecordError('limit-exceeded', record, 'the record has more than 8 MiB; read it with a consumer'));
    // A value that cannot be decoded deletes its key, as a table that starts after compaction would not have the key either.
    const { partition, offset, timestamp } = record;
    const checksum = record.value === null ? 0 : this.#link.context.crc32c(record.value);
    const value = this.#decode(record, 'value') as Value | undefined;
    this.#entries.put(key as Key, { value, checksum, partition, offset, timestamp });
  }

  #decode(record: RowRecord, part: RecordPart): unknown {
    if (record[part] === null) return undefined;
    return unlessInvalid(() => deserializePart(record, part, this.#deserializers[part]), this.#leaveOut);
  }

  readonly #leaveOut: OnInvalid = (error) => {
    if (this.#recent) this.#recent.invalidCount++;
    if (this.#onError !== undefined) this.#onError(error);
    else if (this.#listeners.error.size === 0) this.#link.context.errorLog.onInvalid(error);
    this.#emit('error', error);
  };

  #updateStatus(hasRows = this.#status !== 'loading'): void {
    if (hasRows) this.#setStatus(this.#liveness.statusAfter(this.#status));
  }

  #setStatus(status: TableStatus): void {
    if (this.#status === status || this.#status === 'closed') return;
    this.#status = status;
    this.#emit('status', status);
  }

  #fail(cause: unknown): void {
    if (this.#status === 'closed') return;
    const wasDeleted = cause instanceof UnknownTopicError && this.#status !== 'loading';
    const error = wasDeleted ? new UnknownTopicError('topic-deleted', `topic '${this.topic}' was deleted`) : cause;
    // A page must not go on showing what its user may no longer read.
    if (error instanceof AuthorizationError && this.#isFilterAllowed) {
      this.#entries.remove(() => true);
      for (const change of this.#entries.commit()) this.#emit('change', change);
    }
    if (this.#listeners.error.size > 0) this.#emit('error', error);
    else if (this.#waiters.length === 0) throwUncaught(error);
    void this.#close(error);
  }

  #rejectWaiters(error: unknown): void {
    this.#syncingCount &&= 0;
    for (const { reject } of this.#waiters.splice(0)) reject(error);
  }

  #emit<Name extends keyof TableEvents<Key, Value>>(name: Name, event: TableEvents<Key, Value>[Name]): void {
    for (const listener of this.#listeners[name]) invokeCallback(listener, event);
  }
}
