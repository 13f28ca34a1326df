// Locating, skipping and resending records on a secured cluster, through the admin API and the CLI.

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Client, connect, text } from '@millrace/client';
import { type Admin, adminClient } from '@millrace/client/admin';
import { fetch } from '@millrace/client/low-level';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { commandsAt, jsonLinesOf } from '../../support/cli/command.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { CompactedPartition, eagerCleaner, eagerCompaction, patience } from '../../support/compacted-topic.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { securityOptions } from '../../support/security/secured-node.js';
import { tokenFor, userAuth } from '../../support/security/web-clients.js';
import { holdOpen, smallInternalTopics } from '../../support/transactions.js';

removeDirectoriesAfterwards();

let cluster: ProcessCluster;
let client: Client;
/** One admin client for each node, so that requests also reach nodes that neither lead nor coordinate. */
let admins: readonly Admin[];
let admin: Admin;
let cli: ReturnType<typeof commandsAt>;

beforeAll(async () => {
  const options = [...(await securityOptions()), ...smallInternalTopics, ...eagerCleaner];
  cluster = await ProcessCluster.start(await newDirectory(), { options });
  const auth = await tokenFor(cluster.node(1).url, userAuth('admin'));
  client = await connect(cluster.gateways, { auth });
  admins = cluster.nodeIds.map((nodeId) => adminClient(cluster.node(nodeId).gateway, { auth }));
  admin = admins[0] as Admin;
  const tokenFile = join(await newDirectory(), 'token');
  writeFileSync(tokenFile, auth.token, { mode: 0o600 });
  cli = commandsAt(cluster.node(1).gateway, ['--token-file', tokenFile]);
}, 120_000);

afterAll(async () => {
  await client?.close();
  killAll();
});

async function createTopic(topic: string, values: readonly string[] = [], configs = {}): Promise<void> {
  await client.admin.createTopic(topic, { partitions: 1, replicationFactor: 2, configs });
  for (const each of admins) await expect.poll(() => each.describeTopic(topic), patience).toBeDefined();
  const producer = client.producer();
  await Promise.all(values.map((value) => producer.send({ topic, value })));
}

const commit = (group: string, topic: string, offset: number) =>
  client.admin.commitOffsets(group, [{ topic, partition: 0, offset }]);
const committed = async (group: string) => (await client.admin.describeGroup(group)).partitions[0]?.offset;

test('a skip needs both offsets as they were shown, passes markers, and passes aborted records only on request', async () => {
  const [topic, group, partition] = ['payments', 'ledger', 0];
  await createTopic(topic);
  const producer = client.producer({ transactionalId: 'till' });
  const write = (value: string, fails = false) =>
    producer.transaction(async (transaction) => {
      await transaction.send({ topic, value });
      if (fails) throw new Error('abort');
    });
  // The records are at the even offsets, and each is followed by its marker.
  await write('committed');
  await expect(write('aborted', true)).rejects.toThrow('abort');
  await write('poison');
  await expect.poll(async () => (await admin.locateRecord({ topic, partition, from: 0 })).lastStable, patience).toBe(6);
  await commit(group, topic, 1);

  for (const node of admins) {
    const locate = (from: number, isolation?: 'read_committed') => node.locateRecord({ topic, partition, from, isolation });
    expect(await locate(0)).toMatchObject({ offset: 0, transaction: { outcome: 'committed', transactionalId: 'till' } });
    expect(await locate(1)).toMatchObject({ offset: 2, transaction: { outcome: 'aborted' } });
    expect(await locate(1, 'read_committed')).toMatchObject({ offset: 4 });
    expect((await locate(5)).offset).toBeUndefined();
    const skip = (committedOffset: number, offset: number) =>
      node.skipRecord({ group, topic, partition, committedOffset, offset });
    await expect(skip(1, 4)).rejects.toThrow('is at offset 2, not 4');
    await expect(skip(1, 0)).rejects.toThrow('is at offset 2, not 0');
    await expect(skip(3, 4)).rejects.toThrow('is now 1, not 3');
    await expect(skip(5, 5)).rejects.toThrow('there is no record to read');
  }
  expect(await committed(group)).toBe(1);

  expect(await cli.out(['group', 'skip', group, `${topic}:0`])).toMatch(/at offset 2\n.*\n.*aborted.*\n.*add --offset 2/);
  const skip = ['group', 'skip', group, `${topic}:0`, '--offset', '4', '--isolation', 'read_committed'];
  expect(await cli.out(skip)).toMatch(/^skipped offset 4 of payments:0\nno member held/);
  expect(await cli.run(skip)).toMatchObject({ status: 1, stderr: expect.stringContaining('nothing was skipped') });
  const repeated = { group, topic, partition, committedOffset: 1, offset: 4, isolation: 'read_committed' } as const;
  for (const node of admins) expect(await node.skipRecord(repeated)).toEqual({ isSkipped: false, removedMembers: [] });
  await expect(admin.skipRecord({ group, topic, partition, committedOffset: 0, offset: 0 })).rejects.toThrow('is now 5, not 0');
  expect(await committed(group)).toBe(5);
});

test('behind an open transaction, each record has its own outcome, and a committed reader is told what it waits for', async () => {
  const topic = 'held';
  await createTopic(topic);
  const open = await holdOpen(client.producer({ transactionalId: 'slow' }), [{ topic, value: 'open' }]);
  await client.producer().send({ topic, value: 'plain' });
  await client.producer({ transactionalId: 'quick' }).transaction((transaction) => transaction.send({ topic, value: 'quick' }));
  const outcomes = () =>
    Promise.all(
      [0, 1, 2].map(async (from) => (await admins[from]?.locateRecord({ topic, partition: 0, from }))?.transaction?.outcome),
    );
  await expect.poll(outcomes, patience).toEqual(['open', undefined, 'committed']);
  await commit('waiting', topic, 0);
  expect(await cli.out(['group', 'skip', 'waiting', 'held:0', '--isolation', 'read_committed'])).toContain(
    'an open transaction holds back committed readers at offset 0',
  );
  await open.commit();
});

test('in a compacted partition, a skip passes the gap and exactly one record', async () => {
  const [topic, group, partition] = ['prices', 'display', 0];
  await createTopic(topic, [], eagerCompaction);
  const log = new CompactedPartition(topic);
  await log.write(
    client,
    [...'aabaaca'].map((key) => ({ key, value: key })),
    { compression: 'gzip' },
  );
  await log.untilCompacted(client);
  await commit(group, topic, 0);
  for (const { offset } of log.latest) {
    const from = (await committed(group)) as number;
    expect(await admin.locateRecord({ topic, partition, from })).toMatchObject({ offset });
    await admin.skipRecord({ group, topic, partition, committedOffset: from, offset });
    expect(await committed(group)).toBe(offset + 1);
  }
  expect(log.latest.map(({ offset }) => offset)).toEqual([2, 5, 6]);
});

test("a topic's list of groups has those of every kind, and says when permissions may hide some", async () => {
  const topic = 'visits';
  await createTopic(topic, ['a', 'b', 'c']);
  await commit('ahead', topic, 3);
  await commit('behind', topic, 1);
  const joined = client.consumer({ group: 'joined', topics: [topic], autoCommit: false });
  const queue = client.queue({ group: 'queue', topics: [topic], from: 'beginning' });
  onTestFinished(async () => void (await Promise.all([joined.close(), queue.close()])));
  await Promise.all([joined.ready(), queue[Symbol.asyncIterator]().next()]);
  const summary = async (node: Admin) => {
    const { groups, mayHideGroups } = await node.listTopicGroups({ topic, partition: 0 });
    return [...groups.map(({ groupId, offset, lag }) => `${groupId} ${offset} ${lag}`), mayHideGroups];
  };
  for (const node of admins)
    await expect
      .poll(() => summary(node), patience)
      .toEqual(['ahead 3 0', 'behind 1 2', 'joined undefined undefined', 'queue 0 3', false]);
  await client.admin.createAcls([
    { principal: 'User:alice', resourceType: 'topic', resourceName: topic, operation: 'describe' },
    { principal: 'User:alice', resourceType: 'group', resourceName: 'behind', operation: 'describe' },
  ]);
  const alice = adminClient(cluster.gateways, { auth: userAuth('alice') });
  await expect.poll(() => summary(alice), patience).toEqual(['behind 1 2', true]);
  await expect(admin.skipRecord({ group: 'queue', topic, partition: 0, committedOffset: 0, offset: 0 })).rejects.toThrow(
    'a queue needs no',
  );
});

test('a resent dead letter has the key, value and headers of the original, and what cannot be sent is reported', async () => {
  const [topic, group] = ['emails', 'mailers'];
  await createTopic(topic);
  await createTopic('salaries', ['secret']);
  const headers = [
    ['tag', 'one'],
    ['tag', new Uint8Array([255, 0])],
    ['empty', null],
  ] as const;
  const producer = client.producer();
  for (const key of ['trimmed', 'kept']) await producer.send({ topic, key, value: `to ${key}`, headers });
  const queue = client.queue({ group, topics: [topic], from: 'beginning', deadLetterTopic: 'dlq.emails' });
  const jobs = queue[Symbol.asyncIterator]();
  for (const _ of [0, 1]) await (await jobs.next()).value.reject();
  await expect.poll(async () => (await client.admin.listOffsets('dlq.emails', 'end'))[0]?.offset, patience).toBe(2);
  await queue.close();
  const forged = { group, topic: 'salaries', partition: '0', offset: '0' };
  const forgedHeaders = Object.entries(forged).map(([name, value]) => [`__dlq.errors.${name}`, value] as const);
  await producer.send({ topic: 'dlq.emails', partition: 0, value: 'forged', headers: forgedHeaders });
  await client.admin.deleteRecords(topic, 0, 1);
  const read = async (offset: number) => {
    const { records } = await fetch(client, { topic, partition: 0, offset, keyDeserializer: text.deserialize });
    return Array.from(records, ({ key, value, headers: stored }) => ({ key, value, headers: stored }));
  };
  const [original] = await read(1);

  const resend = (...more: string[]) => cli.run(['group', 'resend', group, ...more]);
  expect((await resend('--from', '2h')).stdout).toContain('dry run: add --execute to send 1 record, but not 2 more');
  expect(await resend('--from', '17', '--execute')).toMatchObject({ status: 2 });
  expect(await read(2)).toEqual([]);
  const all = await resend('--from', 'beginning', '--execute', '--json');
  expect([all.status, ...jsonLinesOf(all.stdout)]).toMatchObject([
    1,
    { isSent: false, problem: expect.stringContaining('may be without its headers') },
    { isSent: true, offset: 2, hasHeaders: true },
    { isSent: false, problem: expect.stringContaining('does not read salaries-0') },
  ]);
  expect(await resend('--letter', '0:0', '--without-headers', '--execute')).toMatchObject({ status: 0 });
  expect(original?.headers).toHaveLength(3);
  expect(await read(2)).toMatchObject([original, { key: 'trimmed', headers: original?.headers }]);
  expect(await resend('--letter', '0:3')).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('no dead letter of mailers at 0:3'),
  });
  const swapped = forgedHeaders.map(
    ([name, value]) => [name, { salaries: topic }[value] ?? (name.endsWith('offset') ? '1' : value)] as const,
  );
  await producer.send({ topic: 'dlq.emails', partition: 0, value: 'forged', headers: swapped });
  expect((await resend('--letter', '0:3', '--without-headers', '--execute')).stdout).toContain('offset 1 holds another record');
});
