import { warn } from '../callbacks.js';
import { type Context, withRetries } from '../context.js';
import { topicOf } from '../descriptions.js';
import { type MillraceError, TimeoutError, UnknownTopicError } from '../errors.js';
import { topicNotFound } from '../recent-topics.js';
import type { RecordMetadata } from '../record.js';
import { isDeclared, type Topic, withNames } from '../topic.js';
import { contradiction, findOrCreate, newTopicOf } from '../topic-creation.js';
import type { OpenBatch } from './open-batch.js';
import type { ProducerSettings } from './options.js';
import { PartitionQueue } from './partition-queue.js';

// What a producer (producer.ts) keeps for each topic: the partition count, a queue of batches for each partition, and the records
// that cannot go into a batch yet, because the metadata has not arrived or the buffer is full.
//
// A visitor is a client with a limited token, typically a web page. A declaration is a topic that the application has described
// in code, with its settings. The producer warns if the existing topic contradicts it.

/** A record waiting for topic metadata or buffer space, or a prebuilt batch queued after such records. */
export interface DeferredWrite {
  /** The partition requested by the caller, if any. */
  readonly partition: number | undefined;
  /** Number of records. */
  readonly count: number;
  /** Estimated memory use in bytes. */
  readonly size: number;
  readonly isDeliveryWanted: boolean;
  append(): Promise<RecordMetadata> | undefined;
}

export interface PendingWrite extends DeferredWrite {
  resolve(delivery: RecordMetadata | Promise<RecordMetadata> | undefined): void;
  reject(error: unknown): void;
}

/**
 * A node rejects a visitor's record that is not in its key's partition, as happens once the topic has grown. The producer then
 * takes back that partition's batches, lets the other partitions finish, loads the partition count, and assigns the records
 * again. New records wait meanwhile, so each key keeps its order.
 */
export interface Repartitioning {
  readonly error: MillraceError;
  /** The batches that were taken back, none of which is stored. */
  readonly batches: Map<OpenBatch, PartitionQueue>;
  readonly queues: Set<PartitionQueue>;
  isLoading: boolean;
}

/** The producer's state for one topic: its metadata, partition queues and waiting records. */
export class TopicQueues {
  readonly name: string;
  /**
   * Indexed by partition. The array never shrinks: a recreated topic may have fewer partitions, but batches in the
   * remaining queues must still be settled.
   */
  readonly queues: PartitionQueue[] = [];
  /** 0 until the topic's metadata is loaded. */
  partitionsCount = 0;
  /** Waiting records in order. This is a Set because removing the first element of a large array moves all the others. */
  readonly waiting = new Set<PendingWrite>();
  /** Settles when the last waiting record is settled, or is added to a batch if it has no delivery promise. */
  lastWaiting: Promise<unknown> | undefined;
  /** Number of in-flight metadata requests that records are waiting for. */
  metadataRequestCount = 0;
  repartitioning: Repartitioning | undefined;
  #refreshing: Promise<void> | undefined;
  #refreshedAt = Number.NEGATIVE_INFINITY;
  /** The id of the topic that was last compared with the declaration. */
  #checkedId: string | undefined;
  readonly #topic: Topic;
  readonly #context: Context;
  readonly #settings: ProducerSettings;

  constructor(topic: Topic, context: Context, settings: ProducerSettings) {
    this.name = withNames(topic);
    this.#topic = topic;
    this.#context = context;
    this.#settings = settings;
  }

  get isKnown(): boolean {
    return this.partitionsCount > 0;
  }

  /** Whether a new record has to wait behind earlier ones. */
  get isBlocked(): boolean {
    return this.waiting.size > 0 || this.repartitioning !== undefined;
  }

  /** Refreshes stale metadata in the background, because partitions may be added. */
  refreshIfStale(now: number): void {
    if (now - this.#refreshedAt >= refreshAfterMs) this.refresh().catch(() => undefined);
  }

  /** Loads the topic's metadata, creating the topic if the server allows it. Concurrent calls share one request. */
  refresh(): Promise<void> {
    this.#refreshing ??= this.#fetchMetadata().finally(() => {
      this.#refreshing = undefined;
    });
    return this.#refreshing;
  }

  async #fetchMetadata(): Promise<void> {
    this.#refreshedAt = this.#context.clock.monotonicMs();
    let missing: { readonly sinceMs: number; readonly error: UnknownTopicError } | undefined;
    const found = await withRetries(this.#context, this.#settings.deliveryTimeoutMs, async (remainingMs) => {
      try {
        return await findOrCreate(this.#context, this.#topic, remainingMs);
      } catch (error) {
        // The last metadata request may start just before the deadline and time out. Report the missing topic, not that timeout.
        if (error instanceof TimeoutError && missing !== undefined) throw missing.error;
        // Connection errors are retried until the delivery timeout. A missing topic gets less time to appear.
        if (!(error instanceof UnknownTopicError)) throw error;
        const now = this.#context.clock.monotonicMs();
        missing ??= { sinceMs: now, error };
        if (now - missing.sinceMs < unknownTopicTimeoutMs) throw error;
        throw topicNotFound(this.name);
      }
    });
    const { partitions } = found;
    for (let partition = this.queues.length; partition < partitions.length; partition++) {
      this.queues.push(new PartitionQueue(this.name, partition, this.#context, this.#settings));
    }
    this.partitionsCount = partitions.length;
    if (!isDeclared(this.#topic) || this.#checkedId === String(found.topicId)) return;
    this.#checkedId = String(found.topicId);
    const error = contradiction(newTopicOf(this.#topic), topicOf(found));
    if (error !== undefined) warn(error);
  }
}

const refreshAfterMs = 60_000;
const unknownTopicTimeoutMs = 15_000;
