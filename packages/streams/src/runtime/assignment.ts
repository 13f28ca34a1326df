import type { ConsumerEvent, GroupConsumer, TopicPartition } from '@millrace/client';
import { messageOf } from '@millrace/common/result';
import { partitionKey } from '@millrace/protocol/ids';
import { TopologyError } from '../errors.js';
import { type Context, isFatal, warn } from './context.js';
import { InputQueue } from './input-queue.js';
import { watchedPrepareOnly } from './stuck-calls.js';

// Connects an instance (one process of a streams application) to the consumer group that divides the input partitions among the
// instances. `TaskRunner` owns it.
//
// A newly assigned partition stays paused until its task has restored its state and calls `open`. When the group revokes a
// partition, the rebalance is held until the runner has committed, closed the task and called `releaseRevoked`. This is called
// the handover.

/** An input partition, from its assignment to this instance until it is revoked or lost. */
export interface Input extends TopicPartition {
  /** The group's committed offset, or else the start of the partition. */
  committedOffset: number;
  /** Time spent waiting for `mapAsync` in commits that were rolled back, since `committedOffset` last moved. */
  rolledBackWaitMs: number;
  /** Set when the group has asked for the partition back. */
  isRevoked: boolean;
  /** Set while a task reads the partition. Otherwise the partition is paused. */
  queue: InputQueue | undefined;
}

interface AssignmentListener {
  /** Partitions were added or revoked. */
  onChange(): void;
  /** A partition was lost without a handover, so it may already have another owner. */
  onLost(input: Input): void;
  onRecords(): void;
  onFailed(error: unknown): void;
}

/** The bytes that one `pull` moves into the queues before it stops. Its last batch may exceed them. */
const pullSize = 64 * 1024;

/** The instance's membership in the consumer group: tracks its partitions, and moves their records into the tasks' queues. */
export class Assignment {
  readonly consumer: GroupConsumer;
  readonly #context: Context;
  readonly #listener: AssignmentListener;
  readonly #inputs = new Map<string, Input>();
  readonly #batches: ReturnType<GroupConsumer['batches']>;
  /** The resolvers of pending `onPartitionsRevoked` callbacks. The rebalance waits until they are called. */
  readonly #handovers: (() => void)[] = [];
  #isPulling = false;
  #pullSizeLeft = 0;

  constructor(context: Context, listener: AssignmentListener) {
    this.#context = context;
    this.#listener = listener;
    this.consumer = context.client.consumer({
      group: context.settings.applicationId,
      topics: context.plan.subtopologies.flatMap(({ sourceTopics }) => sourceTopics),
      from: 'beginning',
      autoCommit: false,
      // The next batch is read only when the tasks have run out of records, and they may take any time to work through them.
      // stuck-calls.ts limits each call of user code instead.
      maxPollIntervalMs: Number.POSITIVE_INFINITY,
      keyDeserializer: watchedPrepareOnly(context.stuckCalls, context.plan.prepare),
      valueDeserializer: watchedPrepareOnly(context.stuckCalls, context.plan.prepare),
      assignor: 'copartitioned',
      onPartitionsAssigned: (partitions) => this.#add(partitions),
      onPartitionsRevoked: (partitions) => this.#revoke(partitions),
      // `#add` watches each partition's abort signal instead, because that also reports a loss during a handover.
      onPartitionsLost: () => undefined,
      onSkip: (skip) => this.#moveTo(skip, skip.nextOffset),
      onEvent: (event) => this.#handleEvent(event),
      onError: (error) => warn(context, `the consumer will try again: ${error.message}`),
    });
    this.#batches = this.consumer.batches();
  }

  get inputs(): readonly Input[] {
    return [...this.#inputs.values()];
  }

  get hasRevoked(): boolean {
    return this.#handovers.length > 0;
  }

  find(partition: TopicPartition): Input | undefined {
    return this.#inputs.get(partitionKey(partition));
  }

  /** Starts reading a partition at its committed offset. */
  open(input: Input): InputQueue {
    const { topic, partition, committedOffset: offset } = input;
    input.queue = new InputQueue(offset, (isPaused) => this.#setPaused(input, isPaused));
    this.consumer.seek(topic, partition, { offset });
    this.#setPaused(input, false);
    return input.queue;
  }

  stop(input: Input): void {
    if (input.queue !== undefined) this.#setPaused(input, true);
    input.queue = undefined;
  }

  /** Moves the next batches into their queues, as they arrive. */
  pull(): void {
    this.#pullSizeLeft = pullSize;
    if (!this.#isPulling) void this.#pull();
  }

  /** Hands the revoked partitions over. No task may be using them. */
  releaseRevoked(): void {
    for (const input of this.inputs) if (input.isRevoked) this.#inputs.delete(partitionKey(input));
    for (const resume of this.#handovers.splice(0)) resume();
  }

  /** Looks the committed offsets up again, after a commit whose outcome is unknown. */
  async reloadOffsets(): Promise<void> {
    const { inputs } = this;
    const committed = await this.consumer.committed();
    for (const input of inputs)
      input.committedOffset = committed.get(input.topic)?.get(input.partition)?.offset ?? input.committedOffset;
  }

  async close(): Promise<void> {
    await this.#batches.return?.();
    await this.consumer.close();
  }

  async #pull(): Promise<void> {
    this.#isPulling = true;
    try {
      while (this.#pullSizeLeft > 0) {
        const { done, value: batch } = await this.#batches.next();
        if (done) return;
        // The positions differ if there was a seek after the consumer returned the batch.
        const isCurrent = this.consumer.position(batch.topic, batch.partition)?.offset === batch.nextOffset;
        if (isCurrent) this.#pullSizeLeft -= this.find(batch)?.queue?.add(batch) ?? 0;
        this.#listener.onRecords();
      }
    } catch (cause) {
      // The consumer retries whatever can be retried, so this is always fatal.
      this.#listener.onFailed(isFatal(cause) ? cause : new Error(`cannot read the input: ${messageOf(cause)}`, { cause }));
    } finally {
      this.#isPulling = false;
    }
  }

  #add(partitions: readonly TopicPartition[]): void {
    for (const { topic, partition } of partitions) {
      const committedOffset = this.consumer.position(topic, partition)?.offset as number;
      const input: Input = { topic, partition, committedOffset, rolledBackWaitMs: 0, isRevoked: false, queue: undefined };
      this.#inputs.set(partitionKey(input), input);
      this.#setPaused(input, true);
      this.consumer.signal(topic, partition).addEventListener('abort', () => {
        if (this.find(input) !== input) return;
        this.#inputs.delete(partitionKey(input));
        this.#listener.onLost(input);
      });
    }
    this.#listener.onChange();
  }

  #revoke(partitions: readonly TopicPartition[]): Promise<void> {
    for (const input of partitions.flatMap((partition) => this.find(partition) ?? [])) input.isRevoked = true;
    return new Promise((resolve) => {
      this.#handovers.push(resolve);
      this.#listener.onChange();
    });
  }

  #setPaused(input: Input, isPaused: boolean): void {
    if (this.find(input) === input) this.consumer[isPaused ? 'pause' : 'resume'](input.topic, [input.partition]);
  }

  #moveTo(partition: TopicPartition, offset: number): void {
    const queue = this.find(partition)?.queue;
    if (queue !== undefined) queue.receivedOffset = offset;
    this.#listener.onRecords();
  }

  #handleEvent(event: ConsumerEvent): void {
    if (event.type === 'topic-deleted' || event.type === 'topic-recreated')
      this.#listener.onFailed(new TopologyError(`the topic ${event.topic} was deleted while the application was reading it`));
    if (event.type !== 'offset-out-of-range' && event.type !== 'truncated') return;
    warn(this.#context, `${partitionKey(event)} no longer has offset ${event.requestedOffset}; continuing at ${event.offset}`);
    this.#moveTo(event, event.offset);
  }
}
