import { setMaxListeners } from 'node:events';
import { type Client, text } from '@millrace/client';
import { adminClient } from '@millrace/client/admin';
import { fetch } from '@millrace/client/low-level';
import type { ObjectStore } from '@millrace/common/s3/client';
import { expect } from 'vitest';
import { type BackupChunk, type ChunkIndex, readManifest } from '../../../ts/services/backup/bucket/manifest.js';
import { readPage } from '../../../ts/services/backup/bucket/pages.js';
import { ClusterClient } from '../../../ts/services/backup/cluster-client.js';
import { type CreateOptions, createBackup } from '../../../ts/services/backup/create/create.js';
import { type ShareApi, Shares } from '../../../ts/services/backup/create/share.js';
import { type Job, JobProgress } from '../../../ts/services/backup/job.js';
import { keysOf } from '../s3/server.js';

export const fewCoordinators = ['--offsets-topic-num-partitions', '3', '--transaction-state-log-num-partitions', '3'];

export function jobOn(store: ObjectStore): Job & { readonly notices: readonly string[] } {
  const notices: string[] = [];
  const { signal } = new AbortController();
  setMaxListeners(0, signal);
  return {
    store,
    endpoint: 'memory',
    openTier: () => store,
    signal,
    progress: new JobProgress(),
    notices,
    notify: (notice) => notices.push(notice),
  };
}

export function clusterOf({ admin }: Client, url: string): ClusterClient {
  return new ClusterClient(admin, adminClient(url, { retry: false }), new AbortController().signal);
}

/** Copies shares in this process, in place of a node's backup service. */
export function localShares(job: Job, cluster: ClusterClient): ShareApi {
  const shares = new Shares(
    () => undefined,
    () => undefined,
  );
  return {
    start: async (share, { maxBytesPerSecond }) =>
      shares.start(share, maxBytesPerSecond, (control, run) => run({ ...job, ...control }, cluster)),
    report: (request) => shares.report(request),
  };
}

export function backUpLocally(job: Job, cluster: ClusterClient, options: Partial<CreateOptions> = {}) {
  const shares = localShares(job, cluster);
  return createBackup(job, cluster, { sharesOn: () => shares, ...options });
}

/** The chunks that an index lists outside its pages, which in a small backup are all of them. */
export function chunksOf({ topics }: ChunkIndex): BackupChunk[] {
  return topics.flatMap(({ partitions }) => partitions.flatMap(({ chunks }) => chunks));
}

/** The committed records of a partition. Fails if a transaction is open in it. */
export async function readRecords(client: Client, topic: string, partition = 0) {
  const records: { offset: number; timestamp: number; key: string | null; value: string | null }[] = [];
  const options = { topic, partition, keyDeserializer: text.deserialize, valueDeserializer: text.deserialize };
  for (let position = 0; ;) {
    const fetched = await fetch(client, { ...options, offset: position, isolation: 'read_committed' });
    for (const { offset, timestamp, key, value } of fetched.records) records.push({ offset, timestamp, key, value });
    position = fetched.next.offset;
    if (fetched.event !== undefined) continue;
    expect(fetched.lastStableOffset, `last stable offset of ${topic}-${partition}`).toBe(fetched.highWatermark);
    if (position >= fetched.highWatermark) return records;
  }
}

/** Checks that the bucket holds the manifests, the objects that they refer to, and nothing else. */
export async function expectNoOrphans(store: ObjectStore, keyring?: Job['keyring']): Promise<void> {
  const job = { ...jobOn(store), keyring };
  const manifests = await keysOf(store, 'manifests/');
  const expected = new Set(manifests);
  for (const manifestKey of manifests) {
    const { id, tier, topics } = await readManifest(job, manifestKey);
    if (tier !== undefined) expected.add(`tiers/${id}`);
    for (const { pages = [], segmentPages = [], chunks } of topics.flatMap(({ partitions }) => partitions)) {
      const paged = await Promise.all(pages.map((page) => readPage<BackupChunk>(job, page)));
      for (const { key } of [...pages, ...segmentPages, ...paged.flat(), ...chunks]) expected.add(key);
    }
  }
  expect(await keysOf(store)).toEqual([...expected].sort());
}
