// What the PostgreSQL source must remember across restarts. It is stored as Connect source offsets, which are committed in one
// transaction with the records. There is one offset for the position in the WAL, one for each name of a captured table (a table
// whose changes go to a topic), and one for each table whose snapshot is not complete.
//
// The task changes a `Progress` as it reads, and `batchOf` attaches the changed offsets to the next batch of records.

import type { JsonObject } from '../../../api/records.js';
import type { SourceBatch, SourceContext, SourceOffset } from '../../../api/source.js';
import type { SourceConfig } from './config.js';
import type { Position } from './position.js';
import type { Timeline } from './timeline.js';

export type TableProgress = {
  /** The rows delivered so far. */
  readonly rows: number;
  /** The definition of the key by which the rows are ordered. It is empty if the table has no key. */
  readonly order: string;
  /** The key of the last delivered row. */
  readonly lastKey: readonly string[];
  /** Whether the topic has older rows, which a truncate event must remove first. */
  readonly replacesRows?: boolean;
};

/**
 * The table that a name, and so a topic, last referred to. It is kept after a DROP TABLE, because the topic still has the rows.
 */
export type CapturedTable = {
  readonly oid: number;
  /** Whether the topic has received every change of the table since its snapshot was scheduled. */
  readonly isCurrent: boolean;
  /** A hash of the file numbers of the table and its partitions. It changes when the table is rewritten. */
  readonly files: string;
  /** The highest column number when `files` was read. */
  readonly lastColumn: number;
  /** The numbers of the columns that were added during the capture and were then null in all rows. */
  readonly nullColumns: readonly number[];
};

export const notStarted: TableProgress = { rows: 0, order: '', lastKey: [] };

/** Holds the offsets as of the last batch that was handed to the worker, and the position that the worker has committed. */
export class Progress {
  position: Position = { lsn: 0, changes: 0 };
  /** The identifier of the PostgreSQL cluster that the position belongs to. */
  systemId: string | undefined;
  /** The timeline that the position belongs to. It is unknown until the first stream starts. */
  timeline: Timeline | undefined;
  /** The highest OID of a table that existed when the captured tables were last updated. A table with a higher one is newer. */
  oidMax = 0;
  /** Whether a transaction may still be open that wrote to a table before it was published. */
  awaitsEarlierWrites = false;
  readonly #captured = new Map<string, CapturedTable>();
  readonly #server: string;
  readonly #pending = new Map<number, TableProgress>();
  #changedTables: SourceOffset[] = [];
  #durableLsn = 0;
  #onCommit: ((offsets: readonly SourceOffset[]) => void) | undefined;

  constructor(context: SourceContext<SourceConfig>) {
    this.#server = context.config['topic.prefix'];
    const stored = context.offsetOf({ server: this.#server });
    if (stored !== undefined) this.#restore(stored);
    for (const { partition, offset } of context.offsets) {
      const { server, tableOid, table } = partition;
      if (server !== this.#server) continue;
      if (typeof tableOid === 'number') this.#pending.set(tableOid, offset as TableProgress);
      if (typeof table === 'string') this.#captured.set(table, offset as CapturedTable);
    }
    context.onCommit((offsets) => {
      for (const { offset } of offsets) this.#durableLsn = Number(offset?.['lsn'] ?? this.#durableLsn);
      this.#onCommit?.(offsets);
    });
  }

  get isFirstStart(): boolean {
    return this.position.lsn === 0;
  }

  /** The LSN that the worker has committed. No later one may be confirmed to PostgreSQL. */
  get durableLsn(): number {
    return this.#durableLsn;
  }

  /** The tables whose snapshot is not complete, by OID. */
  get pending(): ReadonlyMap<number, TableProgress> {
    return this.#pending;
  }

  /** Records how far a table's snapshot has come. Null marks it as complete. */
  setTable(oid: number, progress: TableProgress | null): void {
    if (progress === null) this.#pending.delete(oid);
    else this.#pending.set(oid, progress);
    this.#changedTables.push({ partition: { server: this.#server, tableOid: oid }, offset: progress });
  }

  /** The tables that are or were captured, by SCHEMA.TABLE. */
  get captured(): ReadonlyMap<string, CapturedTable> {
    return this.#captured;
  }

  setCaptured(name: string, table: CapturedTable): void {
    this.#captured.set(name, table);
    this.#changedTables.push({ partition: { server: this.#server, table: name }, offset: table });
  }

  /** Resolves when the worker has committed `batch`. No later batch may be yielded until then. */
  whenCommitted(batch: SourceBatch): Promise<void> {
    const position = batch.offsets.at(-1);
    return new Promise((resolve) => {
      this.#onCommit = (offsets) => {
        if (offsets.some((offset) => offset === position)) resolve();
      };
    });
  }

  /** Combines records with the current offsets, which must describe the state after them. */
  batchOf(records: SourceBatch['records']): SourceBatch {
    const { position, systemId = null, timeline = null, oidMax, awaitsEarlierWrites } = this;
    const offset = { ...position, systemId, timeline, oidMax, ...(awaitsEarlierWrites && { awaitsEarlierWrites }) };
    return { records, offsets: [...this.#changedTables.splice(0), { partition: { server: this.#server }, offset }] };
  }

  #restore(stored: JsonObject): void {
    const { lsn, changes = 0, systemId, timeline, oidMax } = stored;
    if (typeof lsn !== 'number' || typeof changes !== 'number')
      throw new Error(`the stored offset ${JSON.stringify(stored)} is invalid: "lsn" and "changes" must be numbers`);
    this.position = { lsn, changes };
    this.systemId = typeof systemId === 'string' ? systemId : undefined;
    this.timeline = (timeline ?? undefined) as Timeline | undefined;
    // Without the stored value, no table counts as newer.
    this.oidMax = typeof oidMax === 'number' ? oidMax : 2 ** 32;
    this.awaitsEarlierWrites = stored['awaitsEarlierWrites'] === true;
    this.#durableLsn = lsn;
  }
}
