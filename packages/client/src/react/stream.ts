import { checkRange } from '../core/arguments.js';
import { invokeCallback } from '../core/callbacks.js';
import { deserializeRaw } from '../core/consumer/batch.js';
import { encodeFilter } from '../core/consumer/filter.js';
import type { HistoryPosition } from '../core/consumer/history.js';
import { consumerSettings } from '../core/consumer/options.js';
import { checkedStart, isLast } from '../core/consumer/positions.js';
import { sampleId } from '../core/consumer/sampler.js';
import { withDeserializers } from '../core/declaration.js';
import { invalidArgument, RecordError } from '../core/errors.js';
import type { Client, ConsumerOptions, ConsumerRecord, TableStatus } from '../core/index.js';
import { type OnErrorOption, type OnInvalid, unlessInvalid } from '../core/invalid-records.js';
import { type Deserializers, deserializersOf } from '../core/serde.js';
import type { Stream } from '../core/table/stream.js';
import { type KeyOf, type Topic, type ValueOf, withNames } from '../core/topic.js';
import {
  type Source,
  type SubscriptionOptions,
  type SubscriptionState,
  toError,
  useInitialData,
  useSubscription,
} from './subscription.js';

// The React hook `useStream`, which gives a component a topic's most recent records as an array that stays up to date.
//
// `StreamSource` is the state behind one use of the hook. It opens an SDK stream, which first loads the history (the records that
// already exist) and then follows the topic. It collects the records in arrival order, and sorts and trims them only when React
// reads them, or when there are twice as many as the limit. subscription.ts ties it to the component's lifetime.

export interface StreamOptions<Key, Value>
  extends Pick<ConsumerOptions<Key, Value>, 'filter' | 'from' | 'isolation' | 'keyDeserializer' | 'valueDeserializer'>,
    OnErrorOption,
    SubscriptionOptions {
  /** How many of the newest records to keep. Default: 100, or `from.last` if that is more, or all of them with `windowMs`. */
  readonly limit?: number | undefined;
  /** Loads and keeps the records whose timestamps are at most this old, by the cluster's clock. It replaces `from`. */
  readonly windowMs?: number | undefined;
  /** Keeps only the first record of each key in each interval of this length, of old and new records alike. */
  readonly sampleMs?: number | undefined;
  /** The records to show on a server, and until the history has loaded. */
  readonly initialData?: readonly ConsumerRecord<Key, Value>[] | undefined;
}

export interface StreamResult<Key, Value> extends SubscriptionState {
  /** The newest is last, by timestamp. Without `windowMs`, the records of each partition keep their order. */
  readonly records: readonly ConsumerRecord<Key, Value>[];
  /** Whether `loadOlder` may find records. It is false while the stream is loading, and with `windowMs` or `sampleMs`. */
  readonly hasOlder: boolean;
  /** Adds the preceding `from.last` or `limit` records, and raises the limit by as many. A failure is reported in `error`. */
  readonly loadOlder: () => Promise<void>;
}

const loading: StreamResult<never, never> = {
  records: [],
  status: 'loading',
  error: undefined,
  hasOlder: false,
  loadOlder: () => Promise.resolve(),
};
const limitMax = 1_000_000;
const expiryCheckMs = 500;

/**
 * The most recent records of a topic. The status is `loading` until the history has arrived, and then `live` or `stale` like a
 * table's. When an option other than a function changes, the list is emptied and reading starts again.
 */
export function useStream<Key = Uint8Array | null, Value = Uint8Array | null, T extends Topic = string>(
  topic: T,
  options?: StreamOptions<Key, Value>,
): StreamResult<KeyOf<T, Key>, ValueOf<T, Value>>;
export function useStream<Key, Value>(
  topic: Topic,
  { enabled, initialData, ...options }: StreamOptions<Key, Value> = {},
): StreamResult<Key, Value> {
  const name = withNames(topic);
  const open = (client: Client, onChange: () => void) =>
    new StreamSource(client, name, withDeserializers(options, [topic]), onChange);
  // JSON leaves out the functions.
  const identity = [name, options];
  const [state] = useSubscription<StreamResult<Key, Value>, StreamSource<Key, Value>>(identity, { enabled }, loading, open);
  const records = useInitialData(identity, state.status, () => initialData);
  return records === undefined ? state : { ...state, records };
}

/** @internal */
export class StreamSource<Key, Value> implements Source<StreamResult<Key, Value>> {
  readonly #client: Client;
  readonly #options: StreamOptions<Key, Value>;
  readonly #deserializers: Deserializers;
  readonly #onChange: () => void;
  #stream: Stream | undefined;
  #expiryTimer: ReturnType<typeof setInterval> | undefined;
  #limit = Number.POSITIVE_INFINITY;
  /**
   * With `sampleMs`, the map's key stands for a record's key and interval, and otherwise it is a serial number. The map holds up
   * to twice the limit, so that old records are removed in bulk.
   */
  #records = new Map<string | number, ConsumerRecord<Key, Value>>();
  #serial = 0;
  /** How many records `loadOlder` adds, or 0 if the options rule it out. */
  #pageSize = 0;
  /**
   * Where `loadOlder` continues. It is the position that its last call reached, `none` if there are no older records, or
   * `trimmed` if the limit has since removed records from the start of the list. It is undefined until one of these happens.
   */
  #older: HistoryPosition | 'none' | 'trimmed' | undefined;
  /** The first invalid record of each partition. Until the list is trimmed, older pages end before it. */
  readonly #firstInvalid = new Map<number, Pick<ConsumerRecord, 'partition' | 'offset'>>();
  #loadingOlder: Promise<void> | undefined;
  /** The copy that `read` returned last, unless a record has arrived or expired since. */
  #copy: readonly ConsumerRecord<Key, Value>[] | undefined;
  /** Set while the stream loads again: the records from before, which are shown until the new ones are complete. */
  #previous: readonly ConsumerRecord<Key, Value>[] | undefined;
  #status: TableStatus = 'loading';
  #error: Error | undefined;

  constructor(client: Client, topic: string, options: StreamOptions<Key, Value>, onChange: () => void) {
    this.#client = client;
    this.#options = options;
    this.#deserializers = deserializersOf(options);
    this.#onChange = onChange;
    try {
      this.#open(topic);
    } catch (error) {
      this.#fail(error);
    }
  }

  read(): StreamResult<Key, Value> {
    this.#copy ??= this.#trim();
    return {
      records: this.#previous ?? this.#copy,
      status: this.#status,
      error: this.#error,
      hasOlder: this.#hasOlder,
      loadOlder: this.#loadOlder,
    };
  }

  get #hasOlder(): boolean {
    if (this.#pageSize === 0 || this.#status === 'loading' || this.#status === 'closed') return false;
    return this.#older === undefined ? this.#stream?.mayHaveOlder === true : this.#older !== 'none';
  }

  readonly #loadOlder = (): Promise<void> => {
    this.#loadingOlder ??= this.#prependOlder()
      .catch((error: unknown) => this.#report(error))
      .finally(() => {
        this.#loadingOlder = undefined;
        this.#copy = undefined;
        this.#onChange();
      });
    return this.#loadingOlder;
  };

  async #prependOlder(): Promise<void> {
    const shown = this.#trim();
    if (!this.#hasOlder || this.#stream === undefined || this.#previous !== undefined) return;
    const read = this.#older === undefined ? [...shown, ...this.#firstInvalid.values()] : shown;
    const position = typeof this.#older === 'object' ? this.#older : this.#stream.positionBefore(read);
    this.#older = position;
    this.#limit = Math.min(this.#limit + this.#pageSize, limitMax);
    const { records, before } = await this.#stream.readOlder(position, this.#pageSize);
    // New records have filled the list meanwhile, so the page no longer adjoins it.
    if (this.#older !== position) return;
    this.#older = before ?? 'none';
    for (const record of records) this.#add(record);
  }

  close(): void {
    clearInterval(this.#expiryTimer);
    this.#stream?.close();
  }

  #open(topic: string): void {
    const last = isLast(this.#options.from) ? checkRange('from.last', this.#options.from.last, 0, limitMax) : undefined;
    const { windowMs, limit = windowMs === undefined ? Math.max(100, last ?? 0) : undefined, ...options } = this.#options;
    if (limit !== undefined) this.#limit = Math.floor(checkRange('limit', limit, 1, limitMax));
    if (windowMs === undefined && options.sampleMs === undefined) {
      this.#pageSize = Math.min(last || this.#limit, this.#limit);
      if ((last ?? 0) > this.#limit) options.from = { last: this.#limit };
    }
    if (windowMs !== undefined) {
      checkRange('windowMs', windowMs, 1, Number.MAX_SAFE_INTEGER);
      if (options.from !== undefined) throw invalidArgument('useStream: windowMs sets the start position, so leave out from');
      this.#expiryTimer = setInterval(() => this.#checkExpiry(), expiryCheckMs);
    }
    const settings = consumerSettings({ ...options, topics: [topic] });
    const selection = { topic, from: checkedStart(options.from ?? 'end'), filter: encodeFilter('useStream', options.filter) };
    this.#stream = this.#client.stream(
      {
        ...selection,
        ...settings,
        windowMs: windowMs && Math.ceil(windowMs),
        limit: () => this.#limit,
        nowMs: () => this.#client.clusterTimeMs,
      },
      {
        onReset: () => this.#reset(),
        onRecord: (record) => this.#append(record),
        onLoaded: () => {
          this.#previous = undefined;
          this.#onChange();
        },
        onStatus: (status) => this.#setStatus(status),
        // The status already reports an outage, but not why a stream is still loading.
        onRetry: (error) => this.#status === 'loading' && this.#client.isConnected && this.#report(error),
        onFailed: (error) => this.#fail(error),
      },
    );
  }

  get #windowStartMs(): number {
    return this.#client.clusterTimeMs - (this.#options.windowMs ?? Number.POSITIVE_INFINITY);
  }

  #reset(): void {
    if (this.#status !== 'loading') this.#previous ??= this.#trim();
    [this.#records, this.#copy, this.#older] = [new Map(), undefined, undefined];
    this.#firstInvalid.clear();
  }

  #append(record: ConsumerRecord): void {
    if (!this.#add(record)) return;
    if (this.#records.size > 2 * this.#limit) this.#trim();
    this.#copy = undefined;
    this.#onChange();
  }

  /** Returns false if the record is left out. */
  #add(record: ConsumerRecord & { readonly isTooLarge?: boolean }): boolean {
    const { sampleMs } = this.#options;
    const id = sampleMs === undefined ? this.#serial++ : sampleId(record.key, record.timestamp, sampleMs);
    const sample = this.#records.get(id);
    const isSampled = sample !== undefined && (sample.partition !== record.partition || sample.offset <= record.offset);
    if (isSampled || record.timestamp < this.#windowStartMs || this.#status === 'closed') return false;
    const deserialize = () => {
      if (record.isTooLarge)
        throw new RecordError('limit-exceeded', record, 'the record has more than 8 MiB; read it with a consumer');
      return deserializeRaw(record, this.#deserializers) as ConsumerRecord<Key, Value>;
    };
    const deserialized = unlessInvalid(deserialize, this.#leaveOut);
    if (deserialized !== undefined) this.#records.set(id, deserialized);
    return deserialized !== undefined;
  }

  readonly #leaveOut: OnInvalid = (error) => {
    const { partition, offset } = error;
    if (offset <= (this.#firstInvalid.get(partition)?.offset ?? offset)) this.#firstInvalid.set(partition, { partition, offset });
    this.#report(error);
    invokeCallback(this.#options.onError ?? this.#client.errorLog.onInvalid, error, (thrown) => this.#fail(thrown));
  };

  /** Removes the records that are outside the window or beyond the limit, and returns the others in order. */
  #trim(): readonly ConsumerRecord<Key, Value>[] {
    const entries = [...this.#records].map(([id, record]) => ({ id, record, time: record.timestamp }));
    entries.sort((a, b) => a.record.offset - b.record.offset);
    const startMs = this.#windowStartMs;
    // Sort as `client.history` does: by time, but with each partition in offset order. If offsets 5 and 6 have the times 300 and
    // 200, both count as 200.
    const nextTimes: number[] = [];
    for (const entry of this.#options.windowMs === undefined ? [...entries].reverse() : []) {
      entry.time = Math.min(entry.time, nextTimes[entry.record.partition] ?? entry.time);
      nextTimes[entry.record.partition] = entry.time;
    }
    entries.sort((a, b) => a.time - b.time || a.record.partition - b.record.partition);
    if (entries.length > this.#limit) this.#older = 'trimmed';
    const kept = [];
    for (const { id, record } of entries) {
      if (record.timestamp < startMs || this.#records.size > this.#limit) this.#records.delete(id);
      else kept.push(record);
    }
    return kept;
  }

  #checkExpiry(): void {
    const oldest = this.#copy?.[0];
    if (oldest === undefined || oldest.timestamp >= this.#windowStartMs) return;
    this.#copy = undefined;
    this.#onChange();
  }

  #setStatus(status: TableStatus): void {
    if (this.#status === status || this.#status === 'closed') return;
    this.#status = status;
    this.#onChange();
  }

  #fail(error: unknown): void {
    this.close();
    this.#status = 'closed';
    this.#report(error);
  }

  #report(error: unknown): void {
    this.#error = toError(error);
    this.#onChange();
  }
}
