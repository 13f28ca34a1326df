import { type Client, connect } from '@millrace/client';
import { isInternalTopic } from '@millrace/protocol/internal-topics';
import { afterAll, afterEach, beforeAll, beforeEach } from 'vitest';
import type { Manifest } from '../../../ts/services/backup/bucket/manifest.js';
import { pruneBackups } from '../../../ts/services/backup/bucket/prune.js';
import type { ClusterClient } from '../../../ts/services/backup/cluster-client.js';
import type { RestoreOptions } from '../../../ts/services/backup/restore/plan.js';
import { restoreBackup } from '../../../ts/services/backup/restore/restore.js';
import { backUpLocally, clusterOf, fewCoordinators, jobOn, readRecords } from '../../support/backup/engine.js';
import { MemoryStore } from '../../support/backup/memory-store.js';
import { eagerCleaner } from '../../support/compacted-topic.js';
import { newDirectory } from '../../support/directory.js';
import { killAll, type RunningNode, startNode } from '../../support/node-process.mjs';

let node: RunningNode;
export let client: Client;
export let cluster: ClusterClient;
export let store: MemoryStore;

/** Starts one node for the test file, and gives each test an empty bucket and no topics. */
export function shareNode(): void {
  beforeAll(async () => {
    node = await startNode(await newDirectory(), ['--shards', '2', ...fewCoordinators, ...eagerCleaner]);
    client = await connect(node.gateway);
  });
  beforeEach(() => {
    store = new MemoryStore();
    cluster = clusterOf(client, node.url);
  });
  afterEach(deleteTopics);
  afterAll(async () => {
    await client.destroy();
    killAll();
  });
}

export const backUp = (isFull = false) => backUpLocally(jobOn(store), cluster, { isFull });
export const restore = (options?: RestoreOptions) => restoreBackup(jobOn(store), clusterOf(client, node.url), options);
export const prune = (keep?: number) => pruneBackups(jobOn(store), { keep });
export const valuesOf = async (topic: string) =>
  (await readRecords(client, topic)).map(({ offset, value }) => `${offset}:${value}`);
export const chunksIn = ({ topics }: Manifest, topic: string) =>
  topics.find(({ name }) => name === topic)?.partitions[0]?.chunks ?? [];

export async function deleteTopics(): Promise<void> {
  for (const { name } of await client.admin.listTopics()) if (!isInternalTopic(name)) await client.admin.deleteTopic(name);
}

export async function deleteAndRestore(options?: RestoreOptions): Promise<void> {
  await deleteTopics();
  await restore(options);
}

/** Writes one batch per value. */
export async function write(topic: string, ...values: readonly string[]): Promise<void> {
  await client.admin.ensureTopic(topic, { partitions: 1 });
  const producer = client.producer();
  for (const value of values) await producer.send({ topic, value });
  await producer.close();
}
