import { afterAll, beforeAll, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import { KafkaCluster } from '../support/kafka/cluster.js';
import { killAll } from '../support/node-process.mjs';
import { kcat, kcatRead } from './kafka-clients.js';
import { KafkaTools, killKafkaTools } from './kafka-tools.js';

// Kafka's command-line tools on three nodes. The tests share one cluster and run in order.

let cluster: KafkaCluster;
let tools: KafkaTools;

removeDirectoriesAfterwards();
afterAll(killAll);
afterAll(killKafkaTools);

beforeAll(async () => {
  cluster = await KafkaCluster.start();
  tools = new KafkaTools(cluster.addressOf(3));
  await cluster.createTopic('orders', [1, 2, 3]);
});

const describeTopics = (...args: readonly string[]) => tools.expectSuccess('kafka-topics', ['--describe', ...args]);

test('kafka-topics creates a topic with three replicas by default, and rejects more replicas than nodes', async () => {
  await tools.expectSuccess('kafka-topics', ['--create', '--topic', 'spread', '--partitions', '3']);
  await cluster.untilMetadataApplied();
  const described = await describeTopics('--topic', 'spread');
  expect(described).toMatch(/PartitionCount: 3\s+ReplicationFactor: 3/);
  const leaders = [...described.matchAll(/Leader: (\d)\s+Replicas: \d,\d,\d\s+Isr: \d,\d,\d/g)].map(([, leader]) => leader);
  expect(leaders.sort()).toEqual(['1', '2', '3']);
  const tooMany = ['--create', '--topic', 'never', '--replication-factor', '4'];
  expect(await tools.expectFailure('kafka-topics', tooMany)).toContain('only 3 broker(s) are registered');
  expect(await describeTopics('--under-replicated-partitions')).toBe('');
});

test('kafka-metadata-quorum describes the voters and their replication', async () => {
  const { controllerId, clusterId } = await cluster.metadataOf(3, []);
  const status = await tools.expectSuccess('kafka-metadata-quorum', ['describe', '--status']);
  expect(status).toMatch(new RegExp(`^ClusterId: +${clusterId}\\nLeaderId: +${controllerId}$`, 'm'));
  const voters = [1, 2, 3].map((id) => ({ id, endpoints: [`PEER://${cluster.processes.addressesOf(id).peer}`] }));
  expect(JSON.parse(/^CurrentVoters: +(.*)$/m.exec(status)?.[1] ?? '')).toEqual(expect.arrayContaining(voters));
  const replication = await tools.expectSuccess('kafka-metadata-quorum', ['describe', '--replication', '--human-readable']);
  const rows = replication.trim().split('\n').slice(1);
  expect(rows.map((row) => /(\w+)\s*$/.exec(row)?.[1])).toEqual(['Leader', 'Follower', 'Follower']);
  expect(rows[0]).toMatch(new RegExp(`^${controllerId}\\s`));
});

test('kafka-features describes the version of the metadata', async () => {
  expect(await tools.expectSuccess('kafka-features', ['describe'])).toMatch(
    /^Feature: millrace\.metadata\.version\s+SupportedMinVersion: 1\s+SupportedMaxVersion: (\d+)\s+FinalizedVersionLevel: \1\s/m,
  );
});

test('kafka-configs sets and removes a default for the whole cluster', async () => {
  const defaults = ['--entity-type', 'brokers', '--entity-default'];
  const topic = ['--describe', '--entity-type', 'topics', '--entity-name', 'orders', '--all'];
  await tools.expectSuccess('kafka-configs', ['--alter', ...defaults, '--add-config', 'log.retention.ms=86400000']);
  await cluster.untilMetadataApplied();
  const dynamic = 'sensitive=false synonyms={DYNAMIC_DEFAULT_BROKER_CONFIG:log.retention.ms=86400000';
  expect(await tools.expectSuccess('kafka-configs', ['--describe', ...defaults])).toContain(
    `log.retention.ms=86400000 ${dynamic}`,
  );
  expect(await tools.expectSuccess('kafka-configs', topic)).toContain(` retention.ms=86400000 ${dynamic}`);
  expect(await tools.expectFailure('kafka-configs', ['--alter', ...defaults, '--add-config', 'num.partitions=3'])).toMatch(
    /Cannot update num\.partitions dynamically/,
  );
  await tools.expectSuccess('kafka-configs', ['--alter', ...defaults, '--delete-config', 'log.retention.ms']);
  await cluster.untilMetadataApplied();
  expect(await tools.expectSuccess('kafka-configs', topic)).toContain(' retention.ms=604800000 ');
});

test('after a node dies, kcat carries on, and kafka-topics and kafka-cluster show what is missing', async () => {
  await kcat(cluster.addressOf(3), ['-P', '-t', 'orders'], 'before\n');
  await cluster.kill(1);
  await kcat(cluster.addressOf(3), ['-P', '-t', 'orders'], 'after\n');
  expect((await kcatRead(cluster.addressOf(3), 'orders')).map(({ payload }) => payload)).toEqual(['before', 'after']);
  expect(await describeTopics('--under-replicated-partitions')).toMatch(
    /Topic: orders\s+Partition: 0\s+Leader: [23]\s+Replicas: 1,2,3\s+Isr: 2,3/,
  );
  const endpoints = await tools.expectSuccess('kafka-cluster', ['list-endpoints', '--include-fenced-brokers']);
  expect(endpoints).toMatch(/^1 .* rack-1 +fenced/m);
  expect(endpoints).toMatch(/^2 .* rack-2 +unfenced/m);
});

test('kafka-leader-election returns leadership to the preferred replica once it is in sync', async () => {
  const election = ['--election-type', 'preferred', '--topic', 'orders', '--partition', '0'];
  expect(await tools.expectFailure('kafka-leader-election', election)).toContain('PreferredLeaderNotAvailableException');
  await cluster.restart(1);
  await cluster.untilPartition('orders', { isrNodes: { length: 3 } });
  expect(await tools.expectSuccess('kafka-leader-election', election)).toContain(
    'Successfully completed leader election (PREFERRED) for partitions orders-0',
  );
  await cluster.untilPartition('orders', { leaderId: 1 });
  expect(await tools.expectSuccess('kafka-leader-election', election)).toContain(
    'Valid replica already elected for partitions orders-0',
  );
});
