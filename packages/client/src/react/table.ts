import { useEffect } from 'react';
import type { Client, KeyFilter, Table, TableKey, TableOptions, TableRow } from '../core/index.js';
import { type Topic, withNames } from '../core/topic.js';
import {
  type Source,
  type SubscriptionOptions,
  type SubscriptionState,
  toError,
  useInitialData,
  useSubscription,
} from './subscription.js';

// The React hooks `useTable` and `useKey`. They wrap the SDK's `Table`, a map of the latest value of each key of a topic, which
// the node keeps up to date. The table changes in place, while React needs a new object to notice a change, so `TableSource`
// copies it when a row has changed. subscription.ts ties it to the component's lifetime.

export interface UseTableOptions<Key extends TableKey, Value>
  extends Omit<TableOptions<Key, Value>, 'signal'>,
    SubscriptionOptions {
  /** The rows to show on a server, and until the table has loaded: a map, or an array of key-value pairs. */
  readonly initialData?: Iterable<readonly [Key, Value]> | undefined;
}

export interface TableResult<Key, Value> extends SubscriptionState {
  /** A new map whenever a row has changed. Unchanged rows keep their value objects. */
  readonly data: ReadonlyMap<Key, Value>;
  /** The values of `data` with their offsets, for `ifOffset`. It lacks those of `initialData`. */
  readonly rows: ReadonlyMap<Key, TableRow<Value>>;
  readonly lagMs: number;
}

export interface KeyOptions<Value>
  extends Omit<UseTableOptions<string, Value>, 'filter' | 'last' | 'keyDeserializer' | 'initialData'> {
  /** The value to show on a server, and until the key has loaded. */
  readonly initialData?: Value | undefined;
}

export interface KeyResult<Value> extends SubscriptionState {
  /** Undefined while loading without `initialData`, and if the key does not exist. */
  readonly value: Value | undefined;
  /** The offset of the value's record, for `ifOffset`. Undefined while loading, and if the key does not exist. */
  readonly offset: number | undefined;
  readonly lagMs: number;
}

interface TableState<Key, Value> extends TableResult<Key, Value> {
  /** The JSON of the filter that the status refers to. */
  readonly filterJson?: string;
}

const noRows = new Map<never, never>();
const loading: TableState<never, never> = { data: noRows, rows: noRows, status: 'loading', lagMs: 0, error: undefined };
/** A table's lag also grows while nothing arrives, and no event reports that. */
const lagCheckMs = 1000;

/**
 * The latest value of each key of a topic. When the filter changes, the rows stay and are `stale` until the new ones have loaded.
 */
export function useTable<Key extends TableKey = string, Value = Uint8Array>(
  topic: Topic<Value>,
  options: UseTableOptions<Key, Value> = {},
): TableResult<Key, Value> {
  return useTableState([], topic, options);
}

/** The latest value of one key. Each call has a subscription of its own, so use `useTable` for a list. */
export function useKey<Value = Uint8Array>(topic: Topic<Value>, key: string, options: KeyOptions<Value> = {}): KeyResult<Value> {
  const initialData = options.initialData === undefined ? undefined : [[key, options.initialData] as const];
  const { data, rows, ...state } = useTableState<string, Value>([key], topic, {
    ...options,
    initialData,
    filter: { keys: [key] },
  });
  return { ...state, value: data.get(key), offset: rows.get(key)?.offset };
}

function useTableState<Key extends TableKey, Value>(
  identity: readonly unknown[],
  topic: Topic<Value>,
  { enabled, initialData, ...options }: UseTableOptions<Key, Value>,
): TableResult<Key, Value> {
  const [{ filterJson: loadedJson, ...state }, store] = useSubscription<TableState<Key, Value>, TableSource<Key, Value>>(
    [withNames(topic), options.intervalMs, options.last, ...identity],
    { enabled },
    loading,
    (client, onChange) => new TableSource(client, topic, options, onChange),
  );
  const filterJson = JSON.stringify(options.filter);
  // biome-ignore lint/correctness/useExhaustiveDependencies: the filter is compared as JSON.
  useEffect(() => store.source?.setFilter(options.filter), [store, filterJson]);
  const data = useInitialData([withNames(topic), options.last, filterJson], state.status, () =>
    initialData ? new Map(initialData) : undefined,
  );
  if (data !== undefined) return { ...state, data };
  // The table learns of a new filter only after the render.
  return state.status === 'live' && loadedJson !== filterJson ? { ...state, status: 'stale' } : state;
}

class TableSource<Key extends TableKey, Value> implements Source<TableState<Key, Value>> {
  readonly #open: (filter: KeyFilter | undefined) => Table<Key, Value>;
  readonly #onChange: () => void;
  readonly #lagTimer: ReturnType<typeof setInterval>;
  #table: Table<Key, Value> | undefined;
  #filterJson = '';
  #error: Error | undefined;
  /** The copy that `read` returned last, unless a row has changed since. */
  #data: Pick<TableResult<Key, Value>, 'data' | 'rows'> | undefined;
  #readLagMs = 0;

  constructor(client: Client, topic: Topic<Value>, options: TableOptions<Key, Value>, onChange: () => void) {
    const { onError = client.errorLog.onInvalid } = options;
    this.#open = (filter) => client.table(topic, { ...options, filter, onError });
    this.#onChange = onChange;
    this.#lagTimer = setInterval(() => this.#lagMs !== this.#readLagMs && onChange(), lagCheckMs);
    this.setFilter(options.filter);
  }

  /** If the table has failed, perhaps because of its filter, the next filter gets a new table. */
  setFilter(filter: KeyFilter | undefined): void {
    if (JSON.stringify(filter) === this.#filterJson) return;
    this.#filterJson = JSON.stringify(filter);
    this.#error = undefined;
    try {
      if (this.#table === undefined || this.#table.status === 'closed') this.#openTable(filter);
      else this.#table.setFilter(filter);
    } catch (error) {
      this.#error = toError(error);
      void this.#table?.close();
    }
    this.#onChange();
  }

  read(): TableState<Key, Value> {
    this.#data ??= { data: new Map(this.#table), rows: new Map(this.#table?.rows) };
    this.#readLagMs = this.#lagMs;
    const status = this.#table?.status ?? 'closed';
    return { ...this.#data, status, lagMs: this.#readLagMs, error: this.#error, filterJson: this.#filterJson };
  }

  close(): void {
    clearInterval(this.#lagTimer);
    void this.#table?.close();
  }

  get #lagMs(): number {
    return this.#table?.lagMs ?? 0;
  }

  #openTable(filter: KeyFilter | undefined): void {
    this.#table = this.#open(filter);
    this.#data = undefined;
    this.#table.on('status', this.#onChange);
    this.#table.on('change', () => {
      this.#data = undefined;
      this.#onChange();
    });
    this.#table.on('error', (error) => {
      this.#error = toError(error);
      this.#onChange();
    });
  }
}
