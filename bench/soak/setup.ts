import type { Client } from '@millrace/client';
import * as sdk from '@millrace/client';
import { runLoadTest } from '#ts/load/load-test';
import { Threads } from '#ts/load/run';
import { problemsOf } from '#ts/load/summary';
import { defaultWorkload } from '#ts/load/workload';
import { until } from '../load/cluster/until.js';
import type { SecuredCluster } from './cluster.js';
import { patienceMs, topics } from './plan.js';

const grants = [
  { principal: 'User:writer', operation: 'write', resourceType: 'topic' },
  { principal: 'User:writer', operation: 'write', resourceType: 'transactional-id' },
  { principal: 'User:reader', operation: 'read', resourceType: 'topic' },
  { principal: 'User:reader', operation: 'read', resourceType: 'group' },
] as const;

const compacted = {
  'cleanup.policy': 'compact',
  'segment.bytes': String(128 << 10),
  'min.cleanable.dirty.ratio': '0.1',
  'max.compaction.lag.ms': '30000',
  'delete.retention.ms': '60000',
};

/** Short enough to begin in the first quarter of the run. A reader that falls further behind than this reports losses. */
const retentionMsOf = (seconds: number) => Math.min(2 * patienceMs, seconds * 200);

/** Creates the users, ACLs and topics, and fills the rings. After an error it starts again. */
export async function setUp(cluster: SecuredCluster, { admin }: Client, seconds: number): Promise<void> {
  const retained = { 'segment.ms': String(retentionMsOf(seconds) / 4) };
  const failure = await until(patienceMs / 1000, async () => {
    const users = (await admin.listUsers()).map(({ name }) => name);
    for (const user of ['writer', 'reader']) if (!users.includes(user)) await admin.createUser(user, cluster.password);
    await admin.createAcls(grants.map((grant) => ({ ...grant, resourceName: 'soak-', patternType: 'prefixed' })));
    for (const { name, partitionsCount: partitions } of Object.values(topics)) {
      const configs = name === topics.compacted.name ? compacted : retained;
      await admin.ensureTopic(name, { partitions, replicationFactor: 3, configs });
    }
    for (const index of cluster.processes.nodes.keys()) await expectWriteDenied(await cluster.connect('reader', index));
    await fillRings(cluster);
    return undefined;
  });
  if (failure !== undefined) throw new Error(`failed to set up the cluster: ${failure}`);
}

/** Call this once all readers are running, so that retention cannot overtake one that is slow to start. */
export async function startRetention({ admin }: Client, seconds: number): Promise<void> {
  const configs = { 'retention.ms': String(retentionMsOf(seconds)) };
  const failure = await until(patienceMs / 1000, async () => {
    for (const { name } of [topics.events, topics.transfers]) await admin.alterTopicConfigs(name, configs);
    return undefined;
  });
  if (failure !== undefined) throw new Error(`failed to set retention.ms: ${failure}`);
}

/**
 * Sends enough data through the rings between each node's threads to touch their pages. They hold 48 MiB, which the default load
 * would take most of an hour to make resident, and that would look like a leak.
 */
async function fillRings(cluster: SecuredCluster): Promise<void> {
  // There is one partition for each shard. The kernel picks the gateway thread of each connection, so it takes several to reach
  // both.
  const shape = { partitions: 6, replicationFactor: 1, producers: 8, subscriptions: 4, recordSize: 32 << 10, sizeMax: 192 << 20 };
  const workload = { ...defaultWorkload, ...shape, rate: 0, warmupSeconds: 0, durationSeconds: patienceMs / 1000 };
  const threads = new Threads(1);
  const test = runLoadTest({ target: cluster.adminTarget, workload, threads, prefix: 'soak-filler-' });
  const [problem] = problemsOf(await test.finally(() => threads.terminate()));
  if (problem !== undefined) throw new Error(problem);
}

async function expectWriteDenied(client: Client): Promise<void> {
  try {
    await client.producer().send({ topic: topics.events.name, value: 'forbidden' });
    throw new Error('the user "reader" could write, so ACLs are not enforced');
  } catch (error) {
    if (!(error instanceof sdk.AuthorizationError)) throw error;
  } finally {
    await client.close();
  }
}
