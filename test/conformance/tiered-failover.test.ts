import { readdirSync } from 'node:fs';
import { basename } from 'node:path';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { offsetForLeaderEpoch } from '@millrace/protocol/kafka/schema/23-offset-for-leader-epoch';
import { alterPartitionReassignments } from '@millrace/protocol/kafka/schema/replicas';
import { afterAll, afterEach, beforeAll, expect, onTestFailed, test, vi } from 'vitest';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import { freeze } from '../support/freeze.js';
import { eventually } from '../support/kafka/cluster.js';
import { noFaults, transientFaults } from '../support/s3/fault-proxy.js';
import { TieredCluster, valuesOf } from './tiered-cluster.js';

// Tiered storage while nodes are killed, frozen and replaced.

let cluster: TieredCluster;

removeDirectoriesAfterwards();
beforeAll(async () => {
  cluster = await TieredCluster.start();
}, 300_000);
afterEach(() => {
  cluster.s3.proxy.rule = noFaults;
});
afterAll(() => cluster?.stop());

const inSync = { isrNodes: expect.arrayContaining([1, 2, 3]) };
const leaderOf = async (topic: string) => (await cluster.kafka.partitionOf(topic))?.leaderId ?? 0;

async function restart(nodeId: number): Promise<void> {
  await cluster.kafka.restart(nodeId);
  await cluster.kafka.untilPartition('__remote_segments', inSync);
}

/** Writes until the leader is in the middle of an upload. Returns a function that lets the held request reach the bucket. */
async function fillUntilUploading(topic: string, from: number): Promise<() => void> {
  const held = cluster.hold('PUT', /index\.json$/);
  await cluster.fill(topic, from, from + 100);
  await eventually(async () => expect(held.count).toBeGreaterThan(0));
  cluster.s3.proxy.rule = transientFaults(5, 10);
  return held.release;
}

/** The base offsets of the topic's segment files on a node. */
function segmentFilesOf(nodeId: number, topic: string): number[] {
  const files = readdirSync(cluster.kafka.processes.dataOf(nodeId), { recursive: true, encoding: 'utf8' });
  const segments = files.filter((file) => file.includes(cluster.idOf(topic)) && file.endsWith('.log'));
  return segments.map((file) => Number(basename(file, '.log')));
}

test('leaders that are killed in mid-upload under load leave no gap and no orphaned object', async () => {
  const topic = 'killed';
  await cluster.createTopic(topic);
  for (const from of [0, 200, 400]) {
    const release = await fillUntilUploading(topic, from);
    const leader = await leaderOf(topic);
    await Promise.all([cluster.fill(topic, from + 100, from + 200), cluster.kafka.kill(leader)]);
    await cluster.untilRemote(topic, from + 170);
    release();
    await restart(leader);
    await cluster.kafka.untilPartition(topic, inSync);
  }
  expect(await cluster.read(topic)).toEqual(valuesOf(0, 600));
  await cluster.untilNoOrphans(topic);
  for (const nodeId of [1, 2, 3])
    await eventually(async () => expect(segmentFilesOf(nodeId, topic).filter((base) => base <= 540)).toEqual([]));
}, 240_000);

test('a leader that is frozen in mid-upload and resumes after its deposal changes nothing', async () => {
  const topic = 'frozen';
  await cluster.createTopic(topic, [3, 1, 2]);
  const release = await fillUntilUploading(topic, 0);
  const { pid } = cluster.kafka.processes.node(3);
  await freeze(pid);
  onTestFailed(() => void process.kill(pid, 'SIGCONT'));
  await eventually(async () => expect([1, 2]).toContain(await leaderOf(topic)));
  const successor = await leaderOf(topic);
  await eventually(async () => expect(await cluster.listOffset(successor, topic, -4)).toMatchObject({ offset: 90 }));
  release();
  process.kill(pid, 'SIGCONT');
  await cluster.fill(topic, 100, 200);
  await cluster.untilRemote(topic, 180);
  await cluster.kafka.untilPartition(topic, inSync);
  expect(await cluster.read(topic)).toEqual(valuesOf(0, 200));
  await cluster.untilNoOrphans(topic);
}, 120_000);

test('a new replica copies only the local tail, and serves the whole log once it leads', async () => {
  const topic = 'moved';
  await cluster.createTopic(topic, [1]);
  await cluster.fill(topic, 0, 200);
  await cluster.untilRemote(topic, 180);
  const topics = [{ name: topic, partitions: [{ partitionIndex: 0, replicas: [2] }] }];
  await cluster.kafka.request(1, alterPartitionReassignments, { timeoutMs: 30_000, topics });
  await cluster.kafka.untilPartition(topic, { leaderId: 2, replicaNodes: [2] });
  expect(segmentFilesOf(2, topic)).toEqual([180]);
  expect(await cluster.read(topic)).toEqual(valuesOf(0, 200));
});

test('a node that restarts with wrong credentials calls no remote offset out of range, and deletes nothing', async () => {
  const topic = 'restarted';
  await cluster.createTopic(topic, [2]);
  await cluster.fill(topic, 0, 100);
  await cluster.untilRemote(topic, 90);
  await cluster.sdk.admin.deleteRecords(topic, 0, 10);
  await cluster.kafka.kill(2);
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'wrong');
  await cluster.kafka.restart(2);
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', cluster.s3.env.AWS_SECRET_ACCESS_KEY);
  for (let errorCode = 0; errorCode !== kafkaErrors.KAFKA_STORAGE_ERROR.code;) {
    ({ errorCode } = await cluster.fetch(2, topic, 10, { maxWaitMs: 10 }));
    expect(errorCode).not.toBe(kafkaErrors.OFFSET_OUT_OF_RANGE.code);
    expect([-1, 10]).toContain((await cluster.listOffset(2, topic, -2))?.offset);
  }
  await cluster.fill(topic, 100, 200);
  const { log } = cluster.kafka.processes.node(2);
  await eventually(async () => expect(log.join('\n')).toMatch(/could not upload.*check AWS_ACCESS_KEY_ID/));
  expect(await cluster.metricOf(2, 'errors_total', 'credentials')).toBeGreaterThan(0);
  expect(await cluster.listOffset(2, topic, -4)).toMatchObject({ offset: 90 });
  await cluster.kafka.kill(2, 'SIGTERM');
  expect(await cluster.kafka.processes.node(2).exited).toBe(0);
  await restart(2);
  await cluster.untilRemote(topic, 170);
  expect(await cluster.read(topic)).toEqual(valuesOf(10, 200));
}, 120_000);

test("after an unclean election the bucket serves the new leader's records, and consumers can detect the truncation", async () => {
  const topic = 'unclean';
  await cluster.createTopic(topic, [1, 2], { 'min.insync.replicas': '1', 'unclean.leader.election.enable': 'true' });
  const leaderEpoch = (await cluster.kafka.partitionOf(topic))?.leaderEpoch ?? 0;
  await cluster.fill(topic, 0, 100);
  await cluster.kafka.kill(2);
  await cluster.fill(topic, 100, 200, 'lost');
  await cluster.untilRemote(topic, 180);
  await cluster.kafka.kill(1);
  await cluster.kafka.restart(2);
  await cluster.kafka.untilPartition(topic, { leaderId: 2 });
  await restart(1);
  await cluster.fill(topic, 100, 250);
  await cluster.untilRemote(topic, 220);
  expect(await cluster.read(topic)).toEqual(valuesOf(0, 250));
  const topics = [{ topic, partitions: [{ partition: 0, leaderEpoch }] }];
  const ends = await cluster.kafka.request(2, offsetForLeaderEpoch, { topics });
  expect(ends.topics[0]?.partitions[0]).toMatchObject({ leaderEpoch, endOffset: 100 });
  expect(cluster.kafka.processes.node(2).log.join()).toContain('does not continue the log in the bucket');
}, 120_000);
