// The history of a secured cluster, through REST and `millrace cluster history`.

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@millrace/client';
import { adminClient } from '@millrace/client/admin';
import { eventText } from '@millrace/protocol/admin/history';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { aclOf } from '../../support/security/kafka-acls.js';
import { password, securityOptions } from '../../support/security/secured-node.js';
import { userAuth } from '../../support/security/web-clients.js';
import { smallInternalTopics } from '../../support/transactions.js';

removeDirectoriesAfterwards();
afterAll(killAll);

const patience = { timeout: 60_000, interval: 500 };
let cluster: ProcessCluster;
let passwordFile: string;
const adminOf = (user: string, nodeId = 1) => adminClient(cluster.addressesOf(nodeId).gateway, { auth: userAuth(user) });
const cliOf = (nodeId: number) =>
  commandsAt(cluster.addressesOf(nodeId).gateway, ['--user', 'admin', '--password-file', passwordFile]);

beforeAll(async () => {
  passwordFile = join(await newDirectory(), 'password');
  writeFileSync(passwordFile, password);
  cluster = await ProcessCluster.start(await newDirectory(), { options: [...(await securityOptions()), ...smallInternalTopics] });
  const client = await connect(cluster.gateways, { auth: userAuth('admin') });
  for (const topic of ['orders', 'salaries']) await client.admin.createTopic(topic, { partitions: 3 });
  const producer = client.producer();
  await Promise.all(Array.from({ length: 30 }, () => producer.send({ topic: 'orders', value: 'x'.repeat(50_000) })));
  await client.admin.resetGroupOffsets('shipping', { to: 'earliest', topics: [{ topic: 'orders' }] });
  await client.close();
}, 120_000);

test("every node serves the cluster's figures, a topic's appends and a group's lag", async () => {
  const admin = adminOf('admin', 2);
  const groupLags = async () =>
    (await admin.describeGroupHistory({ group: 'shipping' })).points.map(({ lagRecords }) => lagRecords);
  await expect.poll(groupLags, patience).toContain(30);
  const topicRates = async () =>
    (await admin.describeTopicHistory({ topic: 'orders' })).points.map(({ appendedRate = 0 }) => appendedRate);
  await expect.poll(async () => Math.max(...(await topicRates())), patience).toBeGreaterThan(0);
  const { points, worstGroup, drives, events } = await admin.describeHistory();
  expect(points.some(({ receivedRate = 0, produceP99Ms = 0 }) => receivedRate > 0 && produceP99Ms > 0)).toBe(true);
  expect(worstGroup).toEqual({ groupId: 'shipping', lagRecords: 30 });
  expect(drives.map(({ path }) => path)).toEqual(cluster.nodeIds.map((nodeId) => cluster.dataOf(nodeId)));
  const starts = events.filter(({ kind }) => kind === 'node-started');
  expect(starts.map(eventText).sort()).toEqual(cluster.nodeIds.map((nodeId) => `node ${nodeId} joined the cluster`));
}, 150_000);

test('config changes show no values, no topic that the user may not describe, and names only with describe-configs', async () => {
  const admin = adminOf('admin');
  const onCluster = aclOf('cluster', 'kafka-cluster', 'describe');
  const forBob = aclOf('topic', 'orders', 'describe', { principal: 'User:bob' });
  await admin.createAcls([onCluster, aclOf('topic', 'orders', 'describe'), forBob]);
  for (const topic of ['orders', 'salaries']) await admin.alterTopic({ topic, set: { 'retention.ms': '86400123' } });
  await admin.alterSettings({ set: { 'connections-max': '9876' } });
  const changesOf = async (user: string) =>
    (await adminOf(user).describeHistory()).events.filter(({ kind }) => /changed|configured/.test(kind)).map(eventText);
  expect(await changesOf('admin')).toEqual([
    'the ACLs changed',
    'the configs of topic orders changed: retention.ms',
    'the configs of topic salaries changed: retention.ms',
    'the settings of all nodes changed: connections-max',
  ]);
  expect(await changesOf('alice')).toEqual([
    'the ACLs changed',
    'the configs of topic orders changed',
    'the settings of all nodes changed',
  ]);
  const ofTopic = await adminOf('bob').describeTopicHistory({ topic: 'orders' });
  expect(ofTopic.events).toEqual([{ kind: 'topic-configured', topic: 'orders', timeMs: expect.any(Number) }]);
  await expect(admin.describeTopicHistory({ topic: 'absent' })).rejects.toMatchObject({ code: 'unknown-topic' });
  expect(Object.keys(ofTopic)).not.toContain('drives');
});

test('after kill -9 of all nodes, one node tells its history without a quorum, and then all do', async () => {
  const toMs = Date.now() - (Date.now() % 10_000);
  const period = { toMs, durationMs: 600_000, points: 120 };
  const pointsOf = async () => (await adminOf('admin').describeHistory(period)).points;
  // A node begins to save a sample as soon as it has taken it, so those that precede a reported one are in its files.
  const isSaved = async () => (await adminOf('admin').describeHistory()).points.some(({ timeMs }) => timeMs >= toMs + 10_000);
  await expect.poll(isSaved, patience).toBe(true);
  const before = await pointsOf();
  await Promise.all(cluster.nodeIds.map((nodeId) => cluster.node(nodeId).kill('SIGKILL')));
  const first = cluster.start(1);
  const page = async () => (await cliOf(1).run(['cluster', 'history', '--at', '1m', '--range', '10m'])).stdout;
  await expect.poll(page, patience).toMatch(/leave out node 2, which does not respond\n[\s\S]*topic salaries changed/);
  await Promise.all([first, cluster.start(2), cluster.start(3)]);
  await expect.poll(pointsOf, patience).toEqual(before);
  const text = await page();
  for (const nodeId of cluster.nodeIds) expect(text).toContain(`node ${nodeId} restarted after a crash`);
  expect(text).toMatch(/^time +in +out +produce p50 +p99 +lag +oldest lag +least space +leaves out$/m);
  expect(text).toContain('group shipping had the most lag: 30 records');
}, 180_000);

test('a clean stop and start is not a failover or a crash', async () => {
  const eventsOfNode = async () => (await adminOf('admin').describeHistory()).events.filter(({ nodeId }) => nodeId === 3);
  const countBefore = (await eventsOfNode()).length;
  await cluster.node(3).kill('SIGTERM');
  await cluster.start(3);
  expect((await eventsOfNode()).slice(countBefore)).toMatchObject([
    { kind: 'node-stopped' },
    { kind: 'node-started', hasCrashed: false },
  ]);
}, 120_000);

test('a wrong time, period or node is an error that names it', async () => {
  for (const [option, value, message] of [
    ['--at', 'night', 'not "night"'],
    ['--range', '2d', 'from 1s to 24h'],
    ['--node', '9', 'node 9 is not registered'],
  ] as const)
    expect((await cliOf(1).run(['cluster', 'history', option, value])).stderr).toContain(message);
});
