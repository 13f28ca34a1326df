// The connector's offsets: one for the position in the WAL, and one for each table whose snapshot is not complete.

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
};

export const notStarted: TableProgress = { rows: 0, order: '', lastKey: [] };

/** Holds the offsets as of the last batch that was handed to the worker, and the position that the worker has committed. */
export class Progress {
  position: Position = { lsn: 0, changes: 0 };
  /** The identifier of the PostgreSQL cluster that the position belongs to. */
  systemId: string | undefined;
  /** The timeline that the position belongs to. It is unknown until the first stream starts. */
  timeline: Timeline | undefined;
  readonly #server: string;
  readonly #pending = new Map<number, TableProgress>();
  #changedTables: SourceOffset[] = [];
  #durableLsn = 0;

  constructor(context: SourceContext<SourceConfig>) {
    this.#server = context.config['topic.prefix'];
    const stored = context.offsetOf({ server: this.#server });
    if (stored !== undefined) this.#restore(stored);
    for (const { partition, offset } of context.offsets) {
      const oid = partition['tableOid'];
      if (partition['server'] === this.#server && typeof oid === 'number') this.#pending.set(oid, offset as TableProgress);
    }
    context.onCommit((offsets) => {
      for (const { offset } of offsets) this.#durableLsn = Number(offset?.['lsn'] ?? this.#durableLsn);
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

  /** Combines records with the current offsets, which must describe the state after them. */
  batchOf(records: SourceBatch['records']): SourceBatch {
    const offset = { ...this.position, systemId: this.systemId ?? null, timeline: this.timeline ?? null };
    return { records, offsets: [...this.#changedTables.splice(0), { partition: { server: this.#server }, offset }] };
  }

  #restore(stored: JsonObject): void {
    const { lsn, changes = 0, systemId, timeline } = stored;
    if (typeof lsn !== 'number' || typeof changes !== 'number')
      throw new Error(`the stored offset ${JSON.stringify(stored)} is invalid: "lsn" and "changes" must be numbers`);
    this.position = { lsn, changes };
    this.systemId = typeof systemId === 'string' ? systemId : undefined;
    this.timeline = (timeline ?? undefined) as Timeline | undefined;
    this.#durableLsn = lsn;
  }
}
