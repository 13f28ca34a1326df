// Turns changes into records in Debezium's envelope.

import { type Header, rawJson, type SourceRecord } from '../../../api/records.js';
import { keyHeaders } from '../types/names.js';
import type { SourceConfig } from './config.js';
import type { Row } from './pgoutput.js';
import type { TableFormat } from './table-format.js';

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
    const add = (change: Change, headers?: readonly Header[]) => {
      const record = this.#recordOf(change, ending, headers);
      records.push(record);
      if (change.op === 'd' && this.#config['tombstones.on.delete'])
        records.push({ ...record, value: null, valueSchema: undefined });
    };
    for (const change of changes) {
      const { op, table, before, after } = change;
      if (this.#config['skipped.operations'].includes(op)) continue;
      if (before !== undefined && after !== undefined && table.isKeyChanged(before, after)) {
        add({ ...change, op: 'd', after: undefined }, [{ key: keyHeaders.newKey, value: table.keyJson(after) }]);
        add({ ...change, op: 'c', before: undefined }, [{ key: keyHeaders.oldKey, value: table.keyJson(before) }]);
      } else add(change);
    }
    return records;
  }

  #recordOf(change: Change, ending: string, headers: readonly Header[] | undefined): SourceRecord {
    const { op, table, before, after } = change;
    const { start, middle, end } = this.#templateOf(change);
    const lsn = String(change.lsn);
    const rows = `{"before":${table.rowJson(before)},"after":${table.rowJson(after)}`;
    const row = after ?? before;
    const hasKey = row !== undefined && table.keySchema !== undefined;
    return {
      topic: table.topic,
      key: hasKey ? rawJson(table.keyJson(row)) : null,
      keySchema: hasKey ? table.keySchema : undefined,
      value: rawJson(rows + start + lsn + middle + lsn + end + op + ending),
      valueSchema: table.valueSchema,
      headers,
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
