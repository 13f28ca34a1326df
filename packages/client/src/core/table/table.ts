import { aFunction, checkArgument, checkOptions, checkTopicName, oneOf } from '../arguments.js';
import { invokeCallback, throwUncaught, warn } from '../callbacks.js';
import type { ConsumerRecord } from '../consumer/batch.js';
import { type EncodedFilter, type KeyFilter, latestValuesEvery } from '../consumer/filter.js';
import { defaultMaxBufferedBytes } from '../consumer/inbox.js';
import { closedError, invalidArgument, RecordError } from '../errors.js';
import { type Deserializer, deserializePart, type RecordPart, text } from '../serde.js';
import { changesBetween, type Entries, supersedes, type TableChange, type TableEntry, UnconfirmedRows } from './entries.js';
import { encodeKeyFilter, type TableKey, type TableOptions, tableShape } from './options.js';
import { type ScanPorts, TopicScan } from './scan.js';

/**
 * A table is `loading`, and empty, until it has caught up for the first time. It is `stale` while it reconnects, rebuilds, loads
 * the keys of a new filter or is more than 2 s behind, and keeps its contents meanwhile.
 */
export type TableStatus = 'loading' | 'live' | 'stale' | 'closed';

export interface TableEvents<Key, Value> {
  /** A key was set or deleted. When the table has loaded, there is one event for each of its keys. */
  readonly change: TableChange<Key, Value>;
  readonly status: TableStatus;
  /**
   * A `RecordError` if a deserializer threw and its record was left out. Any other error means that the table is now closed.
   * Without a listener, a `RecordError` is logged, and any other rejects the pending `ready` calls or is an uncaught exception.
   */
  readonly error: unknown;
}

/** A table forgets its tombstones by running a check whenever it has collected this many. */
const tombstonesPerCheck = 10_000;

/** A view on a batch would keep the whole batch in memory. */
const copyBytes: Deserializer<unknown> = (bytes) => bytes && new Uint8Array(bytes);

/** The latest committed value of each key of a topic, kept up to date. Read it like a Map. */
export class Table<Key extends TableKey = string, Value = Uint8Array> {
  readonly topic: string;
  readonly #ports: ScanPorts;
  readonly #key: Deserializer<Key | null>;
  readonly #value: Deserializer<Value>;
  readonly #intervalMs: number | undefined;
  readonly #onClosed: () => void;
  readonly #listeners: { readonly [Name in keyof TableEvents<Key, Value>]: Set<(event: TableEvents<Key, Value>[Name]) => void> } =
    {
      change: new Set(),
      status: new Set(),
      error: new Set(),
    };
  #entries: Entries<Key, Value> = new Map();
  /** The entries of a scan that has not caught up yet. */
  #building: Entries<Key, Value> | undefined;
  /**
   * Recent tombstones, each with the number of the check during which it arrived. An older record of the key may still arrive
   * from another partition, until a later check has completed.
   */
  readonly #tombstones = new Map<Key, TableEntry<Value> & { readonly checkNumber: number }>();
  #checkNumber = 0;
  #scan: TopicScan | undefined;
  #filter: EncodedFilter | undefined;
  #status: TableStatus = 'loading';
  /** While the table is reconnecting or rebuilding: the monotonic time at which its contents were last current. */
  #interruptedMs: number | undefined;
  #closeError: unknown;
  /** Whether any record has had a key. Undefined until there is a record. */
  #hasKeys: boolean | undefined;
  readonly #waiters: { resolve(): void; reject(error: unknown): void }[] = [];
  /** How many of the waiters were there when the current check began. */
  #coveredCount = 0;
  #rejectedCount = 0;

  /** Internal. Use `Client.table`. */
  constructor(topic: string, options: TableOptions<Key, Value>, ports: ScanPorts, onClosed: () => void) {
    checkTopicName('table', topic);
    checkOptions('table', options, tableShape);
    this.topic = topic;
    this.#ports = ports;
    this.#key = options.keyDeserializer ?? (text.deserialize as Deserializer<Key | null>);
    this.#value = options.valueDeserializer ?? (copyBytes as Deserializer<Value>);
    this.#filter = encodeKeyFilter('table', options.filter);
    this.#intervalMs = options.intervalMs;
    const { signal } = options;
    const close = () => void this.close();
    this.#onClosed = () => {
      signal?.removeEventListener('abort', close);
      onClosed();
    };
    this.#startScan();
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
    if (this.#status === 'loading' || this.#status === 'closed') return 0;
    const nowMs = this.#ports.context.clock.monotonicMs();
    return Math.round(Math.max(this.#scan?.lag.ms ?? 0, nowMs - (this.#interruptedMs ?? nowMs)));
  }

  get size(): number {
    return this.#entries.size;
  }

  get(key: Key): Value | undefined {
    return this.#entries.get(key)?.value;
  }

  has(key: Key): boolean {
    return this.#entries.has(key);
  }

  keys(): IterableIterator<Key> {
    return this.#entries.keys();
  }

  *values(): IterableIterator<Value> {
    for (const [, value] of this) yield value;
  }

  *[Symbol.iterator](): IterableIterator<[Key, Value]> {
    for (const [key, { value }] of this.#entries) yield [key, value as Value];
  }

  /**
   * Resolves once the table reflects every record that was readable when this was called. Call it again after a write to read
   * that write. It waits for as long as the cluster or a partition is unavailable.
   */
  ready(): Promise<void> {
    if (this.#status === 'closed') return Promise.reject(this.#closeError);
    this.#scan?.check();
    return new Promise((resolve, reject) => this.#waiters.push({ resolve, reject }));
  }

  /**
   * Changes which keys the table holds. It keeps its contents and is `stale` until it has loaded the new selection, and then
   * reports the rows that came, changed and left. Await `ready()` for that moment. An equal filter has no effect.
   */
  setFilter(filter: KeyFilter | undefined): void {
    const encoded = encodeKeyFilter('setFilter', filter);
    if (this.#status === 'closed') throw this.#closeError;
    if (JSON.stringify(encoded) === JSON.stringify(this.#filter)) return;
    this.#filter = encoded;
    void this.#scan?.close();
    this.#startScan();
    this.#markInterrupted();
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
    this.#closeError = error;
    this.#onClosed();
    const closing = this.#scan?.close();
    this.#rejectWaiters(error);
    this.#setStatus('closed');
    await closing;
  }

  #startScan(): void {
    const building: Entries<Key, Value> = new Map();
    this.#building = building;
    this.#tombstones.clear();
    this.#scan = new TopicScan(
      this.#ports,
      {
        topic: this.topic,
        from: 'beginning',
        positions: new Map(),
        filter: this.#filter,
        latestValues: latestValuesEvery(this.#intervalMs),
        maxBufferedBytes: defaultMaxBufferedBytes,
        key: this.#key,
        value: this.#value,
      },
      {
        onRecord: (record) => this.#apply(record),
        onCheckStarted: () => {
          this.#coveredCount = this.#waiters.length;
          this.#checkNumber++;
        },
        onCaughtUp: () => this.#handleCaughtUp(),
        rowsToConfirm: () => new UnconfirmedRows(building),
        onBehind: () => this.#markStale(),
        onConnectionLost: () => this.#markInterrupted(),
        onInvalid: () => void this.#rebuild().catch((error: unknown) => this.#fail(error)),
        onFailed: (error) => this.#fail(error),
      },
    );
  }

  async #rebuild(): Promise<void> {
    const scan = this.#scan;
    const closing = scan?.close();
    this.#markInterrupted();
    // The old subscription counts against the connection's limit until it has ended.
    await closing;
    if (this.#status !== 'closed' && this.#scan === scan) this.#startScan();
  }

  #apply(record: ConsumerRecord): void {
    this.#hasKeys ||= record.key !== null;
    const key = this.#decode(record, 'key', this.#key);
    if (key === undefined || key === null) return;
    if (typeof key === 'object') {
      this.#report(
        new RecordError('corrupt-data', record, 'keyDeserializer must return a string or another primitive, not an object'),
      );
      return;
    }
    const { partition, offset, timestamp } = record;
    const entries = this.#building ?? this.#entries;
    const known = entries.get(key);
    // A value that cannot be decoded deletes its key, as a table that starts after compaction would not have the key either.
    const entry = { value: this.#decode(record, 'value', this.#value), partition, offset, timestamp };
    if (!supersedes(entry, known ?? this.#tombstones.get(key))) return;
    if (entry.value === undefined) {
      this.#tombstones.set(key, { ...entry, checkNumber: this.#checkNumber });
      if (this.#tombstones.size % tombstonesPerCheck === 0) this.#scan?.check();
      if (!entries.delete(key)) return;
    } else {
      this.#tombstones.delete(key);
      entries.set(key, entry);
    }
    if (entries === this.#entries) this.#emit('change', { key, value: entry.value, previous: known?.value });
  }

  #decode<T>(record: ConsumerRecord, part: RecordPart, deserialize: Deserializer<T>): T | undefined {
    try {
      return record[part] === null ? undefined : deserializePart(record, part, deserialize);
    } catch (error) {
      this.#report(error);
      return undefined;
    }
  }

  #handleCaughtUp(): void {
    if (this.#status === 'loading' && this.#hasKeys === false) {
      this.#fail(invalidArgument(`table: no record of topic '${this.topic}' has a key; read it with a consumer instead`));
      return;
    }
    const before = this.#entries;
    const built = this.#building;
    const scan = this.#scan;
    this.#interruptedMs = undefined;
    const waiters = this.#waiters.splice(0, this.#coveredCount);
    for (const [key, { checkNumber }] of this.#tombstones) if (checkNumber < this.#checkNumber) this.#tombstones.delete(key);
    if (built !== undefined) {
      this.#entries = built;
      this.#building = undefined;
      if (this.#listeners.change.size > 0) for (const change of changesBetween(before, built)) this.#emit('change', change);
    }
    // A listener may have changed the filter.
    this.#setStatus(scan !== this.#scan || scan?.lag.isBehind ? 'stale' : 'live');
    for (const { resolve } of waiters) resolve();
  }

  #markInterrupted(): void {
    this.#interruptedMs ??= this.#ports.context.clock.monotonicMs() - this.lagMs;
    this.#markStale();
  }

  #markStale(): void {
    if (this.#status === 'live') this.#setStatus('stale');
  }

  #setStatus(status: TableStatus): void {
    if (this.#status === status || this.#status === 'closed') return;
    this.#status = status;
    this.#emit('status', status);
  }

  #fail(error: unknown): void {
    this.#report(error);
    void this.#close(error);
  }

  #report(error: unknown): void {
    if (this.#listeners.error.size > 0) this.#emit('error', error);
    else if (error instanceof RecordError) {
      // Producers decide how many there are, so only the 1st, 2nd, 4th and so on are logged.
      if (Math.log2(++this.#rejectedCount) % 1 === 0) warn(error);
    } else if (this.#waiters.length === 0) throwUncaught(error);
    else this.#rejectWaiters(error);
  }

  #rejectWaiters(error: unknown): void {
    this.#coveredCount = 0;
    for (const { reject } of this.#waiters.splice(0)) reject(error);
  }

  #emit<Name extends keyof TableEvents<Key, Value>>(name: Name, event: TableEvents<Key, Value>[Name]): void {
    for (const listener of this.#listeners[name]) invokeCallback(listener, event);
  }
}
