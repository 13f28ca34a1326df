// Tables on node 1 of five, while a partition that it has no replica of is offline or loses records.

import { connect, text } from '@millrace/client';
import { adminClient } from '@millrace/client/admin';
import { afterEach, describe, expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterEach(killAll);

const patience = { timeout: 60_000, interval: 100 };

describe.each([
  ['that fits in memory', []],
  ['that does not fit in memory', ['--latest-values-memory', '1KiB']],
])('a table of a topic %s', (_, options) => {
  /** Nodes 1 and 3 have partition 0, and nodes 2 and 3 have partition 1. */
  async function start() {
    const cluster = await ProcessCluster.start(await newDirectory(), { size: 5, options: [...options, '--shards', '1'] });
    const client = await connect(cluster.node(1).gateway, { directConnections: false });
    onTestFinished(() => client.destroy());
    await client.admin.createTopic('t', { partitions: 2, configs: { 'min.insync.replicas': '1' } });
    const partitions = [0, 1].map((partition) => ({ topic: 't', partition, replicas: [partition + 1, 3] }));
    await adminClient(cluster.node(1).url).startReassignments({ partitions });
    const described = async () => (await client.admin.describeTopic('t')).partitions;
    await expect.poll(described, patience).toMatchObject(partitions.map(({ replicas }) => ({ replicas })));
    const producer = client.producer({ idempotent: false });
    const write = (partition: number, key: string, value: string) => producer.send({ topic: 't', partition, key, value });
    await Promise.all(Array.from({ length: 20 }, (_, index) => write(0, `filler ${index}`, 'x')));
    const open = () => {
      const table = client.table('t', { filter: { keyPrefixes: ['k'] }, valueDeserializer: text.deserialize });
      return { table, state: () => ({ status: table.status, rows: Object.fromEntries(table) }) };
    };
    const partition = async () => (await described())[1];
    return { cluster, client, write, open, partition };
  }

  test('is stale with the other rows while a partition is offline, and loses what an unclean election loses', async () => {
    const { cluster, client, write, open, partition } = await start();
    await Promise.all([write(0, 'k0', 'a'), write(1, 'k1', 'kept')]);
    await cluster.node(3).kill('SIGKILL');
    await expect.poll(partition, patience).toMatchObject({ inSyncReplicas: [2] });
    await Promise.all([write(1, 'k1', 'lost'), write(1, 'k2', 'lost')]);
    await cluster.node(2).kill('SIGKILL');

    const first = open();
    await expect.poll(first.state, patience).toEqual({ status: 'stale', rows: { k0: 'a' } });
    await write(0, 'k0', 'b');
    await expect.poll(first.state, patience).toEqual({ status: 'stale', rows: { k0: 'b' } });
    await cluster.start(2);
    await expect.poll(first.state, patience).toEqual({ status: 'live', rows: { k0: 'b', k1: 'lost', k2: 'lost' } });

    await cluster.node(2).kill('SIGKILL');
    await expect.poll(first.state, patience).toEqual({ status: 'stale', rows: { k0: 'b', k1: 'lost', k2: 'lost' } });
    await cluster.start(3);
    await expect.poll(partition, patience).toMatchObject({ health: 'offline' });
    await client.admin.electLeaders({ type: 'unclean' });
    await Promise.all(['k3', 'k4', 'k5'].map((key) => write(1, key, 'new')));
    const rows = { k0: 'b', k1: 'kept', k3: 'new', k4: 'new', k5: 'new' };
    for (const { table, state } of [first, open()]) {
      await table.ready();
      expect(state().rows).toEqual(rows);
      await expect.poll(state, patience).toEqual({ status: 'live', rows });
    }
  });
});
