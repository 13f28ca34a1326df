import { fetch as fetchApi } from '@millrace/protocol/kafka/schema/01-fetch';
import { expect, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { client, cluster, fill, kafka, numbers, shareCluster } from './queue-cluster.js';

// What the health report says about other teams' consumers and topics. The tests run in order.

removeDirectoriesAfterwards();

// The health of a shared cluster would include the problems of earlier files.
shareCluster([]);

const patience = { timeout: 60_000, interval: 200 };
const health = () => client.admin.describeHealth();
const run = (line: string) => commandsAt(cluster.gateways.join(',')).run(line.split(' '));
const hang = (group: string, topic: string) =>
  void client
    .consumer({ group, topics: [topic] })
    .run({ eachMessage: () => new Promise(() => undefined) })
    .catch(() => undefined);

test('a hung consumer is listed with its facts, and its limit raises an alert, but the cluster stays healthy', async () => {
  await fill('orders', numbers(10));
  await client.admin.commitOffsets('shipping', [{ topic: 'orders', partition: 0, offset: 4 }]);
  hang('shipping', 'orders');
  const listed = { group: 'shipping', hasMembers: true, lagRecords: 6, offset: 4, committedAtMs: expect.any(Number) };
  await expect.poll(health, patience).toMatchObject({ verdict: 'healthy', problems: [], consumers: [listed] });
  await run('group alter shipping --config lag.max.ms=5s');
  const problems = [{ alert: 'MillraceConsumerLag', severity: 'notice', group: 'shipping' }];
  await expect.poll(health, patience).toMatchObject({ verdict: 'healthy', problems });
  const { url } = cluster.node((await client.admin.describeGroup('shipping')).coordinatorId);
  await expect.poll(async () => (await fetch(`${url}/metrics`)).text(), patience).toContain('problem="ConsumerLag"');
  const stdout =
    /\n {2}shipping: 6 records and \d+ s behind on orders, limit 5 s, at offset 4 [\s\S]*\nmemory .* buffers and code/;
  expect(await run('cluster status')).toMatchObject({ status: 0, stdout: expect.stringMatching(stdout) });
  await run('group alter shipping --delete-config lag.max.ms');
}, 180_000);

test('a topic with one replica is reported with the command that ends that, unless it says that this is intended', async () => {
  await client.admin.createTopic('scratch', { replicationFactor: 1, configs: { 'min.insync.replicas': '1' } });
  await client.admin.createTopic('grown', { replicationFactor: 1 });
  await expect.poll(health, patience).toMatchObject({ problems: [{ summary: '1 topic with one replica', topic: 'grown' }] });
  expect(await run((await health()).problems[0]?.details?.replace('run millrace ', '') ?? '')).toMatchObject({ status: 0 });
  await expect.poll(health, patience).toMatchObject({ verdict: 'healthy', problems: [] });
}, 180_000);

test('records that are deleted unread are a notice while the group is stopped, and a warning once it goes on without them', async () => {
  await fill('short', numbers(1000));
  await client.admin.commitOffsets('late', [{ topic: 'short', partition: 0, offset: 14 }]);
  await client.admin.deleteRecords('short', 0, 950);
  const problems = [
    { summary: '936 uncommitted records deleted', group: 'late', details: expect.stringContaining('retention.ms') },
  ];
  await expect.poll(health, patience).toMatchObject({ verdict: 'healthy', problems });
  const resumed = client.consumer({ group: 'late', topics: ['short'], from: 'beginning', autoCommitIntervalMs: 100 });
  resumed.run({ eachMessage: () => undefined }).catch(() => undefined);
  const warning = expect.objectContaining({ ...problems[0], severity: 'warning' });
  await expect.poll(health, patience).toMatchObject({ verdict: 'degraded', problems: expect.arrayContaining([warning]) });
}, 180_000);

test('a consumer of either protocol that jumps over deleted records is reported, also from offset 0', async () => {
  const [topic, partition] = ['jumped', 0];
  await kafka.createTopic(topic, [1, 2, 3]);
  await fill(topic, numbers(1000));
  await client.admin.deleteRecords(topic, partition, 990);
  const reported = async () => (await health()).problems.filter((problem) => problem.topic === topic);
  const expectLost = (count: number) =>
    expect.poll(reported, patience).toMatchObject([{ alert: 'MillraceRecordsLost', summary: `${count} unread records deleted` }]);

  const fetchFrom = async (fetchOffset: number) => {
    const topics = [{ topic, partitions: [{ partition, fetchOffset, partitionMaxBytes: 1 << 20 }] }];
    const { responses } = await kafka.request(1, fetchApi, { maxWaitMs: 0, minBytes: 0, topics, forgottenTopicsData: [] }, 11);
    return responses[0]?.partitions[0]?.errorCode;
  };
  expect([await fetchFrom(990), await fetchFrom(0)]).toEqual([0, 1]);
  await expectLost(990);
  // A consumer that asks for the beginning has skipped nothing.
  for (const from of ['beginning', 0, 100])
    await commandsAt(cluster.addressesOf(1).gateway).run(
      `consume ${topic} --partition 0 --from ${from} --idle-exit 1`.split(' '),
    );
  await expectLost(990 + 990 + 890);
}, 180_000);
