import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startFailingNode, startNode } from '../../support/node-process.mjs';
import { DriveCluster } from './drives.js';
import { Ledger } from './ledger.js';
import { directoriesOf, patience } from './moves.js';
import { SdkLoad } from './sdk-load.js';

removeDirectoriesAfterwards();
afterEach(killAll);

test('a node that gains a drive drains its first one under load, with its transactions and offsets, and then runs without it', async () => {
  const cluster = await DriveCluster.start({ size: 1 }, (pathOf) => ({ 1: [pathOf(1, 'a')] }));
  const { client, paths, pathOf } = cluster;
  const [a, b] = [pathOf(1, 'a'), pathOf(1, 'b')];
  const { topicId } = await client.admin.createTopic('t', { partitions: 4 });
  const [load, ledger] = [new SdkLoad(client, 't', 4), await Ledger.create(client, 'ledger')];
  await ledger.transfer();
  await cluster.restart(1, () => paths.set(1, [b, a]));
  await load.progress();
  expect([directoriesOf(a, topicId).length, directoriesOf(b, topicId).length]).toEqual([4, 0]);

  await cluster.drain(1, a);
  await ledger.transfer();
  await cluster.untilEmpty(1, a);
  await ledger.transfer();
  await expect.poll(() => readdirSync(join(a, 'topics')), patience).toEqual([]);
  await cluster.restart(1, () => paths.set(1, [b]));
  await ledger.transfer();
  await load.progress();
  await Promise.all([load.finish(), ledger.verify()]);
  expect((await cluster.drivesOf(1)).map(({ path }) => path)).toEqual([b]);
  await client.close();
}, 120_000);

test('a node refuses directories that overlap, or that belong to another node, and changes none of them', async () => {
  const directory = await newDirectory();
  const [one, other, fresh] = [join(directory, 'one'), join(directory, 'other'), join(directory, 'fresh')];
  for (const data of [one, other]) await (await startNode(data, ['--journal', '8MiB', '--shards', '1'])).kill('SIGTERM');
  expect((await startFailingNode(`${fresh},${one},${other}`)).log).toContain(
    `${one} and ${other} hold the data of different nodes`,
  );
  expect((await startFailingNode(`${one},${one}/inner`)).log).toContain('overlap');
  expect([fresh, join(one, 'inner'), join(one, 'drives.json')].filter(existsSync)).toEqual([]);
}, 60_000);
