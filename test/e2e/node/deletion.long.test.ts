import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@millrace/client';
import { afterEach, expect, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { metricsOf, totalOf } from '../../support/metrics.js';
import { killAll, startNode } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterEach(killAll);

const options = ['--journal', '1MiB'];

test('a topic deletion that cannot remove its files is reported in the error, log and metrics, and completes at the next start', async () => {
  const data = join(await newDirectory(), 'data');
  const topics = join(data, 'topics');
  let node = await startNode(data, options);
  const client = await connect(node.gateway);
  await client.admin.createTopic('gone', { partitions: 1 });
  await client.producer().send({ topic: 'gone', value: 'one' });
  const [directory = ''] = readdirSync(topics);
  // Block the tombstone's path with a non-empty directory.
  const tombstone = join(topics, `${directory}.tombstone`);
  mkdirSync(tombstone);
  writeFileSync(join(tombstone, 'in the way'), '');

  const incomplete = { name: 'StorageError', code: 'deletion-incomplete', retriable: false };
  const reason = expect.stringMatching(
    /topic was deleted, but the files of partition 0 could not be removed: ENOTEMPTY.* next starts/,
  );
  await expect(client.admin.deleteTopic('gone')).rejects.toMatchObject({ ...incomplete, reason });
  expect(await client.admin.listTopics(['gone'])).toEqual([]);
  await client.close();
  expect((await commandsAt(node.gateway).run(['topic', 'delete', 'gone'])).stderr).toContain("topic 'gone' does not exist");
  const logged = node.log
    .map((line) => JSON.parse(line))
    .filter(({ msg }) => msg === 'could not remove the files of a deleted topic');
  expect(logged).toMatchObject([
    { level: 50, topic: 'gone', partitions: [0], failure: { error: 'deletion-incomplete', message: reason } },
  ]);
  expect(totalOf('millrace_shard_orphaned_partitions', await metricsOf(node.url))).toBe(1);

  await node.kill('SIGTERM');
  rmSync(tombstone, { recursive: true });
  expect(readdirSync(topics)).toEqual([directory]);
  node = await startNode(data, options);
  expect(readdirSync(topics)).toEqual([]);
  expect(await node.kill('SIGTERM')).toBe(0);
});
