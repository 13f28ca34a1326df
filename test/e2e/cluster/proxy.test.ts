import { connect, text } from '@millrace/client';
import { beforeAll, expect, test } from 'vitest';
import type { ProcessCluster } from '../../support/cluster-process.mjs';
import { currentMetricsOf, totalOf } from '../../support/metrics.js';
import { sharedCluster } from '../../support/shared-nodes.js';
import { partitions, poll } from './proxied-load.js';
import { SdkLoad } from './sdk-load.js';

let cluster: ProcessCluster;
beforeAll(async () => {
  cluster = await sharedCluster();
});

const api = (nodeId: number, path: string) => `http://${cluster.addressesOf(nodeId).gateway}/api/v1/topics${path}`;

async function post(url: string, body: object): Promise<unknown> {
  return (
    await fetch(url, { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) })
  ).json();
}

test.each([1, 3])('every node writes, reads and describes every partition over REST, with %i replicas', async (replicas) => {
  const name = `rest-${replicas}`;
  await post(api(1, ''), { name, partitions: partitions.length, replicationFactor: replicas });
  for (const [offset, nodeId] of cluster.nodeIds.entries()) {
    const records = partitions.map((partition) => ({ partition, value: `from ${nodeId}` }));
    const results = partitions.map((partition) => ({ partition, offset }));
    expect(await post(api(nodeId, `/${name}/records`), { records })).toMatchObject({ results });
  }
  for (const nodeId of cluster.nodeIds) {
    const get = async (path: string) => (await fetch(api(nodeId, `/${name}${path}`))).json();
    const records = cluster.nodeIds.map((from) => ({ value: { text: `from ${from}` } }));
    for (const partition of partitions) expect(await get(`/partitions/${partition}/records`)).toMatchObject({ records });
    expect(await get('')).toMatchObject({ partitions: partitions.map((partition) => ({ partition, highWatermark: 3 })) });
  }
});

test('a resume token from one node continues on the next, also with batches larger than a read', async () => {
  const clients = await Promise.all(cluster.gateways.map((gateway) => connect(gateway, { directConnections: false })));
  await clients[0]?.admin.createTopic('resumed', { configs: { 'max.message.bytes': '4000000' } });
  const [values, received] = [['a', 'b'.repeat(3 << 20), 'c'.repeat(3 << 20), 'd'.repeat(3 << 20)], [] as unknown[]];
  let resume = {};
  for (const [index, value] of values.entries()) {
    const client = clients[index % clients.length] ?? expect.unreachable();
    await client.producer().send({ topic: 'resumed', partition: 0, value });
    const consumer = client.consumer({ topics: ['resumed'], from: 'beginning', valueDeserializer: text.deserialize, ...resume });
    received.push((await consumer[Symbol.asyncIterator]().next()).value?.value);
    resume = { resumeToken: consumer.resumeToken() };
    await consumer.close();
  }
  expect(received.map((value, index) => value === values[index])).toEqual(values.map(() => true));
  await Promise.all(clients.map((client) => client.close()));
});

test('with direct connections, the node that a client was given stops forwarding its records', async () => {
  const client = await connect(cluster.addressesOf(1).gateway);
  await client.admin.createTopic('direct', { partitions: 3 });
  const forwarded = async () => totalOf('millrace_gateway_proxy_bytes_total', await currentMetricsOf(cluster.node(1).url));
  const load = new SdkLoad(client, 'direct', 3);
  const forwardedDuringProgress = async () => {
    const before = await forwarded();
    await load.progress();
    return (await forwarded()) - before;
  };
  await poll(forwardedDuringProgress).toBe(0);
  await load.finish();
  await client.close();
});
