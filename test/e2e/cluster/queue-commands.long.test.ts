import { text } from '@millrace/client';
import { expect, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { CompactedPartition, eagerCleaner, eagerCompaction, updates } from '../../support/compacted-topic.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { client, cluster, drain, fill, kafka, lagsOf, next, numbers, queueOf, shareCluster } from './queue-cluster.js';

// The commands for share groups, and a queue on a compacted topic. Each test has a topic and a group of the same name.

removeDirectoriesAfterwards();

shareCluster(eagerCleaner);

test('group configs are set through the CLI, REST and the SDK before the group exists, and an invalid change is rejected whole', async () => {
  await fill('configured', ['before']);
  const cli = commandsAt(cluster.addressesOf(1).gateway);
  const [reset, limit, isolation] = ['share.auto.offset.reset', 'share.delivery.count.limit', 'share.isolation.level'];
  const url = `http://${cluster.addressesOf(2).gateway}/api/v1/groups/configured/configs`;
  const patch = async (body: object) =>
    (await fetch(url, { method: 'PATCH', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) })).status;
  await client.admin.alterGroupConfigs('configured', { [isolation]: 'read_committed' });
  expect(await patch({ set: { [limit]: 3 }, reset: [isolation] })).toBe(200);
  expect(await cli.out(['group', 'alter', 'configured', '--config', `${reset}=earliest`])).toBe(`altered configured: ${reset}\n`);
  const invalid = [{ set: { [limit]: 4, [isolation]: 'x' } }, { reset: [limit, 'typo'] }, { set: [] }, { configs: {} }];
  expect(await Promise.all([...invalid, { set: { [limit]: 5 }, validateOnly: true }].map(patch))).toEqual([
    400, 400, 400, 400, 200,
  ]);
  await expect(client.admin.alterGroupConfigs('configured', { [limit]: '99' })).rejects.toMatchObject({ code: 'invalid-config' });
  await kafka.untilMetadataApplied();
  const configs = await client.admin.describeGroupConfigs('configured');
  expect(configs).toContainEqual({ name: isolation, value: 'read_uncommitted', source: 'default' });
  expect(await (await fetch(url)).json()).toEqual({
    configs: configs.map((config) => ({ ...config, documentation: expect.any(String) })),
  });
  const table = `\nconfig +value\n${reset} +earliest\n${limit} +3\n$`;
  expect(await cli.out(['group', 'describe', 'configured'])).toMatch(new RegExp(`^group configured does not exist.*\n${table}`));
  const queue = client.queue({ group: 'configured', topics: ['configured'], valueDeserializer: text.deserialize });
  expect(await next(queue)).toMatchObject({ value: 'before' });
  expect(await cli.out(['group', 'describe', 'configured'])).toMatch(new RegExp(`^share group configured[^]*${table}`));
  await queue.close();
});

test('a queue gets the records that compaction has left, and the gaps between them leave no lag', async () => {
  await client.admin.createTopic('compacted', { partitions: 1, configs: eagerCompaction });
  const partition = new CompactedPartition('compacted');
  await partition.write(client, updates(60, 25), { compression: 'gzip', maxBatchSize: 1024 });
  await partition.untilCompacted(client);
  const offsets = partition.latest.map(({ offset }) => offset);
  expect(offsets.length).toBeLessThan(partition.end - (offsets[0] ?? 0));
  expect(await drain('compacted', 3)).toEqual(partition.latest.map(({ value }) => value));
});

test('the group commands show a group, refuse to change it while it is active, and reset it only with --execute', async () => {
  await fill('cli', numbers(4));
  const cli = commandsAt(cluster.gateways.join(','));
  const queue = queueOf(client, 'cli');
  await (await next(queue)).acknowledge();
  const [list, described, active, missing, wrong, noPartition] = await Promise.all([
    cli.out(['group', 'list', '--type', 'share', '--tsv']),
    cli.out(['group', 'describe', 'cli']),
    cli.run(['group', 'reset', 'cli', '--to', 'latest', '--execute']),
    cli.run(['group', 'delete', 'clii']),
    cli.run(['group', 'reset', 'cli', '--to=-5']),
    cli.run(['group', 'reset', 'cli', '--to', '0', '--topic', 'cli:9']),
  ]);
  expect(list).toContain('cli\tshare\tStable\t1\t3\n');
  expect(described).toMatch(
    /^share group cli: Stable, 1 member, lag 3, .*\njobs: .*\n\nmember .*\n\w+ .* cli:0\n\ntopic .*\ncli +0 +1 +4 +3 +\w+ +0 +0\n$/,
  );
  expect([active, missing, wrong, noPartition]).toMatchObject([
    { status: 1, stderr: expect.stringContaining('is active') },
    { status: 1, stderr: expect.stringMatching(/'clii' does not exist.*cli/) },
    { status: 2, stderr: expect.stringContaining('use --shift -5') },
    { status: 1, stderr: expect.stringContaining("topic 'cli' has no partition 9") },
  ]);
  await queue.close();
  expect(await cli.out(['group', 'reset', 'cli', '--shift', '-1'])).toMatch(/\ncli +0 +1 +0 +-1\ndry run/);
  expect(await lagsOf('cli')).toEqual([3]);
  expect(await cli.out(['group', 'reset', 'cli', '--topic', 'cli:0', '--to', '3', '--execute'])).toMatch(/\nreset 1 offset\n$/);
  expect(await lagsOf('cli')).toEqual([1]);
});
