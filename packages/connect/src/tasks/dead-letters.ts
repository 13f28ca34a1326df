import { topicNameLengthMax } from '@millrace/protocol/topic-name';
import type { PartitionOffset } from '../api/records.js';
import type { ConnectorConfig } from '../config/connector-config.js';
import { DependencyError, messageOf } from '../errors.js';
import type { Attempt } from './context.js';
import { type EncodedRecord, prepareTopic, sizeOf } from './output-topics.js';

/** Kafka Connect's names for the step at which a record failed. */
export type Stage = 'TASK_POLL' | 'KEY_CONVERTER' | 'VALUE_CONVERTER' | 'TRANSFORMATION' | 'TASK_PUT' | 'KAFKA_PRODUCE';

export interface BadRecord {
  readonly record: EncodedRecord;
  readonly origin?: PartitionOffset;
  readonly stage: Stage;
  readonly error: unknown;
}

const reasonLengthMax = 2_000;
const truncatedSize = 16 * 1024;

/** Decides what happens to a task's bad records, and builds their dead letters with Kafka Connect's headers. */
export class DeadLetters {
  readonly #attempt: Attempt<ConnectorConfig>;
  #recordSizeMax: number | undefined;

  constructor(attempt: Attempt<ConnectorConfig>) {
    this.#attempt = attempt;
  }

  /** Returns the record to write to the dead-letter topic. Throws if the task must fail instead. */
  async letterFor(bad: BadRecord): Promise<EncodedRecord> {
    const { config, context } = this.#attempt;
    const { deadLetterTopic: topic, common } = config;
    if (bad.error instanceof DependencyError) throw bad.error;
    if (topic === undefined) throw new Error(`${describe(bad)}; to dead-letter such records, set errors.tolerance=all`);
    const isFirst = this.#recordSizeMax === undefined;
    if (isFirst || common['errors.log.enable']) context.log.warn(`${describe(bad)}; such records go to the topic ${topic}`);
    const replicationFactor = common['errors.deadletterqueue.topic.replication.factor'];
    this.#recordSizeMax ??= (await prepareTopic(this.#attempt, topic, { partitions: 1, replicationFactor })).sizeMax;

    const { key, value, headers = [] } = bad.record;
    const letter = { topic, key, value, headers: [...headers, ...this.#headers(bad)] };
    if (sizeOf(letter) <= this.#recordSizeMax) return letter;
    const truncate = (bytes: Uint8Array | null) => bytes && Buffer.from(bytes.subarray(0, truncatedSize));
    const keptHeaders = sizeOf({ topic, key: null, value: null, headers }) <= truncatedSize ? headers : [];
    return {
      topic,
      key: truncate(key),
      value: truncate(value),
      headers: [...keptHeaders, ...this.#headers(bad), header('truncated.from.bytes', sizeOf(bad.record))],
    };
  }

  #headers({ record, origin, stage, error }: BadRecord) {
    const { config, context } = this.#attempt;
    return [
      header('topic', shownTopic(record)),
      ...(origin ? [header('partition', origin.partition), header('offset', origin.offset)] : []),
      header('connector.name', context.name),
      header('task.id', context.taskId),
      header('stage', stage),
      header('exception.class.name', error instanceof Error ? error.name : 'Error'),
      header('exception.message', config.secrets.redact(messageOf(error)).slice(0, reasonLengthMax)),
    ];
  }
}

function header(name: string, value: string | number): readonly [string, Uint8Array] {
  return [`__connect.errors.${name}`, Buffer.from(String(value))];
}

/** A transform may have taken the topic's name from the data, so it can have any length. */
function shownTopic({ topic }: EncodedRecord): string {
  return topic.slice(0, topicNameLengthMax);
}

function describe({ record, origin, stage, error }: BadRecord): string {
  const subject = origin
    ? `the record at offset ${origin.offset} of ${origin.topic}-${origin.partition}`
    : `a record for ${shownTopic(record)}`;
  return `${subject} failed in ${stage}: ${messageOf(error)}`;
}
