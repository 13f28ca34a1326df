import { afterAll, beforeAll, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { endSites, eventually, Site, writeAborted } from '../../support/mirror.js';

// The tests share two nodes and run side by side, because they mostly wait for a mirror's next round.

removeDirectoriesAfterwards();
afterAll(endSites);

let east: Site;
let west: Site;

beforeAll(async () => {
  [east, west] = await Promise.all([Site.start(), Site.start()]);
});

test.concurrent('a link copies bytes, configs and group offsets, follows the source, and is writable once promoted', async () => {
  await east.admin.createTopic('orders', { configs: { 'retention.ms': '-1', 'unclean.leader.election.enable': 'true' } });
  await east.write('orders', ['deleted', 'a', 'b']);
  await writeAborted(east, 'orders', 'aborted');
  await east.admin.deleteRecords('orders', 0, 1);
  await west.cli.out(['mirror', 'create', 'orders', '--from', east.kafka, '--topics', 'orders.*']);
  await west.caughtUp('orders');
  await expect(west.write('orders', ['early'])).rejects.toMatchObject({ code: 'read-only-topic' });

  await east.admin.createPartitions('orders', 2);
  await east.write('orders', ['c'], 1);
  await east.write('orders-new', ['d']);
  await east.admin.alterTopicConfigs('orders', { 'retention.bytes': '1000000' });
  await east.admin.deleteRecords('orders', 0, 2);
  await west.caughtUp('orders', 3);
  await eventually(async () => expect(await west.batches('orders')).toEqual(await east.batches('orders')));
  expect(await west.cli.out(['mirror', 'status'])).toMatch(/^orders +0 +5 +5 +0 +running$/m);

  await east.admin.commitOffsets('billing', [
    { topic: 'orders', partition: 0, offset: 3, leaderEpoch: 7 },
    { topic: 'orders', partition: 1, offset: 99 },
  ]);
  await west.cli.out(['mirror', 'promote', 'orders']);
  expect(await west.committed('billing', 'orders')).toMatchObject({ offset: 3, leaderEpoch: undefined });
  expect(await west.committed('billing', 'orders', 1)).toMatchObject({ offset: 1 });
  const own = (await west.admin.describeTopic('orders')).configs.filter(({ source }) => source === 'topic');
  expect(own.map(({ name, value }) => `${name}=${value}`)).toEqual(['retention.bytes=1000000', 'retention.ms=-1']);
  await west.write('orders', ['e']);
  expect(await west.records('orders')).toMatchObject([
    { offset: 2, value: 'b' },
    { offset: 5, value: 'e' },
  ]);
});

test.concurrent('the status counts the partitions that the mirror has yet to discover, and their lag is unknown', async () => {
  await east.admin.createTopic('counted-old', { partitions: 10 });
  await west.mirror('counted', east, { topics: 'counted-.*' });
  await west.caughtUp('counted', 10);
  await west.pause('counted');
  await east.write('counted-old', ['a', 'b']);
  await east.admin.createTopic('counted-new', { partitions: 7 });
  expect(await west.cli.run(['mirror', 'status', 'counted', '--check'])).toMatchObject({
    status: 1,
    stdout: expect.stringMatching(/paused, 17 partitions, 7 pending, lag unknown\n.*counted-new +6 +- +0 +- +pending.*over: no/s),
    stderr: 'millrace: it is not safe to cut over to counted: paused, partitions, lag\n',
  });
  expect(await west.cli.out(['mirror', 'list'])).toMatch(/^counted .* 17 +7 +0$/m);
});

test.concurrent('an open transaction holds up a planned promotion, and a forced one aborts it', async () => {
  await east.write('open', ['before']);
  await writeAborted(east, 'open', 'undecided', async () => {
    await west.mirror('open', east);
    await west.request('POST', '/open/promote', {});
    await west.hasObstacles('open', ['transactions']);
    expect(await west.status('open')).toMatchObject({ state: 'draining' });
    await west.cli.out(['mirror', 'promote', 'open', '--force']);
  });
  await west.write('open', ['after']);
  expect(await west.values('open')).toEqual(['before', 'after']);
});

test.concurrent('a link that matches no topic is not promoted', async () => {
  await west.mirror('misspelled', east);
  await west.request('POST', '/misspelled/promote', {});
  await west.reports('misspelled', 'warning', /no topic at the source matches/);
  await west.hasObstacles('misspelled', ['partitions']);
  expect(await west.status('misspelled')).toMatchObject({ state: 'draining' });
});

test.concurrent('aggregating in both directions stores each committed record once on each side, with its origin', async () => {
  await east.write('clicks', ['e1']);
  await writeAborted(east, 'clicks', 'aborted');
  await west.write('clicks', ['w1']);
  await Promise.all([west.mirror('clicks', east, { mode: 'aggregate' }), east.mirror('clicks', west, { mode: 'aggregate' })]);
  // The second time, each mirror has also read what the other one wrote.
  for (const site of [west, east, west, east]) {
    await site.caughtUp('clicks');
    await eventually(async () => expect(await site.admin.listOpenTransactions('clicks', 0)).toEqual([]));
  }
  const { clusterId } = await east.admin.describeCluster();
  expect(await west.records('clicks')).toMatchObject([
    { value: 'w1', headers: [] },
    { value: 'e1', headers: [`millrace.origin=${clusterId}`] },
  ]);
  expect(await east.values('clicks')).toEqual(['e1', 'w1']);

  // A new mirror continues at the position of the deleted one.
  await west.request('DELETE', '/clicks');
  await east.write('clicks', ['e2']);
  await west.mirror('again', east, { mode: 'aggregate', topics: 'clicks' });
  await west.caughtUp('again');
  await eventually(async () => expect(await west.values('clicks')).toEqual(['w1', 'e1', 'e2']));
});

test.concurrent.each(['link', 'aggregate'] as const)('%s: a trimmed or recreated source stops the partition', async (mode) => {
  const topic = `lossy-${mode}`;
  await east.write(topic, ['a']);
  await west.mirror(topic, east, { mode });
  await west.caughtUp(topic);
  await west.pause(topic);
  await east.write(topic, ['lost', 'lost', 'b']);
  await east.admin.deleteRecords(topic, 0, 3);
  await west.resume(topic);
  await west.reports(topic, 'stopped', /deleted offsets 1 to 2 before they were copied.*--accept-loss/);
  await eventually(async () => expect(await west.metrics()).toMatch(/^millrace_mirror_stopped_partitions\S* [12]$/m));
  expect(await west.values(topic)).toEqual(['a']);
  await west.resume(topic, true);
  const copied = mode === 'link' ? ['b'] : ['a', 'b'];
  await eventually(async () => expect(await west.values(topic)).toEqual(copied));

  const others = ['1', '2', '3', '4', '5'];
  await east.admin.deleteTopic(topic);
  await east.write(topic, others);
  await west.reports(topic, 'stopped', /deleted and recreated/);
  expect(await west.values(topic)).toEqual(copied);
  await (mode === 'link' ? west.admin.deleteTopic(topic) : west.resume(topic, true));
  await eventually(async () => expect(await west.values(topic)).toEqual(mode === 'link' ? others : [...copied, ...others]));
});

test.concurrent('a link takes over neither an existing topic nor that of another mirror', async () => {
  await Promise.all([east.write('taken', ['theirs']), east.write('shared', ['a']), west.write('taken', ['ours'])]);
  await west.mirror('shared', east);
  await west.caughtUp('shared');
  await west.mirror('rival', east, { topics: 'taken|shared' });
  await west.reports('rival', 'retrying', /writable topic of this name already exists/);
  await west.reports('rival', 'retrying', /mirror shared already copies/);
  expect(await west.values('taken')).toEqual(['ours']);
  await expect(west.mirror('shared', east)).rejects.toThrow(/already exists/);
});

test.concurrent('a mirror that cannot work is not created', async () => {
  await expect(west.mirror('bad', west)).rejects.toThrow(/the source is this cluster/);
  await expect(west.mirror('bad', { kafka: '127.0.0.1:1' })).rejects.toThrow(/ECONNREFUSED/);
  await expect(west.mirror('bad', east, { topics: '*' })).rejects.toThrow(/not a valid regular expression/);
  await expect(west.mirror('bad', east, { topics: 'a,b' })).rejects.toThrow('not a list');
  const source = { bootstrap: [east.kafka], ssl: { key: '/etc/passwd' } };
  await expect(west.mirror('bad', east, { source })).rejects.toThrow(/not PEM text/);
  await expect(west.status('bad')).rejects.toThrow(/404.*does not exist/);
});
