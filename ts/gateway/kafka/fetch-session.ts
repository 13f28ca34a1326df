import type { Decoded, Encodable } from '../../wire/kafka/field.js';
import type { fetch } from '../../wire/kafka/schema/01-fetch.js';

export type FetchRequest = Decoded<typeof fetch.request.fields>;
export type FetchResponse = Encodable<typeof fetch.response.fields>;
export type TopicRequest = FetchRequest['topics'][number];
export type PartitionRequest = TopicRequest['partitions'][number];
export type TopicResponse = FetchResponse['responses'][number];
export type PartitionResponse = TopicResponse['partitions'][number];
type ForgottenTopic = FetchRequest['forgottenTopicsData'][number];

/** Identifies a topic. A session uses either names or ids for all of its topics. */
type TopicName = Pick<TopicRequest, 'topic' | 'topicId'>;

interface Topic extends TopicName {
  readonly partitions: Map<number, Partition>;
}

interface Partition {
  readonly parent: Topic;
  request: PartitionRequest;
  /** The values last sent to the client. */
  highWatermark: number;
  logStart: number;
}

/** Estimated bytes of memory per topic and per partition, including their map entries. */
const topicSize = 768;
const partitionSize = 384;

/** An upper estimate of the memory that a session for these topics would use. */
export function sessionSizeOf(topics: readonly TopicRequest[]): number {
  return topics.reduce((sum, { topic, partitions }) => sum + sizeOfTopic(topic) + partitions.length * partitionSize, 0);
}

function sizeOfTopic(name: string): number {
  return topicSize + 2 * name.length;
}

/**
 * An incremental fetch session (KIP-227). Remembers the partitions that a client fetches and the offsets last reported for
 * each, so that requests and responses need to carry only changes.
 */
export class FetchSession {
  readonly id: number;
  readonly isById: boolean;
  /** The name of the principal that opened the session. */
  readonly owner: string;
  readonly createdMs: number;
  usedMs: number;
  /** The epoch that the next request must carry. */
  epoch = 1;
  #size = 0;
  readonly #topics = new Map<string, Topic>();
  /**
   * The fetch order. A partition that returns records moves to the end, so that a few busy partitions cannot starve the
   * others.
   */
  readonly #order = new Set<Partition>();

  constructor(id: number, isById: boolean, nowMs: number, owner: string) {
    this.id = id;
    this.owner = owner;
    this.isById = isById;
    this.createdMs = nowMs;
    this.usedMs = nowMs;
  }

  get isEmpty(): boolean {
    return this.#order.size === 0;
  }

  /** Estimated memory use, in bytes. */
  get size(): number {
    return this.#size;
  }

  /** Adds partitions to the session, or updates the fetch offsets of those already in it. */
  addOrUpdate(topics: readonly TopicRequest[]): void {
    for (const { topic, topicId, partitions } of topics) {
      if (partitions.length === 0) continue;
      const entry = this.#topic({ topic, topicId });
      for (const wanted of partitions) this.#addOrUpdate(entry, wanted);
    }
  }

  #topic({ topic, topicId }: TopicName): Topic {
    const key = this.#keyOf({ topic, topicId });
    const existing = this.#topics.get(key);
    if (existing !== undefined) return existing;
    const added = { topic, topicId, partitions: new Map() };
    this.#topics.set(key, added);
    this.#size += sizeOfTopic(topic);
    return added;
  }

  #keyOf({ topic, topicId }: TopicName): string {
    return this.isById ? topicId : topic;
  }

  #addOrUpdate(parent: Topic, wanted: PartitionRequest): void {
    const existing = parent.partitions.get(wanted.partition);
    if (existing !== undefined) {
      existing.request = wanted;
      return;
    }
    const added = { parent, request: wanted, highWatermark: notSent, logStart: notSent };
    parent.partitions.set(wanted.partition, added);
    this.#order.add(added);
    this.#size += partitionSize;
  }

  forget(topics: readonly ForgottenTopic[]): void {
    for (const { topic, topicId, partitions } of topics) {
      const key = this.#keyOf({ topic, topicId });
      const existing = this.#topics.get(key);
      if (existing === undefined) continue;
      for (const partition of partitions) this.#forget(existing, partition);
      if (existing.partitions.size > 0) continue;
      this.#topics.delete(key);
      this.#size -= sizeOfTopic(existing.topic);
    }
  }

  #forget({ partitions }: Topic, number: number): void {
    const partition = partitions.get(number);
    if (partition === undefined) return;
    partitions.delete(number);
    this.#order.delete(partition);
    this.#size -= partitionSize;
  }

  /** Returns all partitions of the session in fetch order, in the form of a full request. */
  toFullRequest(): readonly TopicRequest[] {
    const topics: { readonly parent: Topic; readonly partitions: PartitionRequest[] }[] = [];
    for (const { parent, request } of this.#order) {
      const last = topics.at(-1);
      if (last?.parent === parent) last.partitions.push(request);
      else topics.push({ parent, partitions: [request] });
    }
    return topics.map(({ parent: { topic, topicId }, partitions }) => ({ topic, topicId, partitions }));
  }

  /** Filters a response down to the partitions that have something new for the client. */
  changesIn(topics: readonly TopicResponse[]): readonly TopicResponse[] {
    return topics.flatMap((topicResponse) => {
      const { partitions } = this.#topics.get(this.#keyOf(topicResponse as TopicName)) ?? {};
      const changed = topicResponse.partitions.filter((response) =>
        hasChanged(partitions?.get(response.partitionIndex), response),
      );
      return changed.length === 0 ? [] : [{ ...topicResponse, partitions: changed }];
    });
  }

  /** Records the partition responses that are being sent to the client. */
  recordSent(topics: readonly TopicResponse[]): void {
    for (const topicResponse of topics) {
      const { partitions } = this.#topics.get(this.#keyOf(topicResponse as TopicName)) ?? {};
      for (const response of topicResponse.partitions) this.#recordSent(partitions?.get(response.partitionIndex), response);
    }
  }

  #recordSent(partition: Partition | undefined, response: PartitionResponse): void {
    if (partition === undefined) return;
    const { errorCode, highWatermark, logStartOffset = notSent, records } = response;
    partition.highWatermark = highWatermark;
    partition.logStart = logStartOffset;
    // A failed partition also moves to the end, because it may have used up response space at the expense of others.
    if (errorCode === 0 && !hasRecords(records)) return;
    this.#order.delete(partition);
    this.#order.add(partition);
  }
}

/**
 * Marks an offset that the client has not been sent. Error responses also set it, so the first response after an error is
 * always included.
 */
const notSent = -1;

function hasChanged(partition: Partition | undefined, response: PartitionResponse): boolean {
  const { errorCode, highWatermark, logStartOffset = notSent, records, divergingEpoch } = response;
  if (partition === undefined || errorCode !== 0 || divergingEpoch !== undefined || hasRecords(records)) return true;
  if ((response.preferredReadReplica ?? -1) >= 0) return true;
  return highWatermark !== partition.highWatermark || logStartOffset !== partition.logStart;
}

function hasRecords(records: PartitionResponse['records']): boolean {
  return records !== null && (records instanceof Uint8Array ? records.length : records.size) > 0;
}
