import type { RawConfig } from '@millrace/connect/internal/api/config';
import type { SourceRecord } from '@millrace/connect/internal/api/records';
import { postgresSource } from '@millrace/connect/internal/connectors/postgres/source/connector';
import { stringifyJson } from '@millrace/connect/internal/data/json';
import { validateSettings } from '@millrace/connect/internal/testing/context';
import { SourceTestDriver } from '@millrace/connect/internal/testing/source-driver';
import { onTestFinished } from 'vitest';
import type { TestDatabase } from './database.js';
import { type ChangeEvent, RebuiltTable } from './rebuilt-table.js';

export const validateSource = (config: RawConfig) => validateSettings(postgresSource, config);

/** Runs the PostgreSQL source one batch at a time, so that a test decides exactly when it commits and when it crashes. */
export class SteppedSource extends SourceTestDriver {
  /** The records that `step` has committed. */
  readonly records: SourceRecord[] = [];
  readonly #database: TestDatabase;
  readonly #settings: Record<string, string>;

  constructor(database: TestDatabase, config: RawConfig = {}) {
    const settings = { ...database.sourceConfig, 'heartbeat.interval.ms': '0', 'status.update.interval.ms': '50', ...config };
    super(postgresSource, settings);
    this.#settings = settings;
    this.#database = database;
    onTestFinished(() => this.stop());
  }

  /** Changes settings for the next start. */
  reconfigure(config: RawConfig): void {
    Object.assign(this.#settings, config);
  }

  get committedLsn(): number {
    return Number(this.committedOffsets.find(({ offset }) => 'lsn' in offset)?.offset['lsn'] ?? 0);
  }

  get gauges(): Record<string, number> {
    return Object.fromEntries(this.observed.gauges);
  }

  get events(): ChangeEvent[] {
    return this.records.map(({ topic, key, value, headers = [] }) => ({
      topic,
      key: key === null ? null : stringifyJson(key),
      value: value as ChangeEvent['value'],
      headers: Object.fromEntries(headers.map((header) => [header.key, String(header.value)])),
    }));
  }

  rebuilt(table: string): string[] {
    const rebuilt = new RebuiltTable();
    for (const event of this.events) if (event.topic.endsWith(`.${table}`)) rebuilt.apply(event);
    return rebuilt.rows;
  }

  /** Reads and commits one batch. */
  async step(): Promise<void> {
    this.records.push(...(await this.read(0)));
    this.commit();
  }

  /** Commits at least `count` more records. */
  async take(count: number): Promise<void> {
    const total = this.records.length + count;
    while (this.records.length < total) await this.step();
  }

  /** Commits all snapshots and all earlier transactions, and leaves the task streaming. */
  async drain(): Promise<void> {
    // Writing to the WAL ensures that there is a next batch.
    await this.#database.query(`SELECT pg_logical_emit_message(true, 'drain', '')`);
    const lsn = await this.#database.flushedLsn();
    const isInSnapshot = () => this.committedOffsets.some(({ partition }) => 'tableOid' in partition);
    let wasInSnapshot = false;
    while (this.committedLsn < lsn || isInSnapshot()) {
      wasInSnapshot = isInSnapshot();
      await this.step();
    }
    if (wasInSnapshot) await this.drain();
  }
}
