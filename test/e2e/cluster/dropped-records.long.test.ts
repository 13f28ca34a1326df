// Durability rules 49 and 50, on three real nodes.

import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { commandsAt, jsonLinesOf, runCommand } from '../../support/cli/command.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { DamagedCluster, flip, patience } from './damaged-cluster.js';

const timeout = 300_000;
let cluster: DamagedCluster;

removeDirectoriesAfterwards();
afterEach(async () => {
  await cluster.client.destroy();
  killAll();
});

const untilFilesCount = (nodeId: number, count: number) =>
  expect.poll(() => cluster.metric(nodeId, 'dropped_record_files'), patience).toBe(count);
const filesIn = (nodeId: number, folder: string) =>
  readdirSync(join(cluster.nodes.dataOf(nodeId), folder)).map((name) => join(cluster.nodes.dataOf(nodeId), folder, name));
const dump = (file: string) => runCommand(['log', 'dump', file, '--only-records']);
const offsetsIn = (lines: string) => jsonLinesOf(lines).map(({ offset }) => offset);
const range = (from: number, to: number) => Array.from({ length: to - from }, (_, index) => from + index);
const kill = (...nodeIds: number[]) => Promise.all(nodeIds.map((nodeId) => cluster.nodes.node(nodeId).kill('SIGKILL')));
const start = (...nodeIds: number[]) => Promise.all(nodeIds.map((nodeId) => cluster.nodes.start(nodeId)));

test('the records that an unclean election loses are kept and reported, and can be produced again', { timeout }, async () => {
  cluster = await DamagedCluster.start();
  await cluster.createTopic('t', { 'min.insync.replicas': '1' }, [1, 2]);
  await cluster.write('t', 10);
  await cluster.nodes.node(2).kill('SIGTERM');
  await cluster.write('t', 5);
  await kill(1);
  await start(2);
  const electUncleanly = async () => {
    await cluster.command('elect-leaders', '--unclean', '--topic', 't');
    return (await cluster.partition('t')).inSyncReplicas;
  };
  await expect.poll(electUncleanly, patience).toEqual([2]);
  await start(1);
  await untilFilesCount(1, 1);

  const [path = ''] = filesIn(1, 'dropped');
  const line = cluster.nodes.node(1).log.find((line) => line.includes('may have been acknowledged'));
  expect(JSON.parse(line ?? '')).toMatchObject({
    level: 50,
    topic: 't',
    partition: 0,
    firstOffset: 10,
    lastOffset: 14,
    path,
  });
  expect((await cluster.command('status')).stdout).toMatch(/^t +0 +1 +10 to 14 +\S+\.log$/m);
  const { status, stdout } = await dump(path);
  expect([status, offsetsIn(stdout)]).toEqual([0, range(10, 15)]);
  await commandsAt(cluster.nodes.node(2).gateway).out(['produce', 't', '--json'], stdout);
  await cluster.expectAllRead('t');

  await kill(1);
  await start(1);
  await untilFilesCount(1, 1);
  rmSync(path);
  await untilFilesCount(1, 0);
});

test('after all nodes were killed, one with a flipped bit in the middle of its journal heals by itself', {
  timeout,
}, async () => {
  cluster = await DamagedCluster.start();
  await cluster.createTopic('t');
  for (let count = 0; count < 4; count++) await cluster.write('t', 5);
  const log = cluster.logOf(1, 't');
  await kill(1, 2, 3);
  for (const journal of filesIn(1, 'journal')) {
    const position = readFileSync(journal).indexOf('12'.padEnd(1000, '.'));
    if (position > 0) flip(journal, position);
  }
  await start(1, 2, 3);
  await cluster.expectHealed('t', log);
  await untilFilesCount(1, 1);
  expect(filesIn(1, 'journal').filter((name) => name.includes('.damaged-'))).toHaveLength(1);
  expect(await cluster.metric(1, 'replaced_replicas_total')).toBe(0);

  // The file has the batches from both the segment and the journal.
  const { stdout } = await dump(filesIn(1, 'dropped')[0] ?? '');
  const offsets = offsetsIn(stdout);
  expect(offsets.length).toBeGreaterThanOrEqual(8);
  expect(offsets).toEqual(range(20 - offsets.length, 20));
});
