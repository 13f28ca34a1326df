import { afterAll, expect, test } from 'vitest';
import { connect, text } from '../../../ts/sdk/node/index.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { smallInternalTopics } from '../../support/transactions.js';

removeDirectoriesAfterwards();
afterAll(killAll);

const patience = { timeout: 90_000, interval: 200 };
const asText = { keyDeserializer: text.deserialize, valueDeserializer: text.deserialize };

test('a table that was away while compaction removed a tombstone drops that key', { timeout: 200_000 }, async () => {
  const data = await newDirectory();
  const options = [...smallInternalTopics, '--log-cleaner-backoff-ms', '100'];
  const first = await startNode(data, options);
  const reader = await connect(first.gateway, { reconnect: { maxMs: 100 } });
  const configs = {
    'cleanup.policy': 'compact',
    'segment.ms': '100',
    'max.compaction.lag.ms': '100',
    'delete.retention.ms': '100',
  };
  await reader.admin.createTopic('t', { partitions: 1, configs });
  const producer = reader.producer({ compression: 'gzip' });
  await Promise.all(['gone', 'kept', 'changed'].map((key) => producer.send({ topic: 't', key, value: 'old', timestamp: 1000 })));
  const table = reader.table('t', asText);
  await table.ready();
  const changes: unknown[] = [];
  table.on('change', ({ key, value }) => changes.push([key, value]));

  // The node runs on another port meanwhile, where the table cannot find it.
  await first.kill('SIGTERM');
  const second = await startNode(data, options);
  const writer = await connect(second.gateway);
  const transactional = writer.producer({ transactionalId: 'writer' });
  await transactional.transaction((tx) => {
    tx.write({ topic: 't', key: 'gone', value: null });
    tx.write({ topic: 't', key: 'changed', value: 'new' });
  });
  const aborted = transactional.transaction((tx) =>
    tx.send({ topic: 't', key: 'kept', value: 'aborted' }).then(() => Promise.reject(new Error('no'))),
  );
  await expect(aborted).rejects.toThrow('no');
  const stored = async () => [
    ...(await writer.fetch({ topic: 't', partition: 0, offset: 0, isolation: 'read_uncommitted', ...asText })).records,
  ];
  await expect.poll(stored, patience).toMatchObject([
    { key: 'kept', timestamp: 1000 },
    { key: 'changed', value: 'new' },
  ]);
  await writer.close();
  await second.kill('SIGTERM');

  await startNode(data, [...options, '--gateway', first.gateway]);
  await table.ready();
  expect(Object.fromEntries(table)).toEqual({ kept: 'old', changed: 'new' });
  expect(changes).toEqual([
    ['changed', 'new'],
    ['gone', undefined],
  ]);
  await reader.close();
});
