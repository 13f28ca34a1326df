import type { ReassignmentList } from '@millrace/protocol/admin/reassignment';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import { KafkaCluster, untilSettled } from '../support/kafka/cluster.js';
import { killAll } from '../support/node-process.mjs';
import { kcat, kcatRead } from './kafka-clients.js';
import { KafkaTools, killKafkaTools, writeTempFile } from './kafka-tools.js';

// kafka-reassign-partitions on three nodes. The tests share one cluster and run in order.

let cluster: KafkaCluster;
let tools: KafkaTools;
let plan: readonly string[];
let rollback: string;

removeDirectoriesAfterwards();
afterAll(killAll);
afterAll(killKafkaTools);

const lines = Array.from({ length: 4000 }, (_, index) => String(index).padEnd(1000, 'x'));
const reassign = (...args: readonly string[]) => tools.expectSuccess('kafka-reassign-partitions', args);
const planOf = async (json: string) => ['--reassignment-json-file', await writeTempFile(json)];
const configsOf = (type: string, name: string) =>
  tools.expectSuccess('kafka-configs', ['--describe', '--entity-type', type, '--entity-name', name]);

beforeAll(async () => {
  cluster = await KafkaCluster.start();
  tools = new KafkaTools(cluster.addressOf(3));
  await cluster.createTopic('orders', [1, 2]);
  await kcat(cluster.addressOf(1), ['-P', '-t', 'orders', '-X', 'batch.size=20000'], `${lines.join('\n')}\n`);
  plan = await planOf(JSON.stringify({ version: 1, partitions: [{ topic: 'orders', partition: 0, replicas: [3, 2] }] }));
});

test('--generate proposes an assignment', async () => {
  const topics = await writeTempFile(JSON.stringify({ version: 1, topics: [{ topic: 'orders' }] }));
  const generated = await reassign('--generate', '--topics-to-move-json-file', topics, '--broker-list', '2,3');
  expect(generated).toMatch(/Proposed partition reassignment configuration\n.*"replicas":\[(2,3|3,2)\]/);
});

test('--execute with --throttle starts a slow copy, which --list and --verify show and --cancel ends', async () => {
  const started = await reassign('--execute', ...plan, '--throttle', '1');
  expect(started).toContain('Successfully started partition reassignment for orders-0');
  rollback = /^\{.*"replicas":\[1,2\].*$/m.exec(started)?.[0] ?? '';
  expect(await reassign('--list')).toContain('orders-0: replicas: 3,2,1. adding: 3. removing: 1.');
  expect(await reassign('--verify', ...plan)).toContain('Reassignment of partition orders-0 is still in progress.');
  expect(await configsOf('brokers', '3')).toContain('DYNAMIC_BROKER_CONFIG:follower.replication.throttled.rate=1');
  const described = await tools.expectSuccess('kafka-topics', ['--describe', '--topic', 'orders']);
  expect(described).toMatch(/ReplicationFactor: 2\s.*Adding Replicas: 3\s+Removing Replicas: 1/s);
  const progress = (await (
    await fetch(`${cluster.processes.node(1).url}/api/v1/cluster/reassignments`)
  ).json()) as ReassignmentList;
  expect(progress.copiedBytes).toBeLessThan(progress.totalBytes / 10);

  expect(await reassign('--cancel', ...plan)).toContain('Successfully cancelled partition reassignment for: orders-0');
  await cluster.untilPartition('orders', { replicaNodes: [1, 2] });
}, 240_000);

test('--additional raises the throttle, and --verify removes it once the copy has ended', async () => {
  await reassign('--execute', ...plan, '--throttle', '1');
  await reassign('--execute', ...plan, '--additional', '--throttle', '50000000', '--replica-alter-log-dirs-throttle', '1000');
  await cluster.untilPartition('orders', { replicaNodes: [3, 2], leaderId: 3 });
  const verified = await reassign('--verify', ...plan);
  expect(verified).toContain('Reassignment of partition orders-0 is completed.');
  expect(verified).toContain('Clearing broker-level throttles on brokers 1,2,3');
  await expect
    .poll(async () => (await configsOf('brokers', '3')) + (await configsOf('topics', 'orders')), untilSettled)
    .not.toContain('throttled');
  expect((await kcatRead(cluster.addressOf(3), 'orders')).map(({ payload }) => payload)).toEqual(lines);
}, 240_000);

test('the rollback plan, which names log directories, restores the replicas', async () => {
  expect(rollback).toContain(cluster.processes.dataOf(1));
  const back = await planOf(rollback);
  await reassign('--execute', ...back);
  await cluster.untilPartition('orders', { replicaNodes: [1, 2], leaderId: 1 });
  expect(await reassign('--verify', ...back)).toContain('Reassignment of replica orders-0-1 completed successfully.');
});

test('the replication factor changes, unless the command forbids it', async () => {
  const three = await planOf(
    JSON.stringify({ version: 1, partitions: [{ topic: 'orders', partition: 0, replicas: [1, 2, 3] }] }),
  );
  const forbidding = ['--execute', ...three, '--disallow-replication-factor-change'];
  expect(await tools.expectFailure('kafka-reassign-partitions', forbidding)).toContain('to change from 2 to 3');
  await reassign('--execute', ...three);
  await cluster.untilPartition('orders', { isrNodes: { length: 3 } });
});
