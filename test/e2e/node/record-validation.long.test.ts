import { afterAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { batchAround, encodedRecord } from '../../support/hostile-batches.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { createTopic, overKafka, partitions, rest, skipping } from './false-batches.js';

// False batches with the validation of records turned off.

removeDirectoriesAfterwards();
afterAll(killAll);

test('record.validation=header works as a broker default and a topic config, changes at run time and survives a restart', async () => {
  const data = await newDirectory();
  let node = await startNode(data, ['--shards', '3', '--log-record-validation', 'header']);
  await createTopic(node, 'inherits');
  await createTopic(node, 'changed', { 'record.validation': 'full' });
  let send = await overKafka(node);
  expect(await send('inherits', 0, skipping())).toBe(0);
  expect(await send('inherits', 0, batchAround(encodedRecord(), 'none', 1000))).toMatch('record count 1000');
  expect(await send('changed', 0, skipping())).toMatch('incremental offsets');
  await rest(node, 'PATCH', '/changed', { set: { 'record.validation': 'header' } });
  for (const partition of partitions) expect(await send('changed', partition, skipping())).toBe(0);

  // Recovery keeps the false batches that are already stored.
  await node.kill('SIGKILL');
  node = await startNode(data, ['--shards', '3']);
  send = await overKafka(node);
  expect(await send('changed', 0, skipping())).toBe(1);
  expect(await send('inherits', 0, skipping())).toMatch('incremental offsets');
  expect(await send('inherits', 0, batchAround(encodedRecord()))).toBe(1);
});
