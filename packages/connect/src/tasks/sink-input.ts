// The reading half of a sink task: its consumer, and the offsets of its partitions. sink-runner.ts takes batches from the queue
// and gives them to the sink.
//
// An offset is committed only once the records before it are durable in the external system. Say a buffering sink was given the
// records below offset 100, and offset 100 is a transaction marker, so the task has read up to 101. If the sink reports 80 as
// durable, the task commits 80. Once it reports 100, the task commits 101.

import type { ConsumerEvent, ConsumerRecord, GroupConsumer } from '@millrace/client';
import { partitionKey } from '@millrace/protocol/ids';
import type { PartitionOffset, TopicPartition } from '../api/records.js';
import type { SinkConfig } from '../config/connector-config.js';
import { isWorkerTopic, statusKeys } from '../control/status.js';
import { messageOf } from '../errors.js';
import { sinkGroupOf } from '../storage/generations.js';
import { BatchQueue } from './batch-queue.js';
import type { Attempt } from './context.js';

/** One period of owning a partition. Records that were read in an earlier period are never written. */
export interface Assignment extends TopicPartition {
  isOwned: boolean;
  /** The offset before which all records are durable in the external system. */
  writtenOffset?: number;
  /**
   * The offsets up to which the sink has buffered records. It is undefined while the sink buffers no records of this partition.
   */
  buffered?: BufferedOffsets | undefined;
  committedOffset?: number;
}

interface BufferedOffsets {
  /** The `nextOffset` of the latest batch that the sink was given. */
  readonly deliveredOffset: number;
  /**
   * The offset up to which the task has read. It exceeds `deliveredOffset` only by offsets without records, such as transaction
   * markers.
   */
  readonly readOffset: number;
}

export interface InputBatch {
  readonly assignment: Assignment;
  readonly records: readonly ConsumerRecord[];
  readonly nextOffset: number;
  readonly size: number;
}

interface RebalanceHooks {
  /** Returns the offsets that the sink has stored. */
  assign(partitions: readonly TopicPartition[]): Promise<readonly PartitionOffset[]>;
  /** Waits for the current write, and then calls the sink's `revoke`. Returns the offsets that the sink has made durable. */
  revoke(partitions: readonly TopicPartition[]): Promise<readonly PartitionOffset[]>;
}

const recordOverhead = 200;

/** A sink task's membership in its consumer group. It reads ahead into `queue`, and commits only what the sink has written. */
export class SinkInput {
  readonly queue: BatchQueue<InputBatch>;
  readonly consumer: GroupConsumer;
  readonly #attempt: Attempt<SinkConfig>;
  readonly #assignments = new Map<string, Assignment>();

  constructor(attempt: Attempt<SinkConfig>, topics: readonly (string | RegExp)[], hooks: RebalanceHooks) {
    const { worker, context } = attempt;
    this.#attempt = attempt;
    this.queue = new BatchQueue(context.signal);
    this.consumer = worker.client.consumer({
      group: sinkGroupOf(worker.group, context.name),
      topics,
      from: 'beginning',
      autoCommit: false,
      // The consumer would time only the loop that fills `queue`, and that loop also waits while the sink retries a write.
      // `SinkWatchdog` limits the sink's calls instead.
      maxPollIntervalMs: Number.POSITIVE_INFINITY,
      signal: context.signal,
      onPartitionsAssigned: (partitions) => this.#assign(partitions, hooks),
      onPartitionsRevoked: async (partitions) => {
        const released = this.#release(partitions);
        this.markDurable(await hooks.revoke(partitions), released);
        await this.commit(released);
      },
      onPartitionsLost: async (partitions) => {
        this.#release(partitions);
        await hooks.revoke(partitions);
      },
      onSkip: (skip) => this.#enqueue(skip, []),
      onEvent: (event) => this.#report(event),
    });
  }

  async read(): Promise<void> {
    for await (const batch of this.consumer.batches()) {
      this.#enqueue(batch, [...batch.records]);
      await this.queue.waitForSpace();
    }
  }

  /**
   * Applies the offsets that a buffering sink has reported. They never move an offset back, or past the records that the sink was
   * given.
   */
  markDurable(offsets: readonly PartitionOffset[], assignments: readonly Assignment[] = [...this.#assignments.values()]): void {
    const reported = new Map(offsets.map((each) => [partitionKey(each), each.offset]));
    for (const assignment of assignments) {
      const { buffered, writtenOffset = 0 } = assignment;
      const offset = reported.get(partitionKey(assignment));
      if (buffered === undefined || offset === undefined) continue;
      if (offset >= buffered.deliveredOffset) {
        assignment.writtenOffset = buffered.readOffset;
        assignment.buffered = undefined;
      } else if (offset > writtenOffset) assignment.writtenOffset = offset;
    }
  }

  /**
   * Commits the written offsets to the group. A failure is only logged: the next commit covers it, or the records are delivered
   * again.
   */
  async commit(assignments: readonly Assignment[] = [...this.#assignments.values()]): Promise<void> {
    const due = assignments.flatMap((assignment) => {
      const { writtenOffset: offset, committedOffset } = assignment;
      return offset === undefined || offset === committedOffset ? [] : [{ assignment, offset }];
    });
    if (due.length === 0) return;
    try {
      await this.consumer.commit(due.map(({ assignment: { topic, partition }, offset }) => ({ topic, partition, offset })));
      for (const { assignment, offset } of due) {
        assignment.committedOffset = offset;
        this.#markCommitted(assignment);
      }
    } catch (error) {
      this.#attempt.context.log.warn(`cannot commit offsets: ${messageOf(error)}`);
    }
  }

  async #assign(partitions: readonly TopicPartition[], hooks: RebalanceHooks): Promise<void> {
    const added = new Map(
      partitions.map((partition): [string, Assignment] => [partitionKey(partition), { ...partition, isOwned: true }]),
    );
    for (const [key, assignment] of added) this.#assignments.set(key, assignment);
    for (const stored of await hooks.assign(partitions)) {
      const assignment = added.get(partitionKey(stored));
      if (!assignment?.isOwned) continue;
      this.consumer.seek(stored.topic, stored.partition, { offset: stored.offset });
      assignment.writtenOffset = stored.offset;
    }
    const committed = await this.consumer.committed();
    for (const assignment of added.values()) {
      const { topic, partition } = assignment;
      if (committed.get(topic)?.has(partition)) this.#markCommitted(assignment);
      else if (assignment.writtenOffset === undefined) this.#startAtBeginning(assignment);
    }
  }

  /** Starts a partition for which neither the group nor the sink has an offset. Either it is new, or its offset has expired. */
  #startAtBeginning(assignment: Assignment): void {
    const { worker, context } = this.#attempt;
    const { topic, partition } = assignment;
    const offset = this.consumer.position(topic, partition)?.offset;
    if (offset === undefined) return;
    if (worker.statuses.records.get(statusKeys.committed(context.name, partitionKey(assignment))) !== undefined) {
      const problem = `the sink's offset for ${topic}-${partition} has expired (see offsets.retention.minutes) or was deleted`;
      if (offset === 0) context.log.warn(`${problem}; the sink reads all records again`);
      else this.#reportGap(topic, `${problem}, so it may not have read the deleted records before offset ${offset}`, offset);
    } else if (offset > 0)
      context.log.warn(`${topic}-${partition} starts at offset ${offset}, so the sink lacks its earlier records`);
    // Have the start position committed. Say it is 0, and retention deletes offsets 0 to 49 before the sink has written any. A
    // later task then notices the gap, instead of taking 50 as the beginning.
    if (!context.signal.aborted) assignment.writtenOffset = offset;
  }

  /** Notes in the status topic that the partition has had an offset, so that `#startAtBeginning` can tell if it has expired. */
  #markCommitted(assignment: Assignment): void {
    const { worker, context } = this.#attempt;
    void worker.statuses.set(statusKeys.committed(context.name, partitionKey(assignment)), true);
  }

  #release(partitions: readonly TopicPartition[]): readonly Assignment[] {
    const released = partitions.flatMap((partition) => this.#assignments.get(partitionKey(partition)) ?? []);
    for (const assignment of released) {
      assignment.isOwned = false;
      this.#assignments.delete(partitionKey(assignment));
    }
    return released;
  }

  #enqueue(position: TopicPartition & { readonly nextOffset: number }, records: readonly ConsumerRecord[]): void {
    const assignment = this.#assignments.get(partitionKey(position));
    if (assignment === undefined) return;
    let size = 0;
    for (const { key, value, headers } of records) {
      size += recordOverhead + (key?.length ?? 0) + (value?.length ?? 0);
      for (const header of headers) size += header.name.length + (header.value?.length ?? 0);
    }
    this.queue.add({ assignment, records, nextOffset: position.nextOffset, size });
  }

  #report(event: ConsumerEvent): void {
    if (event.type !== 'offset-out-of-range' && event.type !== 'truncated') return;
    const { topic, partition, requestedOffset, offset } = event;
    const problem =
      event.type === 'truncated'
        ? `${topic}-${partition} was truncated to offset ${offset}, after the sink had read up to ${requestedOffset}`
        : `offsets ${requestedOffset} to ${offset - 1} of ${topic}-${partition} were deleted before the sink read them`;
    this.#reportGap(topic, problem, offset);
  }

  /** Fails the task because it has missed records before `offset`, unless its settings allow it to skip them. */
  #reportGap(topic: string, problem: string, offset: number): void {
    const { worker, config, context, fail } = this.#attempt;
    if (isWorkerTopic(worker.group, topic)) return;
    const setting = 'consumer.override.auto.offset.reset';
    if (config.sink[setting] === 'earliest') context.log.warn(`${problem}; the sink continues at ${offset}`);
    else
      fail(
        new Error(
          `${problem}. To continue at offset ${offset}, set ${setting}=earliest, and repair the destination if it needs those records`,
        ),
      );
  }
}
