// Makes the PostgreSQL sink exactly-once. The sink stores each partition's next offset in a table of the target database, in the
// transaction that writes the records. So after a crash, the stored offset says exactly which records have been applied. task.ts
// calls `claim` when it is assigned partitions, and `advance` for each batch.

import { randomUUID } from 'node:crypto';
import type { PartitionOffset, TopicPartition } from '../../../api/records.js';
import type { SinkBatch, SinkPartition } from '../../../api/sink.js';
import type { Database } from '../database.js';
import { offsetsTableName as table } from './config.js';
import { define } from './targets.js';

/** A partition's row in the table. The offset and the topic's ID are null before the first write. */
type ClaimedRow = TopicPartition & { readonly offset: number | null; readonly topicId: string | null };

function recreatedError(topic: string): Error {
  const advice = `Delete its rows from ${table}, or set their topic_id to null if it is a copy with the same offsets`;
  return new Error(`the topic ${topic} was recreated after its offsets were stored. ${advice}`);
}

/**
 * The sink's offsets, in a table of the target database. Each partition's row names the task that claimed it last, and only that
 * task can advance it. A claim waits for the row lock of a transaction in flight, so it reads the offset after that transaction.
 */
export class StoredOffsets {
  readonly #database: Database;
  readonly #connector: string;
  readonly #owner = randomUUID();

  constructor(database: Database, connector: string) {
    this.#database = database;
    this.#connector = connector;
  }

  async isWritable(): Promise<boolean> {
    const sql = `SELECT WHERE coalesce(has_table_privilege(to_regclass($1), 'UPDATE'), has_schema_privilege(current_schema, 'CREATE'))`;
    return (await this.#database.execute(sql, [table])) > 0;
  }

  /** Creates the table unless it exists. It checks first, because even CREATE TABLE IF NOT EXISTS needs the CREATE privilege. */
  async createTable(): Promise<void> {
    if ((await this.#database.execute('SELECT WHERE to_regclass($1) IS NOT NULL', [table])) > 0) return;
    const columns = 'connector text, topic text, partition integer, topic_id text, next_offset bigint, owner uuid NOT NULL';
    await define(this.#database, `CREATE TABLE IF NOT EXISTS ${table} (${columns}, PRIMARY KEY (connector, topic, partition))`);
  }

  /** Fences the previous owners, and returns the offsets of the partitions that have one. Throws if a topic was recreated. */
  async claim(partitions: readonly SinkPartition[]): Promise<PartitionOffset[]> {
    const sql = `
      INSERT INTO ${table} (connector, owner, topic, partition) SELECT $1, $2, * FROM unnest($3::text[], $4::integer[])
      ON CONFLICT (connector, topic, partition) DO UPDATE SET owner = excluded.owner
      RETURNING topic, partition, next_offset::float8 AS "offset", topic_id AS "topicId"`;
    const columns = [partitions.map(({ topic }) => topic), partitions.map(({ partition }) => partition)];
    const rows = await this.#database.rows<ClaimedRow>(sql, [this.#connector, this.#owner, ...columns]);
    const topicIds = new Map(partitions.map(({ topic, topicId }) => [topic, topicId]));
    const recreated = rows.find(({ topic, topicId }) => topicId !== null && topicId !== topicIds.get(topic));
    if (recreated !== undefined) throw recreatedError(recreated.topic);
    return rows.flatMap(({ topic, partition, offset }) => (offset === null ? [] : [{ topic, partition, offset }]));
  }

  /** Stores the offset after a batch, and throws if this task is fenced. Call it in the transaction that writes the batch. */
  async advance({ topic, topicId, partition, records, nextOffset }: SinkBatch): Promise<void> {
    const sql = `
      UPDATE ${table} SET next_offset = $5, topic_id = coalesce(topic_id, $6)
      WHERE connector = $1 AND owner = $2 AND topic = $3 AND partition = $4 AND (coalesce(next_offset, 0) <= $7 OR topic_id <> $6)
      RETURNING topic_id AS "topicId"`;
    const first = records[0]?.origin.offset ?? nextOffset;
    const parameters = [this.#connector, this.#owner, topic, partition, nextOffset, topicId, first];
    const [row] = await this.#database.rows<{ topicId: string }>(sql, parameters);
    if (row === undefined)
      throw new Error(
        `this task is fenced: another task has claimed ${topic}-${partition}, or offset ${first} is already written`,
      );
    if (row.topicId !== topicId) throw recreatedError(topic);
  }

  /** The topics that any task of the connector has claimed. */
  async topics(): Promise<string[]> {
    const sql = `SELECT DISTINCT topic FROM ${table} WHERE connector = $1`;
    return (await this.#database.rows<{ topic: string }>(sql, [this.#connector])).map((row) => row.topic);
  }
}
