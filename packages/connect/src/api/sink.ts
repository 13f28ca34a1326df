// Sink connectors copy records from topics into an external system.

import type { ConfigOf, Fields } from './config.js';
import type { ConnectorDefinition, TaskContext } from './connector.js';
import type { PartitionOffset, SinkRecord, TopicPartition } from './records.js';

/** A partition that a sink task reads. */
export interface SinkPartition extends TopicPartition {
  /** The ID of the topic. It changes when the topic is deleted and recreated, which makes stored offsets meaningless. */
  readonly topicId: string;
}

/**
 * Consecutive committed records of one partition. `records` is empty if only the offset has moved, as past a transaction marker
 * or a dead letter.
 */
export interface SinkBatch extends SinkPartition {
  readonly records: readonly SinkRecord[];
  /** The offset at which the partition continues after this batch. An exactly-once sink stores it atomically with the records. */
  readonly nextOffset: number;
  /** How many partitions the topic has. Records are ordered only within one. */
  readonly partitionCount: number;
}

export interface SinkContext<Config> extends TaskContext<Config> {
  /**
   * Reports a record of the current batch that can never be written. With `errors.tolerance=all`, this resolves once the record
   * is durable in the dead-letter topic, so await it before storing an offset. Otherwise it rejects, which fails the task.
   */
  reject(record: SinkRecord, reason: unknown): Promise<void>;
  /**
   * Waits before a retry, and rejects if the task stops. `consumer.override.max.poll.interval.ms` starts again after the wait.
   * Unlike `heartbeat`, this is not progress, so a task that only retries is still reported as stalled.
   */
  backOff(delayMs: number): Promise<void>;
}

/** The worker calls one method at a time. If a method throws, the task is closed and restarted. */
export interface SinkTask {
  /**
   * Called before the first batch of newly assigned partitions. A sink that stores offsets returns the `nextOffset` that it has
   * for each, and reading resumes there. Other partitions resume at the consumer group's offset. A previous owner that was frozen
   * may still call `write`, so such a sink must also check its stored offset in each of its transactions.
   *
   * The worker commits the returned offsets to the group. Throw if an offset was stored with another `topicId`, or the group
   * would skip the first records of the new topic.
   */
  assign?(partitions: readonly SinkPartition[]): Promise<readonly PartitionOffset[]>;
  /**
   * Without `preCommit`, this resolves when the records are durable in the external system, and the worker then commits the
   * group's offset. With `preCommit`, it may buffer them. It must then limit its own memory, by not resolving until a full buffer
   * has been written.
   */
  write(batch: SinkBatch): Promise<void>;
  /**
   * Called about once a second, even if no records arrive, so the sink can write the buffers that are due. Returns, for each
   * partition that has one, the offset before which all records are durable. The worker commits only these offsets.
   */
  preCommit?(): Promise<readonly PartitionOffset[]>;
  /**
   * Called when partitions move to another task, which may already own them. The sink must empty their buffers. It either
   * discards the records, which the next owner reads again, or writes them and returns their offsets as `preCommit` does. It is
   * not called when the task stops.
   */
  revoke?(partitions: readonly TopicPartition[]): Promise<readonly PartitionOffset[]>;
  close?(): Promise<void>;
}

export interface SinkConnector<Declared extends Fields = Fields> extends ConnectorDefinition<Declared> {
  readonly kind: 'sink';
  open(context: SinkContext<ConfigOf<Declared>>): Promise<SinkTask> | SinkTask;
}

export function defineSink<Declared extends Fields>(definition: Omit<SinkConnector<Declared>, 'kind'>): SinkConnector<Declared> {
  return { ...definition, kind: 'sink' };
}
