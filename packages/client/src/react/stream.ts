import { checkRange } from '../core/arguments.js';
import { encodeFilter } from '../core/consumer/filter.js';
import { consumerSettings, type Selection, selectionsOf } from '../core/consumer/options.js';
import { sampleId } from '../core/consumer/sampler.js';
import type { StreamScan } from '../core/consumer/stream-scan.js';
import { invalidArgument } from '../core/errors.js';
import type { Client, ConsumerOptions, ConsumerRecord, TableStatus } from '../core/index.js';
import { type Deserializers, deserializePart, deserializersOf } from '../core/serde.js';
import {
  type Source,
  type SubscriptionOptions,
  type SubscriptionState,
  toError,
  useInitialData,
  useSubscription,
} from './subscription.js';

export interface StreamOptions<Key, Value>
  extends Pick<ConsumerOptions<Key, Value>, 'filter' | 'from' | 'isolation' | 'keyDeserializer' | 'valueDeserializer'>,
    SubscriptionOptions {
  /** How many of the newest records to keep. Default: 100, or all of them with `windowMs`. */
  readonly limit?: number | undefined;
  /** Loads and keeps the records whose timestamps are at most this old, by the cluster's clock. It replaces `from`. */
  readonly windowMs?: number | undefined;
  /** Keeps only the first record of each key in each interval of this length, of old and new records alike. */
  readonly sampleMs?: number | undefined;
  /** The records to show on a server, and until the history has loaded. */
  readonly initialData?: readonly ConsumerRecord<Key, Value>[] | undefined;
}

export interface StreamResult<Key, Value> extends SubscriptionState {
  /** The newest is last: by timestamp with `windowMs`, and otherwise by arrival. */
  readonly records: readonly ConsumerRecord<Key, Value>[];
}

const loading: StreamResult<never, never> = { records: [], status: 'loading', error: undefined };
const limitMax = 1_000_000;
const expiryCheckMs = 500;

/**
 * The most recent records of a topic. The status is `loading` until the history has arrived, and then `live` or `stale` like a
 * table's. When an option other than a deserializer changes, the list is emptied and reading starts again.
 */
export function useStream<Key = Uint8Array | null, Value = Uint8Array | null>(
  topic: string,
  { enabled, initialData, ...options }: StreamOptions<Key, Value> = {},
): StreamResult<Key, Value> {
  const open = (client: Client, onChange: () => void) => new StreamSource(client, topic, options, onChange);
  // JSON leaves out the deserializers.
  const identity = [topic, options];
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
  #scan: StreamScan | undefined;
  #expiryTimer: ReturnType<typeof setInterval> | undefined;
  #limit = Number.POSITIVE_INFINITY;
  /** By sample id, or else by a serial number. Holds up to twice the limit, so that old records are removed in bulk. */
  readonly #records = new Map<string | number, ConsumerRecord<Key, Value>>();
  #serial = 0;
  /** The copy that `read` returned last, unless a record has arrived or expired since. */
  #copy: readonly ConsumerRecord<Key, Value>[] | undefined;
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
    return { records: this.#copy, status: this.#status, error: this.#error };
  }

  close(): void {
    clearInterval(this.#expiryTimer);
    void this.#scan?.close();
  }

  #open(topic: string): void {
    const { windowMs, limit = windowMs === undefined ? 100 : undefined, ...options } = this.#options;
    if (limit !== undefined) this.#limit = checkRange('limit', limit, 1, limitMax);
    if (windowMs !== undefined) {
      checkRange('windowMs', windowMs, 1, Number.MAX_SAFE_INTEGER);
      if (options.from !== undefined) throw invalidArgument('useStream: windowMs sets the start position, so leave out from');
      options.from = { time: Math.max(0, this.#windowStartMs) };
      this.#expiryTimer = setInterval(() => this.#checkExpiry(), expiryCheckMs);
    }
    const settings = consumerSettings({ ...options, topics: [topic] });
    const [selection] = selectionsOf([topic], options, encodeFilter('useStream', options.filter)) as [Selection];
    this.#scan = this.#client.scan(
      { ...selection, ...settings },
      {
        onRecord: (record) => this.#append(record),
        onCaughtUp: () => this.#setStatus('live'),
        onBehind: () => this.#status === 'live' && this.#setStatus('stale'),
        // The status already reports an outage, but not why a stream is still loading.
        onRetry: (error) => this.#status === 'loading' && this.#client.isConnected && this.#report(error),
        onFailed: (error) => this.#fail(error),
      },
    );
  }

  get #windowStartMs(): number {
    return this.#client.clusterTimeMs - (this.#options.windowMs ?? Number.POSITIVE_INFINITY);
  }

  #append(record: ConsumerRecord): void {
    const { sampleMs } = this.#options;
    const id = sampleMs === undefined ? this.#serial++ : sampleId(record.key, record.timestamp, sampleMs);
    if (this.#records.has(id) || record.timestamp < this.#windowStartMs) return;
    try {
      const key = deserializePart(record, 'key', this.#deserializers.key) as Key;
      const value = deserializePart(record, 'value', this.#deserializers.value) as Value;
      if (this.#records.set(id, { ...record, key, value }).size > 2 * this.#limit) this.#trim();
      this.#copy = undefined;
      this.#onChange();
    } catch (error) {
      this.#report(error);
    }
  }

  /** Removes the records that are outside the window or beyond the limit, and returns the others in order. */
  #trim(): readonly ConsumerRecord<Key, Value>[] {
    const entries = [...this.#records];
    const startMs = this.#windowStartMs;
    if (this.#options.windowMs !== undefined) entries.sort(([, a], [, b]) => a.timestamp - b.timestamp);
    const kept = [];
    for (const [id, record] of entries) {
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
    if (this.#status === status) return;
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
