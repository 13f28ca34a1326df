import { gzipSync } from 'node:zlib';
import { durabilities, errorNameOf } from '@millrace/protocol/proto/enums';
import { BatchWriter, stampBatch } from '@millrace/protocol/records/batch-writer';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { freeze } from '../../support/freeze.js';
import type { Client } from '../../support/gateway/client.js';
import { eventually, KafkaCluster } from '../../support/kafka/cluster.js';
import { currentMetricsOf, totalOf } from '../../support/metrics.js';
import { killAll } from '../../support/node-process.mjs';
import { logIn } from '../../support/security/web-clients.js';

// WebSocket clients write through node 1 to partitions that node 2 leads. Their batches have no producer ID, so nothing but the
// forwarding keeps them in order. The tests run in order, and the last ones stop node 2.

removeDirectoriesAfterwards();
afterAll(killAll);

let cluster: KafkaCluster;
beforeAll(async () => {
  cluster = await KafkaCluster.start();
});

const configs = { 'cleanup.policy': 'compact', 'max.message.bytes': '4000000' };

async function connectTo(nodeId: number): Promise<Client> {
  const client = await logIn(cluster.processes.addressesOf(nodeId).gateway);
  onTestFinished(() => client.close());
  return client;
}

function batchOf({ size = 10, hasKey = true, isCompressed = false, baseSequence = -1 } = {}): Uint8Array {
  const writer = new BatchWriter();
  writer.append(Date.now(), hasKey ? Buffer.from('key') : null, Buffer.alloc(size));
  const batch = isCompressed ? writer.finish('gzip', gzipSync(writer.records())) : writer.finish();
  stampBatch(batch, crc32c, baseSequence < 0 ? undefined : { producerId: 7, producerEpoch: 0, baseSequence });
  return batch;
}

async function send(client: Client, topic: string, batch = batchOf(), fields = {}) {
  const response = await client.request({ produce: { entries: [{ topic, partition: 0, batch }], ...fields } });
  return (response.body === 'produce' && response.produce.results[0]) || expect.fail(JSON.stringify(response));
}

/** The base offset of a stored batch, or the name of its error. */
const outcomeOf = ({ error, baseOffset }: Awaited<ReturnType<typeof send>>) => (error ? errorNameOf(error.code) : baseOffset);

const metricOf = async (nodeId: number, name: string, label?: string) =>
  totalOf(`millrace_gateway_${name}_total`, await currentMetricsOf(cluster.processes.node(nodeId).url), label);

const placements = [
  ['follower', [2, 1, 3]],
  ['outsider', [2, 3]],
] as const;

test.each(placements)('through the %s, all batches after the first take the fast path', async (role, replicas) => {
  const [topic, client] = [`native-${role}`, await connectTo(1)];
  await cluster.createTopic(topic, replicas, configs);
  const counts = () =>
    Promise.all([
      metricOf(1, 'websocket_fast_path_requests'),
      metricOf(1, 'proxy_requests', 'sent'),
      metricOf(2, 'proxy_requests', 'served'),
    ]);
  const before = await counts();
  for (let offset = 0; offset < 10; offset++) expect(outcomeOf(await send(client, topic))).toBe(offset);
  expect((await counts()).map((count, index) => count - (before[index] ?? 0))).toEqual([9, 10, 10]);
});

test.each(placements)('through the %s, batches keep their order while their paths alternate', async (role, replicas) => {
  const [topic, client] = [`ordered-${role}`, await connectTo(1)];
  await cluster.createTopic(topic, replicas, configs);
  const native = () => send(client, topic);
  const slowHere = () => send(client, topic, batchOf(), { minDurability: durabilities.fsync });
  const slowOnLeader = () => send(client, topic, batchOf({ size: 500_000, isCompressed: true }));
  const large = () => send(client, topic, batchOf({ size: 2 << 20 }));
  const kinds = [native, slowHere, slowOnLeader, large];
  const outcomes = [];
  for (const first of kinds)
    for (const second of kinds)
      outcomes.push(...(await Promise.all([native, first, native, second, native].map((start) => start()))));
  expect(outcomes.map(outcomeOf)).toEqual([...outcomes.keys()]);
});

test('rejected and duplicate batches get the same results through another node as from the leader', async () => {
  const [topic, here, leader] = ['same', await connectTo(1), await connectTo(2)];
  await cluster.createTopic(topic, [2, 1, 3], { ...configs, 'message.timestamp.type': 'LogAppendTime' });
  const first = batchOf({ baseSequence: 0 });
  await send(here, topic, first);
  const outcomes = [];
  for (const batch of [first, batchOf({ baseSequence: 5 }), batchOf({ hasKey: false }), batchOf().fill(1, -5, -4)]) {
    const forwarded = await send(here, topic, batch);
    expect(forwarded).toEqual(await send(leader, topic, batch));
    outcomes.push(outcomeOf(forwarded));
  }
  expect(outcomes).toEqual([0, 'out-of-order-sequence', 'invalid-batch', 'corrupt-batch']);
});

test('a batch for a frozen leader fails with an unknown outcome, and the next goes to its successor', async () => {
  const [topic, client, { pid }] = ['frozen', await connectTo(1), cluster.processes.node(2)];
  await cluster.createTopic(topic, [2, 3, 1]);
  expect(outcomeOf(await send(client, topic))).toBe(0);
  await freeze(pid);
  onTestFinished(() => void process.kill(pid, 'SIGCONT'));
  expect(outcomeOf(await send(client, topic))).toBe('leader-changed');
  await eventually(async () => expect(outcomeOf(await send(client, topic))).toBe(1));
});

test('a node that has restarted receives and forwards batches on new links', async () => {
  const client = await connectTo(1);
  await cluster.kill(2);
  await cluster.restart(2);
  for (const [topic, leader, entry] of [
    ['to-restarted', 2, client],
    ['from-restarted', 1, await connectTo(2)],
  ] as const) {
    await cluster.createTopic(topic, [leader, 3 - leader]);
    for (let offset = 0; offset < 3; offset++) expect(outcomeOf(await send(entry, topic))).toBe(offset);
  }
});
