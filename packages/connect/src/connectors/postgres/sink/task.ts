// The sink task. Each batch is one database transaction that also stores the batch's offset, so each record takes effect exactly
// once. A rejected record is durable in the dead-letter topic before that transaction commits.

import type { PartitionOffset, SinkRecord } from '../../../api/records.js';
import type { SinkBatch, SinkContext, SinkPartition, SinkTask } from '../../../api/sink.js';
import { Database, errorCodeOf, quoteName } from '../database.js';
import { BadRecordError, isCausedByData } from './bad-record.js';
import { type SinkConfig, tableNameOf } from './config.js';
import { eventOf, isCaptured } from './event.js';
import { groupsOf } from './grouping.js';
import { StoredOffsets } from './offsets.js';
import { type Operation, operationsOf } from './operations.js';
import { runGroup } from './statements.js';
import { Targets } from './targets.js';

interface Planned {
  readonly record: SinkRecord;
  readonly operations: readonly Operation[];
  /** Whether the record is a captured change of a table that has a foreign key to itself. */
  readonly mayPrecedeParent: boolean;
}

/** The first record of a batch that cannot be written until the table or the settings change. */
interface Obstacle {
  readonly offset: number;
  readonly error: unknown;
}

// The timeout releases the locks of a frozen worker. Immediate constraints make a violation fail its own statement instead of
// the commit.
const begin = `BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL idle_in_transaction_session_timeout = '60s';
  SET CONSTRAINTS ALL IMMEDIATE`;

// Captured changes (those from change data capture) can bring a row before the row that it refers to: the source's snapshot is in
// key order, and a batch can end within a source transaction. The source has checked the foreign key already, so this turns the
// check and triggers off, as PostgreSQL's own replication does. Without the privilege it does nothing, and `#reject` explains a
// violation.
const actAsReplica = `DO $$ BEGIN SET LOCAL session_replication_role = replica;
  EXCEPTION WHEN insufficient_privilege THEN NULL; END $$`;
const foreignKeyViolation = '23503';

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

  async assign(partitions: readonly SinkPartition[]): Promise<PartitionOffset[]> {
    await this.#offsets.createTable();
    return this.#offsets.claim(partitions);
  }

  /** Applies a batch in one transaction. After an error the worker closes the task, which rolls the transaction back. */
  async write(batch: SinkBatch): Promise<void> {
    const { planned, obstacle } = await this.#plan(batch);
    // The records before an obstacle are committed now. The user may alter the table to get past the obstacle, and the older
    // records might not fit it afterwards.
    if (obstacle === undefined || planned.length > 0) {
      await this.#database.execute(planned.some((each) => each.mayPrecedeParent) ? `${begin}; ${actAsReplica}` : begin);
      await this.#offsets.advance({ ...batch, nextOffset: obstacle?.offset ?? batch.nextOffset });
      await this.#apply(planned);
      await this.#database.execute('COMMIT');
    }
    if (obstacle !== undefined) throw obstacle.error;
  }

  async close(): Promise<void> {
    this.#database.close();
  }

  async #plan({ records, partitionCount }: SinkBatch): Promise<{ planned: Planned[]; obstacle?: Obstacle }> {
    await this.#targets.forgetAltered(records);
    const planned: Planned[] = [];
    for (const record of records) {
      try {
        const event = eventOf(record);
        if (event.kind === 'truncate') await this.#assertTableIsNotShared(record);
        const target = await this.#targets.prepare(event);
        if (target === undefined) continue;
        const operations = operationsOf(event, target, this.#context.config, partitionCount === 1);
        planned.push({ record, operations, mayPrecedeParent: target.referencesItself && isCaptured(event) });
      } catch (error) {
        if (!(error instanceof BadRecordError)) return { planned, obstacle: { offset: record.origin.offset, error } };
        await this.#context.reject(record, error);
      }
    }
    return { planned };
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
      if (planned.length === 1) return this.#reject(first, error);
      const half = planned.length >> 1;
      await this.#apply(planned.slice(0, half));
      await this.#apply(planned.slice(half));
    }
  }

  #reject({ record, mayPrecedeParent }: Planned, error: unknown): Promise<void> {
    if (!mayPrecedeParent || errorCodeOf(error) !== foreignKeyViolation) return this.#context.reject(record, error);
    const grant = `GRANT SET ON PARAMETER session_replication_role TO ${quoteName(this.#context.config['database.user'])}`;
    const problem = `a row in ${record.topic} may arrive before the row that it refers to`;
    throw new Error(`${problem}. Drop the foreign key from the copy, or let the sink skip it with ${grant}`, { cause: error });
  }
}
