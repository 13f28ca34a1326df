// The arguments and results of the admin methods that copy a partition byte for byte.

import { isTopicId, type TopicId, topicIdBytes } from '@millrace/protocol/ids';
import type { FetchResponse } from '@millrace/protocol/proto/generated/messages';
import { aCount, aString, checkOptions, required, rule, type Shape } from './arguments.js';
import { wireIsolation } from './consumer/isolation.js';
import { errorForName } from './errors.js';
import { type Topic, withNames } from './topic.js';

interface PartitionOptions {
  readonly topic: Topic;
  /** If given, the call fails with `stale-topic-id` once the topic has been recreated. */
  readonly topicId?: string | undefined;
  readonly partition: number;
}

export interface ImportOptions extends PartitionOptions {
  readonly expectedEndOffset: number;
  /** Whole record batches with ascending offsets, concatenated. */
  readonly batches: Uint8Array;
}

export interface FetchBatchesOptions extends PartitionOptions {
  readonly offset: number;
  /** At least one batch is returned, whatever its size. Defaults to the node's limit. */
  readonly maxBytes?: number;
  /** How long to wait if `offset` is the high watermark. Defaults to 0. */
  readonly maxWaitMs?: number;
}

export interface StoredBatches {
  /** Whole batches up to the high watermark. The first may begin below the requested offset. */
  readonly batches: Uint8Array;
  /** The offset to fetch next. */
  readonly nextOffset: number;
  readonly logStartOffset: number;
  readonly highWatermark: number;
  readonly lastStableOffset: number;
}

export interface OpenTransaction {
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly firstOffset: number;
}

const partitionShape: Shape<PartitionOptions> = {
  topic: required(aString),
  topicId: rule('a topic id', (value) => typeof value === 'string' && isTopicId(value)),
  partition: required(aCount),
};

const importShape: Shape<ImportOptions> = {
  ...partitionShape,
  expectedEndOffset: required(aCount),
  batches: required(rule('a Uint8Array', (value) => value instanceof Uint8Array)),
};

const fetchShape: Shape<FetchBatchesOptions> = {
  ...partitionShape,
  offset: required(aCount),
  maxBytes: aCount,
  maxWaitMs: aCount,
};

function wireTopic({ topic, topicId }: PartitionOptions) {
  return { topic: withNames(topic), topicId: topicId === undefined ? undefined : topicIdBytes(topicId as TopicId) };
}

export function importRequest(options: ImportOptions) {
  checkOptions('importBatches', withNames(options), importShape);
  return { ...options, ...wireTopic(options) };
}

export function fetchBatchesRequest(options: FetchBatchesOptions) {
  checkOptions('fetchBatches', withNames(options), fetchShape);
  const isolation = wireIsolation({ isolation: 'read_uncommitted' });
  return { ...options, ...wireTopic(options), minBytes: options.maxWaitMs ? 1 : 0, isolation };
}

export function storedBatchesOf(
  reply: FetchResponse,
  { topic, partition, offset }: Omit<FetchBatchesOptions, 'topicId'>,
): StoredBatches {
  const { batches, nextOffset, logStartOffset, highWatermark, lastStableOffset, diverged } = reply;
  if (diverged === 'recreated') throw errorForName('stale-topic-id', `topic '${topic}' was recreated`);
  if (diverged === 'offsetOutOfRange')
    throw errorForName('offset-out-of-range', `${topic}-${partition} starts at offset ${logStartOffset}, after ${offset}`);
  return { batches, nextOffset, logStartOffset, highWatermark, lastStableOffset };
}
