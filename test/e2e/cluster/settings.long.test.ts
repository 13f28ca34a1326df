import { connect } from '@millrace/client';
import { adminClient } from '@millrace/client/admin';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { eventually } from '../../support/kafka/cluster.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { killAll } from '../../support/node-process.mjs';

// Changes settings on three running nodes. Node 2 is started with its own connections-max.

removeDirectoriesAfterwards();
afterAll(killAll);

let cluster: ProcessCluster;

beforeAll(async () => {
  const optionsOf = (nodeId: number) => ['--shards', '2', ...(nodeId === 2 ? ['--connections-max', '500'] : [])];
  cluster = await ProcessCluster.start(await newDirectory(), { optionsOf });
}, 60_000);

const admin = () => adminClient(cluster.node(1).url);

/** The source and the value of a setting on each node, as node 1 reports them. */
function valuesOf(wanted: string): Promise<readonly string[]> {
  return Promise.all(
    cluster.nodeIds.map(async (node) => {
      const setting = (await admin().describeSettings({ node })).settings.find(({ name }) => name === wanted);
      return `${setting?.source} ${setting?.value}`;
    }),
  );
}

test('the command sets a value for all nodes and for one, and deleting each restores the value below it', async () => {
  const { out, run } = commandsAt(cluster.node(3).gateway);
  const alter = (options: string) => out(['cluster', 'alter', ...options.split(' ')]);
  expect(await alter('--config connections-max=400')).toBe('altered all nodes: connections-max\n');
  await alter('--node 2 --config max.connections=300');
  await alter('--node 1 --config connections-max=1 --dry-run');
  expect(await valuesOf('connections-max')).toEqual(['cluster 400', 'node 300', 'cluster 400']);
  expect(await out(['cluster', 'settings', '--node', '2'])).toMatch(
    /^connections-max +300 +node +one node or all +400 \(cluster\), 500 \(static\), \d{5,} \(default\)$/m,
  );
  expect(await (await fetch(`${cluster.node(2).url}/metrics`)).text()).toMatch(/^millrace_dynamic_settings 1$/m);
  await alter('--node 2 --delete-config connections-max');
  expect(await valuesOf('connections-max')).toEqual(['cluster 400', 'cluster 400', 'cluster 400']);
  await alter('--delete-config connections-max');
  expect(await valuesOf('connections-max')).toEqual([
    expect.stringMatching(/^default \d{5,}$/),
    'static 500',
    expect.stringMatching(/^default \d{5,}$/),
  ]);
  expect((await run(['cluster', 'alter', '--config', 'shards=4'])).stderr).toContain('restart the node');
});

test.each(['connections-max', 'connections-per-address-max'])(
  'a lower %s rejects new clients of that node, keeps the connected ones, and can be undone',
  async (name) => {
    const ask = (socket: KafkaSocket) => socket.request(metadata, 12, { topics: [] });
    const connectTo = async (nodeId: number) => {
      const socket = await KafkaSocket.open(cluster.node(nodeId).kafka);
      await ask(socket);
      return socket;
    };
    const sockets = [await connectTo(2), await connectTo(2)];
    await admin().alterSettings({ node: 2, set: { [name]: 2 } });
    await expect(connectTo(2)).rejects.toThrow();
    sockets.push(await connectTo(3));
    await Promise.all(sockets.map(ask));
    await admin().alterSettings({ node: 2, reset: [name] });
    for (const socket of [...sockets, await connectTo(2)]) socket.close();
  },
);

test("the log level reaches a node's data threads, also if the node was down during the change", async () => {
  await cluster.node(3).kill('SIGTERM');
  await expect(adminClient(cluster.node(1).url, { retry: false }).describeSettings({ node: 3 })).rejects.toThrow('may be down');
  await admin().alterSettings({ set: { 'log-level': 'debug' } });
  await admin().alterSettings({ node: 2, set: { 'log-level': 'error' } });
  await cluster.start(3);
  const hellosOn = (nodeId: number) => cluster.node(nodeId).log.filter((line) => line.includes('"client":"counted"')).length;
  for (const nodeId of [2, 1, 3]) {
    // Both threads get some of these connections.
    for (let count = 0; count < 12; count++)
      await (await connect(cluster.node(nodeId).gateway, { clientId: 'counted', directConnections: false })).close();
  }
  await eventually(async () => expect(Math.min(hellosOn(1), hellosOn(3))).toBeGreaterThanOrEqual(12));
  expect(hellosOn(2)).toBe(0);
  await adminClient(cluster.node(3).url).setLogLevel({ level: 'warn' });
  expect(await valuesOf('log-level')).toEqual(['cluster debug', 'node error', 'temporary warn']);
});
