// Turns changes into records in Debezium's envelope.

import { type Header, rawJson, type SourceRecord } from '../../../api/records.js';
import { keyHeaders } from '../types/names.js';
import type { SourceConfig } from './config.js';
import type { Row } from './pgoutput.js';
import type { TableFormat, Unconverted } from './table-format.js';

/** The transaction or snapshot that a change comes from. */
export interface Transaction {
  readonly id: number | null;
  readonly timeMicros: number;
  readonly previousCommitLsn: number | null;
  readonly snapshot: 'false' | 'true' | 'first_in_data_collection' | 'last_in_data_collection' | 'last';
  /** The replication origin, if the transaction was itself replicated from another server. */
  readonly origin?: { readonly name: string; readonly lsn: number };
}

export interface Change {
  /** Create, update, delete, truncate, or read by a snapshot. */
  readonly op: 'c' | 'u' | 'd' | 't' | 'r';
  readonly table: TableFormat;
  readonly transaction: Transaction;
  readonly lsn: number;
  readonly before: Row | undefined;
  readonly after: Row | undefined;
}

/** The JSON of an event's `source`, split at the two places where the change's LSN goes. */
interface SourceTemplate {
  readonly table: TableFormat;
  readonly transaction: Transaction;
  readonly start: string;
  readonly middle: string;
  readonly end: string;
}

/** The header of a dead letter that has the values which its event cannot express, as JSON by field name. */
const unconvertedHeader = '__millrace.unconverted';

/** Concatenates strings. Unlike `+`, `join` returns a flat string, which is cheaper to copy into many events. */
const flat = (...parts: readonly string[]) => parts.join('');

export class EventWriter {
  readonly #config: SourceConfig;
  readonly #connectorJson: string;
  readonly #databaseJson: string;
  #template: SourceTemplate | undefined;

  constructor(config: SourceConfig) {
    this.#config = config;
    this.#connectorJson = flat('"version":"millrace","connector":"postgresql","name":', JSON.stringify(config['topic.prefix']));
    this.#databaseJson = JSON.stringify(config['database.dbname']);
  }

  recordsOf(changes: readonly Change[], nowMs: number): SourceRecord[] {
    const records: SourceRecord[] = [];
    const ending = flat(`","ts_ms":${nowMs}`, `,"ts_us":${nowMs}000,"ts_ns":${nowMs}000000}`);
    const add = (record: SourceRecord, op: Change['op']) => {
      records.push(record);
      if (op === 'd' && this.#config['tombstones.on.delete'] && record.problem === undefined)
        records.push({ ...record, value: null, valueSchema: undefined });
    };
    for (const change of changes) {
      const { op, table, before, after } = change;
      if (this.#config['skipped.operations'].includes(op)) continue;
      if (before !== undefined && after !== undefined && table.isKeyChanged(before, after)) {
        const [deletion, creation] = this.#keyChangeOf(change, before, after, ending);
        add(deletion, 'd');
        add(creation, 'c');
      } else add(this.#recordOf(change, ending), op);
    }
    return records;
  }

  /** Returns the delete event and the create event for an update of a row's key. */
  #keyChangeOf(change: Change, before: Row, after: Row, ending: string): [SourceRecord, SourceRecord] {
    const header = (key: string, row: Row) => [{ key, value: change.table.keyJson(row, []) }];
    const creation = this.#recordOf({ ...change, op: 'c', before: undefined }, ending, header(keyHeaders.oldKey, before));
    // A sink moves the row to the key in this header, and relies on the create event for its new values.
    const newKey = creation.problem === undefined ? header(keyHeaders.newKey, after) : undefined;
    return [this.#recordOf({ ...change, op: 'd', after: undefined }, ending, newKey), creation];
  }

  #recordOf(change: Change, ending: string, headers?: readonly Header[]): SourceRecord {
    const { op, table, before, after } = change;
    const { start, middle, end } = this.#templateOf(change);
    const lsn = String(change.lsn);
    const row = after ?? before;
    const hasKey = row !== undefined && table.keySchema !== undefined;
    const unconverted: Unconverted = [];
    // A bad row has a value that its schema cannot express, such as a decimal NaN. The change that repairs or deletes it must not
    // be rejected for that old value. So problems in the old row count only if the table has no key, and the old values are all
    // that identifies the row.
    const beforeJson = table.rowJson(before, hasKey ? undefined : unconverted);
    const rows = `{"before":${beforeJson},"after":${table.rowJson(after, unconverted)}`;
    const record = {
      topic: table.topic,
      key: hasKey ? rawJson(table.keyJson(row, unconverted)) : null,
      keySchema: hasKey ? table.keySchema : undefined,
      value: rawJson(rows + start + lsn + middle + lsn + end + op + ending),
      valueSchema: table.valueSchema,
      headers,
    };
    if (unconverted.length === 0) return record;
    const texts = JSON.stringify(Object.fromEntries(unconverted.map(({ field, text }) => [field, text])));
    return {
      ...record,
      headers: [...(headers ?? []), { key: unconvertedHeader, value: texts }],
      problem: unconverted[0]?.problem,
    };
  }

  #templateOf({ table, transaction }: Change): SourceTemplate {
    if (this.#template?.table === table && this.#template.transaction === transaction) return this.#template;
    const { id, timeMicros, previousCommitLsn, snapshot, origin } = transaction;
    const previous = previousCommitLsn === null ? 'null' : `\\"${previousCommitLsn}\\"`;
    this.#template = {
      table,
      transaction,
      start: flat(
        `,"source":{${this.#connectorJson},"ts_ms":${Math.floor(timeMicros / 1000)},"snapshot":"${snapshot}"`,
        `,"db":${this.#databaseJson},"sequence":"[${previous},\\"`,
      ),
      middle: flat(`\\"]","ts_us":${timeMicros},"ts_ns":${timeMicros}000,`, table.nameJson, `,"txId":${id},"lsn":`),
      end: flat(
        `,"xmin":null,"origin":${JSON.stringify(origin?.name ?? null)},"origin_lsn":${origin?.lsn ?? null}}`,
        ',"transaction":null,"op":"',
      ),
    };
    return this.#template;
  }
}
