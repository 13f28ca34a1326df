// Turns a source connector's batches into records that source-runner.ts can produce. Each record passes the transforms, the
// converters and the limits of its topic. One that fails is a "bad record": it is replaced by its dead letter in the same batch,
// or fails the task, as `errors.tolerance` says.

import { MillraceError } from '@millrace/client';
import { topicNameError } from '@millrace/protocol/topic-name';
import type { SourceRecord } from '../api/records.js';
import type { SourceBatch, SourceOffset } from '../api/source.js';
import type { SourceConfig } from '../config/connector-config.js';
import { isWorkerTopic } from '../control/status.js';
import { displayText } from '../data/json.js';
import { BoundedCache } from '../data/values.js';
import { DependencyError, messageOf } from '../errors.js';
import type { Attempt } from './context.js';
import { DeadLetters, type Stage } from './dead-letters.js';
import { type EncodedRecord, prepareTopic, sizeOf, type TopicLimits, whyRejected } from './output-topics.js';

export interface EncodedBatch {
  readonly records: EncodedRecord[];
  readonly offsets: readonly SourceOffset[];
  /** The estimated memory of the records. */
  size: number;
  deadLetterCount: number;
}

const recordOverhead = 200;

/** Transforms and converts a source's records. It waits only for a new topic, a new schema or a bad record. */
export class SourceEncoder {
  readonly #attempt: Attempt<SourceConfig>;
  readonly #deadLetters: DeadLetters;
  readonly #limitsByTopic = new BoundedCache<string, TopicLimits>();

  constructor(attempt: Attempt<SourceConfig>) {
    this.#attempt = attempt;
    this.#deadLetters = new DeadLetters(attempt);
  }

  async encode({ records, offsets }: SourceBatch): Promise<EncodedBatch> {
    const { transform, keyConverter, valueConverter } = this.#attempt.config;
    const batch: EncodedBatch = { records: [], offsets, size: 0, deadLetterCount: 0 };
    const topics = new Set<string>();
    const { tracing } = this.#attempt.worker.client;
    for (const original of records) {
      let stage: Stage = 'TRANSFORMATION';
      // A dead letter is made from the transformed record if there is one, so that it does not reveal fields that the transforms
      // have masked.
      let latest = original;
      try {
        const record = transform(original);
        if (record === null) continue;
        latest = record;
        stage = 'TASK_POLL';
        if (original.problem !== undefined) throw new Error(original.problem);
        const { topic, key = null, value = null } = record;
        // The topic is checked first, because the converters use its subjects.
        stage = 'KAFKA_PRODUCE';
        const limits = this.#limitsByTopic.get(topic) ?? (await this.#prepareTopic(topic));
        stage = 'KEY_CONVERTER';
        let keyBytes = key === null ? null : keyConverter.encode(topic, key, record.keySchema);
        if (keyBytes instanceof Promise) keyBytes = await keyBytes;
        stage = 'VALUE_CONVERTER';
        let valueBytes = value === null ? null : valueConverter.encode(topic, value, record.valueSchema);
        if (valueBytes instanceof Promise) valueBytes = await valueBytes;
        stage = 'KAFKA_PRODUCE';
        const encoded = encodedRecord(this.#withSchemaHeader(record), keyBytes, valueBytes);
        // The trace headers count towards the record's size.
        if (tracing !== undefined) encoded.headers = tracing.create(topic, encoded.headers);
        // The limits are read again before a record is rejected, because the topic may have been altered.
        const problem = whyRejected(encoded, limits) && whyRejected(encoded, await this.#prepareTopic(topic));
        if (problem !== undefined) throw new Error(problem);
        append(batch, encoded);
        topics.add(topic);
      } catch (error) {
        const record = encodedRecord(latest, readableBytes(latest.key), readableBytes(latest.value));
        append(batch, await this.#deadLetters.letterFor({ record, stage, error }));
        batch.deadLetterCount++;
      }
    }
    for (const topic of topics) this.#attempt.useTopic(topic);
    return batch;
  }

  #withSchemaHeader(record: SourceRecord): SourceRecord {
    const { connector, keyConverter, valueConverter } = this.#attempt.config;
    const { omitsSchema } = record.value === null ? keyConverter : valueConverter;
    const header = omitsSchema ? connector.schemaHeader?.(record) : undefined;
    return header === undefined ? record : { ...record, headers: [...(record.headers ?? []), header] };
  }

  async #prepareTopic(topic: string): Promise<TopicLimits> {
    const { worker, config, batching, permissions } = this.#attempt;
    const problem = topicNameError(topic);
    if (problem !== undefined) throw new Error(problem);
    if (isWorkerTopic(worker.group, topic)) throw new Error(`the topic ${topic} belongs to the workers`);
    await permissions.require('produce', [topic]).catch((error: unknown) => {
      throw new DependencyError(messageOf(error));
    });
    const limits = await prepareTopic(this.#attempt, topic, {
      partitions: config.source['topic.creation.default.partitions'],
      replicationFactor: config.source['topic.creation.default.replication.factor'],
      cleanupPolicy: config.source['topic.creation.default.cleanup.policy'],
    }).catch((error: unknown) => {
      // The name differs from that of an existing topic only by "." and "_". That makes it a bad record. Other errors are not the
      // fault of the record, which `DependencyError` says.
      if (error instanceof MillraceError && error.code === 'invalid-topic') throw error;
      throw new DependencyError(`cannot create or describe the topic ${topic}: ${messageOf(error)}`);
    });
    // The producer's batch size is fixed when the task starts. `batching` outlives this run, so the restarted task gets the new
    // size.
    if (limits.sizeMax < batching.sizeMax) {
      batching.sizeMax = limits.sizeMax;
      throw new DependencyError(`the topic ${topic} has a low max.message.bytes; the task continues with smaller batches`);
    }
    this.#limitsByTopic.set(topic, limits);
    return limits;
  }
}

function append(batch: EncodedBatch, record: EncodedRecord): void {
  batch.records.push(record);
  batch.size += sizeOf(record) + recordOverhead;
}

function encodedRecord(
  { topic, partition, timestamp, headers }: SourceRecord,
  key: Uint8Array | null,
  value: Uint8Array | null,
): EncodedRecord {
  const record: EncodedRecord = { topic, key, value };
  if (partition !== undefined) record.partition = partition;
  if (timestamp !== undefined) record.timestamp = timestamp;
  if (headers !== undefined) record.headers = headers.map((header) => [header.key, readableBytes(header.value)]);
  return record;
}

/** Encodes a value without a converter. */
function readableBytes(value: unknown): Uint8Array | null {
  if (value === null || value === undefined) return null;
  return Buffer.from(value instanceof Uint8Array ? value : displayText(value));
}
