import { truncateSync } from 'node:fs';
import { join } from 'node:path';
import { connect, type TopicSelection, text } from '@millrace/client';
import { afterEach, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startFailingNode, startNode } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterEach(killAll);

const options = ['--shards', '2'];

test('a corrupt segment prevents startup, or takes only its partition offline with --quarantine-corrupt', async () => {
  const data = join(await newDirectory(), 'data');
  const first = await startNode(data, options);
  const client = await connect(first.gateway);
  for (const topic of ['whole', 'broken']) {
    await client.admin.createTopic(topic, { partitions: 2 });
    for (const partition of [0, 1]) await client.producer().send({ topic, partition, value: topic });
  }
  const { topicId } = await client.admin.describeTopic('broken');
  await client.close();
  expect(await first.kill('SIGTERM')).toBe(0);
  truncateSync(join(data, 'topics', `${topicId}-0`, '00000000000000000000.log'), 50);

  expect(await startFailingNode(data, options)).toMatchObject({ code: 11, log: expect.stringContaining(topicId) });

  const restarted = await startNode(data, [...options, '--quarantine-corrupt']);
  const get = async (path: string) => (await fetch(`${restarted.url}${path}`)).text();
  expect(await get('/readyz')).toBe('ready\n');
  expect(JSON.parse(await get('/api/v1/node'))).toMatchObject({ offline: { partitions: 1, coordinators: 0 } });
  expect(await get('/metrics')).toContain('millrace_offline_partitions 1\n');
  const other = await connect(restarted.gateway);
  const producer = other.producer();
  await producer.send({ topic: 'whole', value: 'more' });
  const expectedError = 'files of partition 0 are damaged';
  await expect(producer.send({ topic: 'broken', partition: 0, value: 'more' })).rejects.toThrow(expectedError);
  const firstOf = async (selection: TopicSelection) => {
    const consumer = other.consumer({ topics: [selection], from: 'beginning', valueDeserializer: text.deserialize });
    return (await consumer[Symbol.asyncIterator]().next()).value;
  };
  await expect(firstOf({ topic: 'broken' })).rejects.toThrow(expectedError);
  expect(await firstOf({ topic: 'broken', partitions: [1] })).toMatchObject({ value: 'broken' });
  // Reporting an empty log instead would reset consumers to the beginning.
  expect(await other.admin.listOffsets('broken', 'end')).toMatchObject([{ error: { code: 'storage-failed' } }, { offset: 1 }]);
  await other.admin.deleteTopic('broken');
  await other.close();
  expect(await restarted.kill('SIGTERM')).toBe(0);
  const last = await startNode(data, options);
  expect(await last.kill('SIGTERM')).toBe(0);
});
