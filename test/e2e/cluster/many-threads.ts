import { readFileSync } from 'node:fs';
import { connect } from '@millrace/client';
import { expect, onTestFinished } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory } from '../../support/directory.js';

const times = <T>(length: number, make: (index: number) => T) => Promise.all(Array.from({ length }, (_, index) => make(index)));

export async function startWithThreads(size: number, threads: number): Promise<ProcessCluster> {
  return ProcessCluster.start(await newDirectory(), {
    size,
    options: ['--shards', `${threads}`, '--memory', `${128 * threads}MiB`],
  });
}

/** The number of established connections that a port has accepted. */
function acceptedOn(address: string): number {
  const [host = '', port] = address.split(':');
  const local = `${Buffer.from(host.split('.').map(Number).reverse()).toString('hex')}:${Number(port).toString(16).padStart(4, '0')}`;
  return readFileSync('/proc/net/tcp', 'utf8').match(new RegExp(`: ${local} \\S+ 01 `, 'gi'))?.length ?? 0;
}

/**
 * A client on each thread of node 1 uses partitions on every shard of all nodes. Node 1 has no replica of the others' partitions.
 */
export async function checkForwarding(cluster: ProcessCluster, threads: number): Promise<void> {
  const open = async () => {
    const client = await connect(cluster.node(1).gateway, { directConnections: false });
    onTestFinished(() => client.destroy());
    return client;
  };
  const [reader, partitions] = [await open(), 3 * threads];
  await reader.admin.createTopic('spread', { partitions, replicationFactor: 1 });
  const [options, expected] = [{ topics: ['spread'], from: 'beginning' as const }, threads * partitions];
  const read = { live: 0, group: 0, queue: 0 };
  const readAll = async (name: 'live' | 'group', records: AsyncIterable<unknown>) => {
    for await (const _ of records) if (++read[name] === expected) return;
  };
  const live = readAll('live', reader.consumer(options));
  await times(threads, async (index) => {
    const write = (to: { send(record: { topic: string; partition: number; value: string }): unknown }) =>
      times(partitions, (partition) => to.send({ topic: 'spread', partition, value: 'x'.repeat(500) }));
    const client = await open();
    await (index === 0 ? client.producer({ transactionalId: 'spread' }).transaction(write) : write(client.producer()));
  });
  await Promise.all([live, readAll('group', reader.consumer({ ...options, group: 'readers' }))]);
  const queue = reader.queue({ ...options, group: 'workers' });
  const running = queue.run({ concurrency: 100, eachMessage: () => void read.queue++ });
  await expect.poll(() => read.queue, { timeout: 60_000 }).toBeGreaterThanOrEqual(expected);
  await Promise.all([queue.close(), running]);
  // Each thread of the two other nodes has up to four proxy connections, four links beside them, and one link for its replicas.
  const accepted = acceptedOn(cluster.addressesOf(2).peer);
  expect(accepted).toBeGreaterThan(threads);
  expect(accepted).toBeLessThanOrEqual(2 * 9 * threads);
}
