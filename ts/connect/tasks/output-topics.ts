import { AuthorizationError } from '../../sdk/node/index.js';
import type { Attempt } from './context.js';

const defaultBatchSizeMax = 1024 * 1024;
/** The batch header and the record's own framing. */
const framingSize = 128;

export interface TopicSettings {
  /** Below 1, the cluster's default applies. */
  readonly partitions: number;
  readonly replicationFactor: number;
  readonly cleanupPolicy?: string | undefined;
}

/** Creates the topic if it does not exist, and returns the size of the largest record that it accepts. */
export async function prepareTopic(
  { worker, permissions }: Attempt<unknown>,
  topic: string,
  { partitions, replicationFactor, cleanupPolicy }: TopicSettings,
): Promise<number> {
  const { admin } = worker.client;
  if (permissions.isEnforced && (await admin.listTopics([topic])).length === 0) await permissions.require('createTopic', [topic]);
  await admin.ensureTopic(topic, {
    ...(partitions > 0 && { partitions }),
    ...(replicationFactor > 0 && { replicationFactor }),
    ...(cleanupPolicy !== undefined && { configs: { 'cleanup.policy': cleanupPolicy } }),
  });
  const details = await admin.describeTopic(topic).catch((error: unknown) => {
    if (!(error instanceof AuthorizationError)) throw error;
  });
  const limit = details?.configs.find(({ name }) => name === 'max.message.bytes')?.value;
  return Number(limit ?? defaultBatchSizeMax) - framingSize;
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
