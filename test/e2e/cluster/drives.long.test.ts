import { cpSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { text } from '@millrace/client';
import * as lowLevel from '@millrace/client/low-level';
import { afterEach, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { DriveCluster } from './drives.js';
import { directoriesOf, patience } from './moves.js';
import { SdkLoad } from './sdk-load.js';

// Drives that are lost, replaced or restored from an old copy.

removeDirectoriesAfterwards();
afterEach(killAll);

test('a single node keeps its topics and the other drive when either drive is lost, and serves a drive that returns', async () => {
  const cluster = await DriveCluster.start({ size: 1 });
  const { client, pathOf } = cluster;
  const { topicId } = await client.admin.createTopic('t', { partitions: 4 });
  const partitions = [0, 1, 2, 3];
  await Promise.all(partitions.map((partition) => client.producer().send({ topic: 't', partition, value: `kept ${partition}` })));
  const read = async (partition: number) => {
    const values = [];
    for await (const { value } of lowLevel.read(client, { topic: 't', partition, valueDeserializer: text.deserialize }))
      values.push(value);
    return values.join();
  };
  const readAll = () =>
    Promise.all(
      partitions.map((partition) =>
        read(partition).catch(({ message }) => /was removed or replaced/.exec(message)?.[0] ?? message),
      ),
    );
  const expected = (lost: readonly string[], outcome: string) =>
    partitions.map((partition) => (lost.includes(`${topicId}-${partition}`) ? outcome : `kept ${partition}`));

  for (const drive of [pathOf(1, 'a'), pathOf(1, 'b')]) {
    const lost = directoriesOf(drive, topicId);
    expect(lost).toHaveLength(2);
    await cluster.restart(1, () => renameSync(drive, `${drive}.away`));
    expect(await readAll()).toEqual(expected(lost, 'was removed or replaced'));
    await cluster.restart(1, () => {
      rmSync(drive, { recursive: true });
      renameSync(`${drive}.away`, drive);
    });
    expect(await readAll()).toEqual(expected([], ''));
  }

  const lost = directoriesOf(pathOf(1, 'a'), topicId);
  await cluster.restart(1, () => rmSync(pathOf(1, 'a'), { recursive: true }));
  expect(await cluster.summaryOf(1)).toEqual(['online 0', 'online 2', 'removed 2']);
  expect(await cluster.request('POST', 'drives/abandon', { nodeId: 1, path: pathOf(1, 'a') })).toEqual({ replicasCount: 2 });
  expect(await readAll()).toEqual(expected(lost, ''));
  await client.close();
}, 120_000);

test('a replaced drive of a cluster is refilled under load, and the other drive keeps its replicas', async () => {
  const cluster = await DriveCluster.start({});
  const { client, pathOf } = cluster;
  const { topicId } = await client.admin.createTopic('t', { partitions: 6 });
  const load = new SdkLoad(client, 't', 6);
  await load.progress();
  const kept = directoriesOf(pathOf(3, 'b'), topicId);
  await cluster.restart(3, () => rmSync(pathOf(3, 'a'), { recursive: true }));
  await expect.poll(() => cluster.inSyncCount(3), patience).toBe(6);
  expect(await cluster.summaryOf(3)).toEqual(['online 3', 'online 3']);
  expect(directoriesOf(pathOf(3, 'b'), topicId)).toEqual(kept);
  await load.progress();
  await load.finish();
  await client.close();
}, 120_000);

test('a node reports a drive that is an old copy of itself', async () => {
  const directory = await newDirectory();
  const [a, b, copy] = [join(directory, 'a'), join(directory, 'b'), join(directory, 'copy')];
  const reportsCopy = async () => {
    const node = await startNode(`${a},${b}`, ['--journal', '8MiB', '--shards', '2']);
    await node.kill('SIGTERM');
    return node.log.some((line) => line.includes('holds an older copy'));
  };
  expect(await reportsCopy()).toBe(false);
  cpSync(b, copy, { recursive: true });
  expect(await reportsCopy()).toBe(false);
  rmSync(b, { recursive: true });
  renameSync(copy, b);
  expect(await reportsCopy()).toBe(true);
}, 60_000);
