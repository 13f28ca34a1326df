import { setMaxListeners } from 'node:events';
import { type Client, text } from '@millrace/client';
import { adminClient } from '@millrace/client/admin';
import type { ObjectStore } from '@millrace/common/s3/client';
import { expect } from 'vitest';
import { chunksOf, readManifest } from '../../../ts/services/backup/bucket/manifest.js';
import { ClusterClient } from '../../../ts/services/backup/cluster-client.js';
import { type Job, JobProgress } from '../../../ts/services/backup/job.js';
import { keysOf } from '../s3/server.js';

export const fewCoordinators = ['--offsets-topic-num-partitions', '3', '--transaction-state-log-num-partitions', '3'];

export function jobOn(store: ObjectStore): Job & { readonly notices: readonly string[] } {
  const notices: string[] = [];
  const { signal } = new AbortController();
  setMaxListeners(0, signal);
  return { store, signal, progress: new JobProgress(), notices, notify: (notice) => notices.push(notice) };
}

export function clusterOf({ admin }: Client, url: string): ClusterClient {
  return new ClusterClient(admin, adminClient(url, { retry: false }), new AbortController().signal);
}

/** The committed records of a partition. Fails if a transaction is open in it. */
export async function readRecords(client: Client, topic: string, partition = 0) {
  const records: { offset: number; timestamp: number; key: string | null; value: string | null }[] = [];
  const options = { topic, partition, keyDeserializer: text.deserialize, valueDeserializer: text.deserialize };
  for (let position = 0; ; ) {
    const fetched = await client.fetch({ ...options, offset: position, isolation: 'read_committed' });
    for (const { offset, timestamp, key, value } of fetched.records) records.push({ offset, timestamp, key, value });
    position = fetched.next.offset;
    if (fetched.event !== undefined) continue;
    expect(fetched.lastStableOffset, `last stable offset of ${topic}-${partition}`).toBe(fetched.highWatermark);
    if (position >= fetched.highWatermark) return records;
  }
}

/** Checks that the bucket holds the manifests, the objects that they refer to, and nothing else. */
export async function expectNoOrphans(store: ObjectStore): Promise<void> {
  const manifests = await keysOf(store, 'manifests/');
  const expected = new Set(manifests);
  for (const key of manifests) for (const chunk of chunksOf(await readManifest(jobOn(store), key))) expected.add(chunk.key);
  expect(await keysOf(store)).toEqual([...expected].sort());
}
