// Six nodes in three zones that are 30 ms apart. The times are reported, and docs/operating/zones.md has them.
// The healthy period lasts 30 s, or as many as HEALTHY_SECONDS says.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, connect, defineTopic, type Topic } from '@millrace/client';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { CheckedLoad } from '../../support/checked-load.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { between, clientHost, ipOf, Network } from '../cluster/network.mjs';
import { NamespacedCluster } from './namespaced-cluster.js';
import { divideIntoZones, roundTripMs, zoneOf } from './zones.js';

removeDirectoriesAfterwards();
afterEach(killAll);

const nodeIds = [1, 2, 3, 4, 5, 6];
const healthyMs = 1000 * Number(process.env['HEALTHY_SECONDS'] ?? 30);
const partitions = 12;
const patience = { timeout: 120_000, interval: 200 };
const nodesIn = (zone: number) => nodeIds.filter((nodeId) => zoneOf(nodeId) === zone);
const report = (text: string, figures: object) => process.stdout.write(`${text}: ${JSON.stringify(figures)}\n`);

/** Creates a topic whose one partition has these replicas, and is led by the first. */
async function createOn({ admin }: Client, topic: Topic, replicas: readonly number[]): Promise<void> {
  await admin.createTopic(topic);
  await admin.startReassignments({ partitions: [{ topic, partition: 0, replicas }] });
  const placement = async () => {
    await admin.electLeaders();
    const [partition] = (await admin.describeTopic(topic)).partitions;
    return [partition?.leaderId, partition?.replicas];
  };
  await expect.poll(placement, patience).toEqual([replicas[0], replicas]);
}

/** The median time of an operation, in round trips between zones. */
async function roundTripsOf(operation: (index: number) => Promise<unknown>): Promise<number> {
  const timesMs: number[] = [];
  for (let index = 0; index < 21; index++) {
    await sleep(100);
    const startMs = performance.now();
    await operation(index);
    timesMs.push(performance.now() - startMs);
  }
  return Math.round((10 * (timesMs.sort((a, b) => a - b)[10] ?? 0)) / roundTripMs) / 10;
}

/** Times each operation on a partition with these replicas, through a node in the clients' zone. */
async function timeOperations(client: Client, replicas: readonly number[]) {
  const name = `led-by-${replicas[0]}`;
  const topic = defineTopic<number>(name, { kind: 'state', partitions: 1 });
  await createOn(client, topic, replicas);
  const [producer, transactional] = [client.producer(), client.producer({ transactionalId: name })];
  const figures: Record<string, number> = {
    write: await roundTripsOf((value) => producer.send({ topic, key: 'key', value })),
    get: await roundTripsOf(() => client.get(topic, 'key')),
    update: await roundTripsOf((value) => client.update(topic, 'key', () => -value)),
    'first table': await roundTripsOf(async () => {
      const table = client.table(topic);
      await table.ready().finally(() => table.close());
    }),
    commit: await roundTripsOf((offset) => client.admin.commitOffsets(name, [{ topic, partition: 0, offset }])),
    transaction: await roundTripsOf((value) => transactional.transaction((tx) => tx.send({ topic, key: 'key', value }))),
  };
  return figures;
}

/** Times writes with and without connections to the leaders, to the partitions of `timeOperations`. */
async function timeDirectWrites(address: string) {
  const figures: Record<string, number> = {};
  for (const directConnections of [true, false]) {
    const client = await connect(address, { directConnections });
    const producer = client.producer();
    for (const leader of [4, 5]) {
      const write = () => producer.send({ topic: `led-by-${leader}`, key: 'key', value: '0' });
      figures[`${directConnections ? 'direct' : 'forwarded'} to zone ${zoneOf(leader)}`] = await roundTripsOf(write);
    }
    await client.close();
  }
  return figures;
}

/** The MB/s of one TCP connection from zone 1 to zone 0, and of one partition's replication from zone 0 to zone 1. */
async function measureBandwidth(client: Client, network: Network) {
  const size = 60e6;
  const rateOf = async (transfer: () => Promise<unknown>) => {
    const startMs = performance.now();
    await transfer();
    return Math.round(size / 100 / (performance.now() - startMs)) / 10;
  };
  const server = createServer((socket) => socket.end(Buffer.alloc(size))).listen(9000, ipOf(clientHost));
  const receive = `cat < /dev/tcp/${ipOf(clientHost)}/9000 > /dev/null`;
  const tcp = await rateOf(() => once(spawn(...network.commandOn(2, ['bash', '-c', receive])), 'close'));
  server.close();
  const produce = async (options: { readonly maxBatchSize?: number }) => {
    const [producer, value] = [client.producer(options), new Uint8Array(10_000)];
    for (let sent = 0; sent < size; sent += value.length) await producer.write({ topic: 'bulk', value });
    await producer.close();
  };
  return { tcp, 'batches of 1 MB': await rateOf(() => produce({ maxBatchSize: 1e6 })), default: await rateOf(() => produce({})) };
}

test('three zones keep their leaders, and lose no record to packet loss or a cut', { timeout: healthyMs + 900_000 }, async () => {
  const network = new Network();
  await network.create(nodeIds);
  await divideIntoZones(nodeIds);
  const optionsOf = (nodeId: number) => ['--rack', `zone-${zoneOf(nodeId)}`];
  const cluster = new NamespacedCluster(await newDirectory(), network, { size: nodeIds.length, votersCount: 3, optionsOf });
  await Promise.all(nodeIds.map((nodeId) => cluster.start(nodeId)));
  // A clean stop passes the controller's role to another zone than that of the clients.
  await cluster.node(1).kill('SIGTERM');
  await cluster.start(1);
  const client = await connect(cluster.addressesOf(1).gateway);
  onTestFinished(() => client.destroy());
  const { admin } = client;
  const describe = () => admin.describeCluster({ includeTopics: false });
  const controllerZone = zoneOf((await describe()).controllerId);
  expect(controllerZone).not.toBe(0);
  report('round trips with the leader in this zone', await timeOperations(client, [4, 2, 3]));
  report('round trips with the leader in another zone', await timeOperations(client, [5, 4, 3]));
  for (const nodeId of [1, 3])
    report(`round trips of writes through zone ${zoneOf(nodeId)}`, await timeDirectWrites(cluster.addressesOf(nodeId).gateway));
  await createOn(client, defineTopic('bulk', { partitions: 1 }), [1, 2]);
  report('MB/s', await measureBandwidth(client, network));

  await admin.createTopic('events', { partitions });
  const kafka = { bootstrap: cluster.kafkaAddresses };
  const load = await CheckedLoad.start(client, { topic: 'events', partitions, intervalMs: 50, kafka });
  // Every election and every change of an ISR is an entry of the metadata log.
  const metadataPosition = async () => {
    const { quorum } = await describe();
    return { epoch: quorum?.epoch, commitIndex: quorum?.commitIndex };
  };
  await sleep(3000);
  await load.takeLongestWaitsMs();
  const before = await metadataPosition();
  expect(before.commitIndex).toBeGreaterThan(0);
  await sleep(healthyMs);
  report('the longest waits in ms while healthy', await load.takeLongestWaitsMs());
  expect(await metadataPosition()).toEqual(before);

  const hostsIn = (zone: number) => [...nodesIn(zone), ...(zone === 0 ? [clientHost] : [])];
  const links = (zone: number, how: 'drop' | 'drop-some') => between(hostsIn(zone), hostsIn((zone + 1) % 3), how);
  const endLoss = await network.block([0, 1, 2].flatMap((zone) => links(zone, 'drop-some')));
  await sleep(Math.min(healthyMs, 120_000));
  report('the longest waits in ms with 1 % loss', await load.takeLongestWaitsMs());
  report('MB/s with 1 % loss', await measureBandwidth(client, network));
  report('the metadata before and after the loss', [before, await metadataPosition()]);
  await endLoss();

  for (const zone of [3 - controllerZone, controllerZone]) {
    await load.takeLongestWaitsMs();
    const endCut = await network.block([...links(zone, 'drop'), ...links((zone + 2) % 3, 'drop')]);
    await sleep(10_000);
    report(
      `the longest waits in ms without a zone${zone === controllerZone ? ' and the controller' : ''}`,
      await load.takeLongestWaitsMs(),
    );
    await endCut();
    await expect.poll(async () => (await admin.describeHealth()).verdict, patience).toBe('healthy');
    await admin.electLeaders();
  }
  report('checked', { records: await load.stopAndCheck() });
});
