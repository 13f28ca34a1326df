import { randomBytes } from 'node:crypto';
import { connect } from '@millrace/client';
import { afterAll, expect, test } from 'vitest';
import { startSlowLink } from '../../../bench/load/slow-link.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { smallInternalTopics } from '../../support/transactions.js';

removeDirectoriesAfterwards();
afterAll(killAll);

const [count, partitions, last] = [200_000, 48, 50];
const ids = (from: number, until: number) => Array.from({ length: until - from }, (_, index) => from + index);

test.each(['256MiB', '1MiB'])(
  'the last 50 of 200,000 keys in 48 partitions cost at most 20 kB, in a view of %s',
  { timeout: 300_000 },
  async (memory) => {
    const node = await startNode(await newDirectory(), [...smallInternalTopics, '--latest-values-memory', memory]);
    const link = await startSlowLink(node.gateway);
    const [reader, writer] = await Promise.all([connect(link.address), connect(node.gateway)]);
    await writer.admin.createTopic('t', { partitions, configs: { 'cleanup.policy': 'compact' } });
    const [producer, startMs] = [writer.producer({ compression: 'none' }), Date.now() - count];
    // The values cannot be compressed.
    const write = (id: number, value: Uint8Array | null = randomBytes(100)) =>
      producer.send({ topic: 't', key: `k${id}`, value, timestamp: startMs + id });
    for (let from = 0; from < count; from += 10_000) await Promise.all(ids(from, from + 10_000).map((id) => write(id)));

    const table = reader.table('t', { last });
    /** Waits until the table ends before this id, and returns the bytes that it has taken. */
    const sizeUntil = async (until: number, change: () => unknown) => {
      const sizeBefore = link.deliveredSize;
      await change();
      await table.ready();
      expect([...table.keys()]).toEqual(ids(until - last, until).map((id) => `k${id}`));
      return link.deliveredSize - sizeBefore;
    };
    expect(await sizeUntil(count, () => undefined)).toBeLessThan(20_000);
    expect(await sizeUntil(count, () => link.dropConnections())).toBeLessThan(20_000);
    const deleteNewest = () => Promise.all(ids(count - 100, count).map((id) => write(id, null)));
    expect(await sizeUntil(count - 100, deleteNewest)).toBeLessThan(100_000);
    await Promise.all([reader.close(), writer.close()]);
    link.close();
    await node.kill('SIGKILL');
  },
);
