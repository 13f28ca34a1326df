// The step of the PostgreSQL source between decoding replication messages (pgoutput.ts) and writing records (events.ts). It pairs
// each changed row with its table's format and its transaction. After a reconnection, PostgreSQL sends a partly delivered
// transaction again from its start, and the `PositionTracker` says which of its changes to skip.

import type { ConnectorContext } from '../../../api/connector.js';
import { Catalog, displayName } from '../catalog.js';
import type { Database } from '../database.js';
import type { CapturedTables } from './captured-tables.js';
import { type SourceConfig, selectsTable } from './config.js';
import type { Change, Transaction } from './events.js';
import type { Message, Relation, RowMessage } from './pgoutput.js';
import type { PositionTracker } from './position.js';
import { waitUntilVisible } from './slot.js';
import { TableFormat, type TableLayout } from './table-format.js';

/** Turns the messages of one replication connection into the changes of selected tables that have not been delivered before. */
export class ChangeReader {
  readonly #context: ConnectorContext<SourceConfig>;
  readonly #database: Database;
  readonly #catalog: Catalog;
  readonly #captured: CapturedTables;
  readonly #tracker: PositionTracker;
  /** The format of each table, by OID. It is null for a table that the settings do not select. */
  readonly #tables = new Map<number, TableFormat | null>();
  #transaction: Transaction = { id: null, timeMicros: 0, previousCommitLsn: null, snapshot: 'false' };
  #previousCommitLsn: number | null = null;

  constructor(context: ConnectorContext<SourceConfig>, database: Database, captured: CapturedTables, tracker: PositionTracker) {
    this.#context = context;
    this.#database = database;
    this.#catalog = new Catalog(database);
    this.#captured = captured;
    this.#tracker = tracker;
  }

  async read(messages: readonly Message[]): Promise<Change[]> {
    const changes: Change[] = [];
    for (const message of messages) {
      if (this.#tracker.isAtEnd) break;
      if (message.kind === 'relation') this.#tables.set(message.oid, await this.#formatOf(message));
      else this.#handle(message, changes);
    }
    return changes;
  }

  #handle(message: Message, changes: Change[]): void {
    switch (message.kind) {
      case 'row':
        if (this.#tracker.countChange()) this.#add(message, changes);
        break;
      case 'truncate':
        if (!this.#tracker.countChange()) break;
        for (const oid of message.oids)
          this.#add({ op: 't', oid, lsn: message.lsn, before: undefined, after: undefined }, changes);
        break;
      case 'begin':
        this.#tracker.begin(message.commitLsn);
        this.#transaction = {
          id: message.id,
          timeMicros: message.timeMicros,
          previousCommitLsn: this.#previousCommitLsn,
          snapshot: 'false',
        };
        break;
      case 'origin':
        this.#transaction = { ...this.#transaction, origin: message };
        break;
      case 'commit':
        this.#tracker.commit(message.endLsn);
        this.#previousCommitLsn = message.endLsn;
        break;
      case 'keepalive':
        this.#tracker.keepalive(message.lsn);
    }
  }

  #add({ op, oid, lsn, before, after }: Omit<RowMessage, 'kind' | 'op'> & Pick<Change, 'op'>, changes: Change[]): void {
    const known = this.#tables.get(oid);
    if (known === undefined)
      throw new Error(`PostgreSQL sent a change of the table with OID ${oid} without describing the table`);
    if (known === null) return;
    const table = after === undefined ? known : known.allowingNullsOf(after);
    if (table !== known) this.#tables.set(oid, table);
    changes.push({ op, table, transaction: this.#transaction, lsn, before, after });
  }

  /**
   * Builds a table's format from a Relation message, which describes the table as it was at the change. The catalog may be newer,
   * so it supplies only what the message lacks, such as NOT NULL.
   */
  async #formatOf(relation: Relation): Promise<TableFormat | null> {
    await waitUntilVisible(this.#database, this.#transaction.id, this.#context.signal);
    const nullColumns = await this.#captured.observe(relation);
    if (!selectsTable(this.#context.config, relation)) return null;
    const current = await this.#catalog.table(relation.oid);
    const columns: TableLayout['columns'][number][] = [];
    for (const { name, typeOid, modifier } of relation.columns) {
      const { isNotNull = false, hasDefault = false } = current?.columns.find((column) => column.name === name) ?? {};
      columns.push({ name, type: await this.#catalog.type(typeOid, modifier), isNotNull, hasDefault });
    }
    const format = new TableFormat(
      { ...relation, columns, nullColumns, key: keyColumns(relation, current?.key ?? []) },
      this.#context,
    );
    if (format.keySchema === undefined && current?.key.length !== 0)
      this.#context.log.warn(
        `older changes of ${displayName(relation)} have no key, because the table was dropped or its key altered since`,
      );
    return format;
  }
}

function keyColumns(relation: Relation, currentKey: readonly string[]): readonly string[] {
  const identity = relation.columns.filter((column) => column.isIdentity).map((column) => column.name);
  if (relation.hasFullIdentity || identity.length === 0) return currentKey;
  return identity.sort((a, b) => currentKey.indexOf(a) - currentKey.indexOf(b));
}
