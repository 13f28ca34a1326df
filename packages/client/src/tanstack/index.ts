// An adapter for TanStack DB, a library with which a web page sorts, joins and totals local data. The application passes the
// result of `tableCollectionOptions` to that library's `createCollection`.
//
// The collection is fed by a Millrace *table* (`client.table`): a copy in the client of the latest value of each key of a topic,
// which the broker keeps up to date. Each key is one *row*, and each change of the table becomes an insert, update or delete in
// the collection. A table's status is `loading` at first, then `live` while it is known to be current, `stale` while it is not,
// and finally `closed`.

import type { CollectionConfig } from '@tanstack/db';
import type { Client, Table, TableOptions, TableRow, TableStatus } from '../core/index.js';
import type { Topic } from '../core/topic.js';

/** An item of the collection. */
export interface CollectionRow<Key, Value> extends TableRow<Value> {
  readonly key: Key;
}

/** The `utils` of the collection. TanStack DB's own status says only whether the first rows have arrived. */
export type TableUtils = {
  /** The table's status, or `loading` while the collection is not in use. */
  status(): TableStatus;
  lagMs(): number;
  /** Adds a listener, and returns a function that removes it. If an error has closed the table, the listener gets that too. */
  onStatus(listener: (status: TableStatus, error?: unknown) => void): () => void;
};

/**
 * Returns the options for `createCollection`. The table is open while the collection is in use. The collection is read-only, so
 * write with `client.update`, or ask a backend to with `client.request`.
 */
export function tableCollectionOptions<Key extends string | number = string, Value = Uint8Array>(
  client: Client,
  topic: Topic<Value>,
  options: TableOptions<Key, Value> = {},
): CollectionConfig<CollectionRow<Key, Value>, Key, never, TableUtils> & { readonly utils: TableUtils } {
  const listeners = new Set<Parameters<TableUtils['onStatus']>[0]>();
  let current: Table<Key, Value> | undefined;
  return {
    getKey: ({ key }) => key,
    utils: {
      status: () => current?.status ?? 'loading',
      lagMs: () => current?.lagMs ?? 0,
      onStatus: (listener) => {
        listeners.add(listener);
        return () => listeners.delete(listener);
      },
    },
    sync: {
      rowUpdateMode: 'full',
      sync: ({ begin, write, commit, markReady, markError }) => {
        const table = client.table(topic, options);
        let isWriting = false;
        let lastError: unknown;
        // The table emits the changes of one message from the broker synchronously. A microtask then commits them as one TanStack
        // DB transaction.
        const commitAll = () => {
          if (isWriting && table === current) void commit();
          isWriting = false;
        };
        current = table;
        table.on('change', ({ key, previous }) => {
          if (!isWriting) {
            begin();
            queueMicrotask(commitAll);
          }
          isWriting = true;
          const row = table.rows.get(key);
          if (row === undefined) return write({ type: 'delete', key });
          const { value, partition, offset, timestamp } = row;
          write({ type: previous === undefined ? 'insert' : 'update', value: { key, value, partition, offset, timestamp } });
        });
        table.on('error', (error) => {
          lastError = error;
        });
        let hasLoaded = false;
        table.on('status', (status) => {
          if (table !== current) return;
          commitAll();
          if (!hasLoaded && status === 'closed') markError(lastError);
          else if (!hasLoaded) markReady();
          hasLoaded = true;
          for (const listener of listeners) listener(status, status === 'closed' ? lastError : undefined);
        });
        return () => {
          current = undefined;
          void table.close();
        };
      },
    },
  };
}
