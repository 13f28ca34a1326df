import { randomBytes } from 'node:crypto';
import { cpSync, renameSync } from 'node:fs';
import { batchesOf } from '@millrace/protocol/records/batches';
import { afterEach, expect, test, vi } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { endSites, eventually, Site, writeAborted } from '../../support/mirror.js';
import { Load, sdkTransactions } from '../../support/mirror-load.js';

vi.setConfig({ testTimeout: 400_000 });
removeDirectoriesAfterwards();
afterEach(endSites);

test('two clusters aggregate exactly once into a third, which is linked to a fourth, through kills of all four', async () => {
  const [east, west, hub, standby] = await Promise.all([Site.start(), Site.start(), Site.start(3), Site.start()]);
  const sources = Object.entries({ east, west });
  for (const [name, site] of sources) {
    await site.admin.createTopic('events', { partitions: 3 });
    await hub.mirror(name, site, { mode: 'aggregate', topics: 'events' });
  }
  await standby.mirror('events', hub);
  const loads = sources.map(([, site]) => new Load('events', sdkTransactions(site.client)));
  const flows = async () => {
    for (const load of loads) await load.advances();
    for (const [name] of sources) await hub.advances(name);
    await standby.advances('events');
  };
  await flows();
  for (const nodeId of hub.cluster.nodeIds) await hub.crash(nodeId, flows);
  for (const site of [east, west, standby]) await site.crash().then(flows);
  for (const load of loads) await load.stop();
  for (const [name] of sources) await hub.caughtUp(name, 3);

  for (const partition of [0, 1, 2]) {
    for (const [, site] of sources) {
      const origin = `millrace.origin=${(await site.admin.describeCluster()).clusterId}`;
      const expected = await site.values('events', partition);
      expect(expected.length).toBeGreaterThan(100);
      await eventually(async () => {
        const copied = (await standby.records('events', partition)).filter(({ headers }) => headers.join() === origin);
        expect(copied.map(({ value }) => value)).toEqual(expected);
      });
    }
    await eventually(async () =>
      expect(await standby.batches('events', partition)).toEqual(await hub.batches('events', partition)),
    );
  }
});

test('a source that lost its tail while the destination was down stops the partition, whether or not it has grown again', async () => {
  const [source, site] = await Promise.all([Site.start(), Site.start()]);
  const topics = ['link-short', 'link-grown', 'aggregate-short', 'aggregate-grown'];
  const data = source.cluster.dataOf(1);
  for (const topic of topics) await source.write(topic, ['a']);
  await source.crash(1, () => cpSync(data, `${data}.old`, { recursive: true }));
  for (const topic of topics) {
    await source.write(topic, ['b', 'c']);
    await site.mirror(topic, source, { mode: topic.startsWith('link') ? 'link' : 'aggregate' });
    await site.caughtUp(topic);
  }
  await site.crash(1, async () => {
    await source.crash(1, () => {
      source.cluster.wipe(1);
      renameSync(`${data}.old`, data);
    });
    for (const topic of ['link-grown', 'aggregate-grown']) await source.write(topic, ['x', 'y', 'z']);
  });
  for (const topic of topics) {
    await site.reports(topic, 'stopped', /the source was truncated/);
    expect(await site.values(topic)).toEqual(['a', 'b', 'c']);
  }
  expect(await site.cli.run(['mirror', 'promote', 'link-grown'])).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('called off'),
  });
  await site.resume('aggregate-grown', true);
  await eventually(async () => expect((await site.values('aggregate-grown')).slice(-3)).toEqual(['x', 'y', 'z']));
});

test('a forced promotion without the source finishes although its coordinator is killed', async () => {
  const [source, site] = await Promise.all([Site.start(), Site.start(3)]);
  await source.write('orders', ['a']);
  await writeAborted(source, 'orders', 'undecided', async () => {
    await site.mirror('orders', source);
    await site.caughtUp('orders');
    await source.crash(1, async () => {
      await site.reports('orders', 'retrying', /ECONNREFUSED/);
      const coordinator = await site.leaderOf('__mirrors');
      await site.request('POST', '/orders/promote', { force: true });
      await site.crash(coordinator, () => eventually(async () => expect((await site.status('orders')).state).toBe('promoted')));
    });
  });
  await site.write('orders', ['b']);
  expect(await site.values('orders')).toEqual(['a', 'b']);
});

test('a link that lagged beyond delete.retention.ms warns of missed tombstones, and stops if it may have missed a marker', async () => {
  const [source, site] = await Promise.all([Site.start(1, ['--log-cleaner-backoff-ms', '100']), Site.start()]);
  const configs = {
    'cleanup.policy': 'compact',
    'delete.retention.ms': '1',
    'segment.bytes': '100',
    'min.cleanable.dirty.ratio': '0',
  };
  const topics = ['plain', 'transactional'];
  for (const topic of topics) await source.admin.createTopic(topic, { configs });
  await source.write('plain', ['first']);
  await writeAborted(source, 'transactional', 'undecided', async () => {
    await site.mirror('all', source, { topics: '.*' });
    await site.caughtUp('all', 2);
    await site.pause('all');
  });
  for (const topic of topics) {
    await source.write(topic, ['key', 'key', 'key', 'last']);
    await eventually(async () => expect((await source.values(topic)).filter((value) => value === 'key')).toHaveLength(1));
  }
  // Only a later pass of the cleaner removes the marker. Until then the link can copy it, and has no reason to stop.
  await eventually(async () => {
    await source.write('transactional', [randomBytes(4).toString('hex')]);
    const [first] = batchesOf((await source.admin.fetchBatches({ topic: 'transactional', partition: 0, offset: 1 })).batches);
    expect(first?.header).not.toMatchObject({ baseOffset: 1, recordsCount: 1 });
  });
  await site.resume('all');
  await site.reports('all', 'warning', /may keep keys that were deleted/);
  await site.reports('all', 'stopped', /the marker of the transaction at offset 0 may be gone/);
  await site.admin.deleteTopic('transactional');
  for (const topic of topics)
    await eventually(async () => expect(await site.records(topic)).toEqual(await source.records(topic)));
});

test('a group that has members here keeps its offsets, also after they have left', async () => {
  const [source, site] = await Promise.all([Site.start(), Site.start()]);
  const at = (offset: number) => [{ topic: 'orders', partition: 0, offset }];
  await source.write('orders', ['a', 'b', 'c']);
  await site.mirror('orders', source);
  await site.caughtUp('orders');
  await site.admin.commitOffsets('moved', at(3));
  const member = site.client.consumer({ topics: ['orders'], group: 'moved' });
  await eventually(async () => expect((await site.admin.describeGroup('moved')).members).toHaveLength(1));
  await source.admin.commitOffsets('moved', at(1));
  await site.reports('orders', 'warning', /group moved are not copied while it has members/);
  await member.close();
  await site.cli.out(['mirror', 'promote', 'orders']);
  expect(await site.committed('moved', 'orders')).toMatchObject({ offset: 3 });
});

test('after an accepted loss, a transaction whose marker was trimmed does not hold up readers', async () => {
  const [source, site] = await Promise.all([Site.start(), Site.start()]);
  await writeAborted(source, 'orders', 'undecided', async () => {
    await site.mirror('orders', source);
    await site.caughtUp('orders');
    await site.pause('orders');
  });
  await eventually(() => source.admin.deleteRecords('orders', 0, 2));
  await site.resume('orders');
  await site.reports('orders', 'stopped', /trimmed/);
  await site.resume('orders', true);
  await eventually(async () => expect(await site.admin.listOffsets('orders', 'beginning')).toMatchObject([{ offset: 2 }]));
  await source.write('orders', ['a']);
  await eventually(async () => expect(await site.records('orders')).toMatchObject([{ offset: 2, value: 'a' }]));
  expect(await site.admin.listOpenTransactions('orders', 0)).toEqual([]);
});

test('an unclean election at the source stops the partition, and an aggregate can continue where the logs diverged', async () => {
  const [source, link, restarted, aggregate] = await Promise.all([Site.start(3), Site.start(), Site.start(), Site.start()]);
  const configs = { 'min.insync.replicas': '1', 'unclean.leader.election.enable': 'true' };
  await source.admin.createTopic('orders', { replicationFactor: 2, configs });
  const partition = async () => (await source.admin.describeTopic('orders')).partitions[0];
  await source.write('orders', ['a']);
  const [leader = 0, follower = 0] = (await partition())?.replicas ?? [];
  await source.cluster.node(follower).kill('SIGTERM');
  await source.write('orders', ['lost']);
  await Promise.all([link.mirror('orders', source), aggregate.mirror('orders', source, { mode: 'aggregate' })]);
  await restarted.mirror('orders', source);
  for (const site of [link, restarted, aggregate]) await site.caughtUp('orders');
  // This link has no batch left to compare, so only the leader epoch that it stored shows the truncation.
  await restarted.admin.deleteRecords('orders', 0, 2);
  await restarted.cluster.node(1).kill('SIGKILL');
  await source.cluster.node(leader).kill('SIGKILL');
  await source.cluster.start(follower);
  await eventually(async () => expect((await partition())?.leaderId).toBe(follower));
  await source.write('orders', ['b', 'c']);
  for (const site of [link, aggregate]) await site.reports('orders', 'stopped', /the source was truncated to offset 1/);
  await aggregate.resume('orders', true);
  // If the lost record had a leader epoch of its own, the mirror cannot tell where the logs diverged, and starts over.
  await eventually(async () => expect((await aggregate.values('orders')).join()).toMatch(/^a,lost,(a,)?b,c$/));
  expect(await link.values('orders')).toEqual(['a', 'lost']);
  await restarted.cluster.start(1);
  await restarted.reports('orders', 'stopped', /the source was truncated to offset 1/);
});

test.each(['link', 'aggregate'] as const)('%s: copies 300 partitions, and a record larger than a fetch', async (mode) => {
  const [source, site] = await Promise.all([Site.start(), Site.start()]);
  const partitions = 300;
  await source.admin.createTopic('wide', { partitions, configs: { 'max.message.bytes': '4000000' } });
  const large = randomBytes(1_500_000).toString('hex');
  const producer = source.client.producer();
  for (let partition = 0; partition < partitions; partition++) await producer.write({ topic: 'wide', partition, value: 'a' });
  await producer.send({ topic: 'wide', partition: 7, value: large });
  await producer.close();
  await site.mirror('wide', source, { mode });
  await site.caughtUp('wide', partitions);
  await eventually(async () => expect((await site.values('wide', 7)).join() === `a,${large}`).toBe(true));
  await eventually(async () => expect(await site.values('wide', partitions - 1)).toEqual(['a']));
});

test.each(['link', 'aggregate'] as const)(
  '%s: a backlog of many full fetches, which reuse their buffers, arrives intact',
  async (mode) => {
    const [source, site] = await Promise.all([Site.start(), Site.start()]);
    await source.admin.createTopic('deep', { partitions: 2 });
    const producer = source.client.producer();
    for (let index = 0; index < 400; index++)
      await producer.write({ topic: 'deep', partition: index % 2, value: randomBytes(25_000).toString('hex') });
    await producer.close();
    await site.mirror('deep', source, { mode });
    await site.caughtUp('deep', 2);
    for (const partition of [0, 1]) {
      const expected = (await source.values('deep', partition)).join();
      await eventually(async () => expect((await site.values('deep', partition)).join() === expected).toBe(true));
    }
    expect(site.cluster.node(1).log.join()).not.toMatch(/checksum|CRC|corrupt|malformed|record format/i);
  },
);
