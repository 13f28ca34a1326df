import { checkRange } from '../core/arguments.js';
import type { Client, ConsumerOptions, ConsumerRecord, MillraceError } from '../core/index.js';
import { type Source, type SubscriptionOptions, type SubscriptionState, toError, useSubscription } from './subscription.js';

export interface StreamOptions<Key, Value>
  extends Pick<ConsumerOptions<Key, Value>, 'filter' | 'from' | 'isolation' | 'keyDeserializer' | 'valueDeserializer'>,
    SubscriptionOptions {
  /** How many of the newest records to keep. Default: 100. */
  readonly limit?: number | undefined;
}

export interface StreamResult<Key, Value> extends SubscriptionState {
  /** In the order of arrival, so the newest is last. */
  readonly records: readonly ConsumerRecord<Key, Value>[];
}

const loading: StreamResult<never, never> = { records: [], status: 'loading', error: undefined };
const limitMax = 1_000_000;
const retryMs = 1000;

/**
 * The most recent records of a topic. The status is `live` once the hook has subscribed, and `stale` while the client reconnects.
 * When an option other than a deserializer changes, the list is emptied and reading starts again at `from`.
 */
export function useStream<Key = Uint8Array | null, Value = Uint8Array | null>(
  topic: string,
  { enabled, ...options }: StreamOptions<Key, Value> = {},
): StreamResult<Key, Value> {
  const open = (client: Client, onChange: () => void) => new StreamSource(client, topic, options, onChange);
  // JSON leaves out the deserializers.
  return useSubscription<StreamResult<Key, Value>, StreamSource<Key, Value>>([topic, options], { enabled }, loading, open)[0];
}

class StreamSource<Key, Value> implements Source<StreamResult<Key, Value>> {
  readonly #client: Client;
  readonly #onChange: () => void;
  readonly #closing = new AbortController();
  readonly #stopListening: () => void;
  #limit = 0;
  /** Holds up to twice the limit, so that old records are removed in bulk. */
  #records: ConsumerRecord<Key, Value>[] = [];
  /** The copy that `read` returned last, unless a record has arrived since. */
  #copy: readonly ConsumerRecord<Key, Value>[] | undefined;
  #status: 'loading' | 'live' | 'closed' = 'loading';
  #error: Error | undefined;

  constructor(client: Client, topic: string, options: StreamOptions<Key, Value>, onChange: () => void) {
    this.#client = client;
    this.#onChange = onChange;
    this.#stopListening = client.onConnectionChange(onChange);
    void this.#consume(topic, options)
      .catch((error: unknown) => this.#report(error))
      .finally(() => {
        this.#status = 'closed';
        this.close();
        onChange();
      });
  }

  read(): StreamResult<Key, Value> {
    this.#copy ??= this.#records.slice(-this.#limit);
    const status = this.#status === 'live' && !this.#client.isConnected ? 'stale' : this.#status;
    return { records: this.#copy, status, error: this.#error };
  }

  close(): void {
    this.#stopListening();
    this.#closing.abort();
  }

  async #consume(topic: string, { limit = 100, ...options }: StreamOptions<Key, Value>): Promise<void> {
    this.#limit = checkRange('limit', limit, 1, limitMax);
    const consumer = this.#client.consumer({
      ...options,
      topics: [topic],
      signal: this.#closing.signal,
      onEvent: ({ type }) => type === 'topic-deleted' && this.#report(new Error(`topic '${topic}' was deleted`)),
    });
    for (;;) {
      try {
        await consumer.ready();
        this.#status = 'live';
        this.#onChange();
        for await (const { records } of consumer.batches()) this.#append(records);
        return;
      } catch (error) {
        if (!(error as MillraceError).retriable) throw error;
        this.#report(error);
        await new Promise((resolve) => setTimeout(resolve, retryMs));
      }
    }
  }

  #append(records: Iterable<ConsumerRecord<Key, Value>>): void {
    for (const iterator = records[Symbol.iterator](); ; ) {
      try {
        const { done, value } = iterator.next();
        if (done) break;
        if (this.#records.push(value) > 2 * this.#limit) this.#records = this.#records.slice(-this.#limit);
        this.#copy = undefined;
      } catch (error) {
        // A record that cannot be deserialized is reported and left out. The iterator continues after it.
        if ((error as Error).name !== 'RecordError') throw error;
        this.#report(error);
      }
    }
    this.#onChange();
  }

  #report(error: unknown): void {
    this.#error = toError(error);
    this.#onChange();
  }
}
