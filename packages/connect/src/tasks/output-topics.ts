// Prepares the topics that a task writes, for a source's records or for dead letters. A record that the broker rejects would fail
// its whole transaction on every retry. So the task reads each topic's limits, and checks its records against them first.

import { AuthorizationError } from '@millrace/client';
import { keyProblem, type ProduceRules, produceRulesOf, timestampProblem } from '@millrace/protocol/produce-rules';
import type { Attempt } from './context.js';

const defaultBatchSizeMax = 1024 * 1024;
/** The bytes that are allowed for the batch header and the record's own framing. */
const framingSize = 128;

export interface TopicSettings {
  /** The partition count of a new topic. Below 1, the cluster's default applies. */
  readonly partitions: number;
  readonly replicationFactor: number;
  readonly cleanupPolicy?: string | undefined;
}

/** What a topic requires of its records. */
export interface TopicLimits extends ProduceRules {
  /** The size of the largest record. */
  readonly sizeMax: number;
  readonly partitionCount: number;
}

/** Creates the topic if it does not exist, and returns its limits. Without permission to read them, it assumes the defaults. */
export async function prepareTopic(
  { worker, permissions }: Attempt<unknown>,
  topic: string,
  { partitions, replicationFactor, cleanupPolicy }: TopicSettings,
): Promise<TopicLimits> {
  const { admin } = worker.client;
  if (permissions.isEnforced && (await admin.listTopics([topic])).length === 0) await permissions.require('createTopic', [topic]);
  const description = await admin.ensureTopic(topic, {
    ...(partitions > 0 && { partitions }),
    ...(replicationFactor > 0 && { replicationFactor }),
    ...(cleanupPolicy !== undefined && { configs: { 'cleanup.policy': cleanupPolicy } }),
  });
  const details = await admin.describeTopic(topic).catch((error: unknown) => {
    if (!(error instanceof AuthorizationError)) throw error;
  });
  const configs = Object.fromEntries(details?.configs.map(({ name, value }) => [name, value]) ?? []);
  return {
    ...produceRulesOf(configs, {}),
    sizeMax: Number(configs['max.message.bytes'] ?? defaultBatchSizeMax) - framingSize,
    partitionCount: description?.partitions.length ?? Number.POSITIVE_INFINITY,
  };
}

/** Returns why the topic would reject the record. Such a record would fail its whole transaction on every attempt. */
export function whyRejected(record: EncodedRecord, limits: TopicLimits): string | undefined {
  const { key, partition, timestamp } = record;
  const size = sizeOf(record);
  if (size > limits.sizeMax)
    return `it has ${size} bytes, and the topic accepts ${limits.sizeMax}; raise the topic's max.message.bytes`;
  if (partition !== undefined && !(partition >= 0 && partition < limits.partitionCount))
    return `it is for partition ${partition}, and the topic's partition count is ${limits.partitionCount}`;
  if (timestamp === undefined) return keyProblem(key, limits);
  if (!(timestamp >= 0 && timestamp <= Number.MAX_SAFE_INTEGER)) return `its timestamp, ${timestamp}, is not a time since 1970`;
  return keyProblem(key, limits) ?? timestampProblem(timestamp, limits, Date.now());
}

export interface EncodedRecord {
  topic: string;
  key: Uint8Array | null;
  value: Uint8Array | null;
  partition?: number;
  timestamp?: number;
  headers?: readonly (readonly [string, Uint8Array | null])[];
}

export function sizeOf({ key, value, headers }: EncodedRecord): number {
  let size = (key?.length ?? 0) + (value?.length ?? 0);
  if (headers === undefined) return size;
  for (const [name, content] of headers) size += 10 + Buffer.byteLength(name) + (content?.length ?? 0);
  return size;
}
