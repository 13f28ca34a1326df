// Buffers each partition's records as files in memory, and commits them together when they are large or old enough (see
// commits.ts).

import type { S3Client } from '@millrace/common/s3/client';
import { partitionKey } from '@millrace/protocol/ids';
import type { PartitionOffset, SinkRecord, TopicPartition } from '../../api/records.js';
import type { SinkBatch, SinkContext, SinkPartition, SinkTask } from '../../api/sink.js';
import { requireUsableChange, withChangeColumns } from './captured-rows.js';
import { CommitObject, type CompleteFile, type Position } from './commits.js';
import type { S3SinkConfig } from './config.js';
import { extensionOf, type OpenFile, type Row, RowFormatter } from './formats.js';
import { directoryOf, hiddenColumnCheck, objectKey } from './paths.js';

/** The records of a partition since its last commit. */
class Buffered {
  readonly startedAtMs = performance.now();
  /** The open files, by layout ID and then by directory. A new schema has a new layout, and so starts new files. */
  readonly #files = new Map<string, Map<string, { readonly key: string; readonly file: OpenFile }>>();
  #size = 0;
  #recordCount = 0;

  get size(): number {
    return this.#size;
  }

  get recordCount(): number {
    return this.#recordCount;
  }

  /** Adds a row to the open file for its layout and directory. If there is none, it starts one with the S3 key `key`. */
  add({ layout, content }: Row, directory: string, key: string, config: S3SinkConfig): void {
    const files = this.#files.get(layout.id) ?? new Map();
    const existing = files.get(directory);
    const file: OpenFile = existing?.file ?? layout.open(config);
    if (existing === undefined) this.#files.set(layout.id, files.set(directory, { key, file }));
    else this.#size -= file.size;
    file.add(content);
    this.#size += file.size;
    this.#recordCount++;
  }

  finish(): CompleteFile[] {
    return [...this.#files.values()].flatMap((files) =>
      [...files.values()].map(({ key, file }) => ({ key, content: file.finish() })),
    );
  }
}

interface OwnedPartition extends TopicPartition {
  readonly commits: CommitObject;
  readonly formatter: RowFormatter;
  /**
   * The position that the next commit will store. It follows the buffered records, and any that were skipped or dead-lettered.
   */
  position: Position | undefined;
  buffered: Buffered | undefined;
}

export class S3SinkTask implements SinkTask {
  readonly #context: SinkContext<S3SinkConfig>;
  readonly #bucket: S3Client;
  readonly #partitions = new Map<string, OwnedPartition>();
  /** The size of all partitions' buffers. */
  #size = 0;
  readonly #checkColumns: (columns: readonly string[]) => void;
  /** The topics for which the task has warned about values without a schema. */
  readonly #schemalessTopics = new Set<string>();

  constructor(context: SinkContext<S3SinkConfig>, bucket: S3Client) {
    this.#context = context;
    this.#bucket = bucket;
    this.#checkColumns = hiddenColumnCheck(context.config);
  }

  async assign(partitions: readonly SinkPartition[]): Promise<readonly PartitionOffset[]> {
    for (const { topic, partition, topicId } of partitions) {
      const commits = new CommitObject(this.#bucket, this.#context, { topic, partition });
      await commits.claim();
      const formatter = new RowFormatter();
      const owned = { topic, partition, commits, formatter, position: commits.position, buffered: undefined };
      requireSameTopic(owned, topicId);
      this.#partitions.set(partitionKey(owned), owned);
    }
    return this.#committedOffsets();
  }

  /** Discards the partitions' buffers, because writing them would give small files. The next owner reads those records again. */
  async revoke(partitions: readonly TopicPartition[]): Promise<readonly PartitionOffset[]> {
    const offsets = this.#committedOffsets();
    for (const key of partitions.map(partitionKey)) {
      this.#size -= this.#partitions.get(key)?.buffered?.size ?? 0;
      this.#partitions.delete(key);
    }
    return offsets;
  }

  async write(batch: SinkBatch): Promise<void> {
    const { config } = this.#context;
    const { topicId, records, nextOffset } = batch;
    const owned = this.#partitions.get(partitionKey(batch)) as OwnedPartition;
    requireContinuation(owned, batch);
    for (const [index, record] of records.entries()) {
      requireUsableChange(record, config, batch.partitionCount);
      owned.buffered ??= new Buffered();
      await this.#add(owned, owned.buffered, record);
      // The position also passes the records that a transform has dropped, such as the tombstone after a delete event.
      owned.position = { topicId, nextOffset: records[index + 1]?.origin.offset ?? nextOffset };
      const { size, recordCount } = owned.buffered;
      if (size >= config['flush.bytes'] || recordCount === config['flush.size']) await this.#flush(owned);
      while (this.#size >= config['buffer.bytes']) await this.#flush(this.#largest());
    }
    // The offset can move without a record, as past a transaction marker. An empty buffer makes `preCommit` commit it on
    // schedule.
    if (owned.position?.nextOffset !== nextOffset) owned.buffered ??= new Buffered();
    owned.position = { topicId, nextOffset };
  }

  async preCommit(): Promise<readonly PartitionOffset[]> {
    const { config, gauge } = this.#context;
    const dueMs = performance.now() - config['rotate.schedule.interval.ms'];
    let recordCount = 0;
    for (const owned of this.#partitions.values()) {
      if (owned.buffered !== undefined && owned.buffered.startedAtMs <= dueMs) await this.#flush(owned);
      recordCount += owned.buffered?.recordCount ?? 0;
    }
    gauge('s3_buffered_bytes', this.#size);
    gauge('s3_buffered_records', recordCount);
    return this.#committedOffsets();
  }

  async close(): Promise<void> {
    this.#bucket.close();
  }

  /**
   * Buffers or rejects a record. Every check happens here, because a record cannot be rejected after its batch has been written.
   */
  #add({ formatter }: OwnedPartition, buffered: Buffered, record: SinkRecord): Promise<void> | undefined {
    const { config, reject } = this.#context;
    if (record.value === null && config.content === 'value') {
      if (config['behavior.on.null.values'] === 'ignore') return undefined;
      return reject(record, new Error('it is a tombstone; set behavior.on.null.values=ignore, or content=record to write it'));
    }
    let row: Row;
    let directory: string;
    let key: string;
    try {
      row = formatter.format(withChangeColumns(record, config), config);
      this.#checkColumns(row.columns);
      directory = directoryOf(record, config);
      key = objectKey(directory, record.origin, extensionOf(config));
    } catch (error) {
      return reject(record, error);
    }
    this.#reportSchemaless(record);
    const sizeBefore = buffered.size;
    buffered.add(row, directory, key, config);
    this.#size += buffered.size - sizeBefore;
    return undefined;
  }

  #reportSchemaless({ value, valueSchema, origin }: SinkRecord): void {
    const { config, log } = this.#context;
    const isSchemaless = config['format.class'] === 'parquet' && value !== null && valueSchema === undefined;
    if (!isSchemaless || this.#schemalessTopics.has(origin.topic)) return;
    this.#schemalessTopics.add(origin.topic);
    log.warn(
      `values of ${origin.topic} have no schema that Connect can describe, so they are written as JSON in the column "value"`,
    );
  }

  /** Finishes a partition's open files, and commits them with its position. */
  async #flush(owned: OwnedPartition): Promise<void> {
    const { buffered, position } = owned;
    if (buffered === undefined || position === undefined) throw new Error(`${partitionKey(owned)} has no buffer to write`);
    const files = buffered.finish();
    this.#size -= buffered.size;
    owned.buffered = undefined;
    await owned.commits.commit(position, files);
  }

  #largest(): OwnedPartition {
    const sizeOf = ({ buffered }: OwnedPartition) => buffered?.size ?? 0;
    return [...this.#partitions.values()].reduce((largest, each) => (sizeOf(each) > sizeOf(largest) ? each : largest));
  }

  #committedOffsets(): PartitionOffset[] {
    return [...this.#partitions.values()].flatMap(({ topic, partition, commits: { position } }) =>
      position === undefined ? [] : [{ topic, partition, offset: position.nextOffset }],
    );
  }
}

/** Throws if the partition's position belongs to an earlier topic of the same name. */
function requireSameTopic({ topic, position, commits }: OwnedPartition, topicId: string): void {
  if (position === undefined || position.topicId === topicId) return;
  const advice = `move the old topic's files away and then delete the objects in ${commits.directoryUrl}, or use another topics.dir`;
  throw new Error(`the topic ${topic} was recreated after its files were written; ${advice}`);
}

/** Throws unless the batch follows what the partition has already committed or buffered. */
function requireContinuation(owned: OwnedPartition, { topic, topicId, records, nextOffset }: SinkBatch): void {
  requireSameTopic(owned, topicId);
  const expected = owned.position?.nextOffset ?? 0;
  const offset = records[0]?.origin.offset ?? nextOffset;
  if (offset < expected)
    throw new Error(
      `${topic} went back from offset ${expected} to ${offset}; to write it again, create a new connector with another topics.dir`,
    );
}
