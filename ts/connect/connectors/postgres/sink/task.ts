// The sink task. Each batch is one database transaction that also stores the batch's offset, so each record takes effect exactly
// once. A rejected record is durable in the dead-letter topic before that transaction commits.

import type { PartitionOffset, SinkRecord, TopicPartition } from '../../../api/records.js';
import type { SinkBatch, SinkContext, SinkTask } from '../../../api/sink.js';
import { Database } from '../database.js';
import { BadRecordError, isCausedByData } from './bad-record.js';
import { type SinkConfig, tableNameOf } from './config.js';
import { eventOf } from './event.js';
import { groupsOf } from './grouping.js';
import { StoredOffsets } from './offsets.js';
import { type Operation, operationsOf } from './operations.js';
import { runGroup } from './statements.js';
import { Targets } from './targets.js';

interface Planned {
  readonly record: SinkRecord;
  readonly operations: readonly Operation[];
}

// The timeout releases the locks of a frozen worker. Immediate constraints make a violation fail its own statement instead of
// the commit.
const begin = `BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL idle_in_transaction_session_timeout = '60s';
  SET CONSTRAINTS ALL IMMEDIATE`;

export class PostgresSinkTask implements SinkTask {
  readonly #context: SinkContext<SinkConfig>;
  readonly #database: Database;
  readonly #offsets: StoredOffsets;
  readonly #targets: Targets;

  static async open(context: SinkContext<SinkConfig>): Promise<SinkTask> {
    return new PostgresSinkTask(context, await Database.connect(context));
  }

  private constructor(context: SinkContext<SinkConfig>, database: Database) {
    this.#context = context;
    this.#database = database;
    this.#offsets = new StoredOffsets(database, context.name);
    this.#targets = new Targets(database, context);
  }

  async assign(partitions: readonly TopicPartition[]): Promise<PartitionOffset[]> {
    await this.#offsets.createTable();
    return this.#offsets.claim(partitions);
  }

  /** After an error the worker closes the task, which rolls the transaction back. */
  async write(batch: SinkBatch): Promise<void> {
    const planned = await this.#plan(batch);
    await this.#database.execute(begin);
    await this.#offsets.advance(batch);
    await this.#apply(planned);
    await this.#database.execute('COMMIT');
  }

  async close(): Promise<void> {
    this.#database.close();
  }

  async #plan({ records, partitionCount }: SinkBatch): Promise<Planned[]> {
    await this.#targets.forgetAltered(records);
    const planned: Planned[] = [];
    for (const record of records) {
      try {
        const event = eventOf(record);
        if (event.kind === 'truncate') await this.#assertTableIsNotShared(record);
        const target = await this.#targets.prepare(event);
        if (target) planned.push({ record, operations: operationsOf(event, target, this.#context.config, partitionCount === 1) });
      } catch (error) {
        if (!(error instanceof BadRecordError)) throw error;
        await this.#context.reject(record, error);
      }
    }
    return planned;
  }

  async #assertTableIsNotShared({ topic, origin }: SinkRecord): Promise<void> {
    const { config } = this.#context;
    if (!config['truncate.enabled']) return;
    const tableOf = (name: string) => tableNameOf(config, name).join('.');
    const other = (await this.#offsets.topics()).find((name) => name !== origin.topic && tableOf(name) === tableOf(topic));
    if (other === undefined) return;
    const advice = 'Give each topic its own table, or set truncate.enabled=false';
    throw new Error(`a truncate event in ${topic} would also remove the rows from ${other}. ${advice}`);
  }

  /** If the database rejects the records' data, this applies each half in turn, until it has found the bad records. */
  async #apply(planned: readonly Planned[]): Promise<void> {
    const [first] = planned;
    if (first === undefined) return;
    await this.#database.execute('SAVEPOINT attempt');
    try {
      for (const group of groupsOf(planned.flatMap(({ operations }) => operations))) await runGroup(this.#database, group);
      await this.#database.execute('RELEASE attempt');
    } catch (error) {
      if (!isCausedByData(error)) throw error;
      await this.#database.execute('ROLLBACK TO attempt; RELEASE attempt');
      if (planned.length === 1) return this.#context.reject(first.record, error);
      const half = planned.length >> 1;
      await this.#apply(planned.slice(0, half));
      await this.#apply(planned.slice(half));
    }
  }
}
