// Three nodes, each in its own network namespace, while links between them fail. Clients can always reach every node.

import { setTimeout as sleep } from 'node:timers/promises';
import { connect, text } from '@millrace/client';
import { adminClient } from '@millrace/client/admin';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { listOffsets } from '@millrace/protocol/kafka/schema/02-list-offsets';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { metricsOf } from '../../support/metrics.js';
import { killAll } from '../../support/node-process.mjs';
import { batchOf } from '../../support/store.js';
import { addressOf, type Block, between, Network, towards } from '../cluster/network.mjs';
import { openLink } from './link.js';
import { MixedLoad } from './mixed-load.js';
import { NamespacedCluster } from './namespaced-cluster.js';

const patience = { timeout: 40_000, interval: 200 };
const nodeIds = [1, 2, 3];
const network = new Network();
const othersThan = (nodeId: number) => nodeIds.filter((other) => other !== nodeId);

removeDirectoriesAfterwards();
beforeAll(async () => {
  openLink();
  await network.create(nodeIds);
});

async function clientOf(...ids: number[]) {
  const client = await connect(ids.map((nodeId) => addressOf(nodeId, 'gateway')));
  onTestFinished(() => client.destroy());
  return client;
}

/** Each node leads one partition of each topic. `second` and `third` are the nodes that are not the controller. */
async function startCluster(topics: readonly string[], options: readonly string[] = []) {
  const cluster = new NamespacedCluster(await newDirectory(), network, { options });
  onTestFinished(async () => {
    killAll();
    await Promise.all(nodeIds.map((nodeId) => cluster.node(nodeId).exited));
  });
  await Promise.all(nodeIds.map((nodeId) => cluster.start(nodeId)));
  const client = await clientOf(...nodeIds);
  for (const topic of topics) await client.admin.createTopic(topic, { partitions: 3 });
  const { controllerId: controller } = await client.admin.describeCluster();
  const partitionsOf = async (topic: string) => (await client.admin.describeTopic(topic)).partitions;
  const partitionLedBy = async (topic: string, nodeId: number) =>
    (await partitionsOf(topic)).findIndex(({ leaderId }) => leaderId === nodeId);
  const roles = { controller, second: (controller % 3) + 1, third: ((controller + 1) % 3) + 1 };
  return { cluster, client, roles, partitionsOf, partitionLedBy };
}

/** Blocks packets until the returned function is called or the test ends. */
async function block(blocks: readonly Block[]) {
  const remove = await network.block(blocks);
  let removed: Promise<void> | undefined;
  const heal = () => (removed ??= remove());
  onTestFinished(heal);
  return heal;
}

const cutOff = (nodeId: number) => block(between([nodeId], othersThan(nodeId), 'drop'));

async function kafkaRequestTo<T>(nodeId: number, request: (socket: KafkaSocket) => Promise<T>): Promise<T> {
  const socket = await KafkaSocket.open(addressOf(nodeId, 'kafka'));
  return request(socket).finally(() => socket.close());
}

/** Sends one record to one node, without retries. Returns whether it was acknowledged. */
async function append(nodeId: number, name: string, index: number): Promise<boolean> {
  const topicData = [{ name, partitionData: [{ index, records: batchOf(['v']) }] }];
  const response = await kafkaRequestTo(nodeId, (socket) =>
    socket.request(produce, 9, { acks: -1, timeoutMs: 500, topicData }),
  ).catch(() => undefined);
  return response?.responses[0]?.partitionResponses[0]?.errorCode === 0;
}

test.for(['second', 'controller'] as const)(
  'a cut-off leader (%s) gives no answer that misses an acknowledged write',
  async (role) => {
    const { cluster, client, roles, partitionLedBy } = await startCluster([]);
    const leader = roles[role];
    let topic = '';
    do {
      topic += 't';
      await client.admin.createTopic(topic, { partitions: 1, configs: { 'cleanup.policy': 'compact' } });
    } while ((await partitionLedBy(topic, leader)) < 0);
    await client.producer().send({ topic, key: 'k', value: 'old' });
    const reader = await clientOf(leader);
    const asText = { valueDeserializer: text.deserialize };
    const returnsOldState: Readonly<Record<string, () => Promise<boolean>>> = {
      get: async () => (await reader.get(topic, 'k', asText))?.value !== 'new',
      async table() {
        const table = reader.table(topic, asText);
        await table.ready();
        const value = table.get('k');
        await table.close();
        return value !== 'new';
      },
      listOffsets: async () => (await reader.admin.listOffsets(topic, 'end'))[0]?.offset === 1,
      async rest() {
        const response = await fetch(`${cluster.node(leader).url}/api/v1/topics/${topic}/latest?key=k`);
        return (await response.text()).includes('"old"');
      },
      async kafkaListOffsets() {
        const topics = [{ name: topic, partitions: [{ partitionIndex: 0, timestamp: -1 }] }];
        const response = await kafkaRequestTo(leader, (socket) => socket.request(listOffsets, 7, { replicaId: -1, topics }));
        return response.topics[0]?.partitions[0]?.offset === 1;
      },
    };
    const reads = Object.entries(returnsOldState);
    for (const [name, read] of reads) expect(await read(), name).toBe(true);

    const others = othersThan(leader);
    const writer = await clientOf(...others);
    await cutOff(leader);
    await expect.poll(async () => (await writer.admin.describeTopic(topic)).partitions[0]?.leaderId, patience).toBeOneOf(others);
    await writer.producer().send({ topic, key: 'k', value: 'new' });
    const outdated = new Set<string>();
    for (let round = 0; round < 10; round++) {
      // An error, or no answer, is correct.
      for (const [name, read] of reads)
        read().then(
          (isOld) => isOld && outdated.add(name),
          () => undefined,
        );
      await sleep(1000);
    }
    expect([...outdated]).toEqual([]);
  },
);

test.for(['second', 'controller'] as const)(
  'a table on a cut-off node (%s) is stale until it has the writes that others have acknowledged',
  async (role) => {
    const { client, roles, partitionLedBy } = await startCluster(['t']);
    const node = roles[role];
    const partition = await partitionLedBy('t', node);
    await client.producer().send({ topic: 't', partition, key: 'k', value: 'old' });
    const table = (await clientOf(node)).table('t', { valueDeserializer: text.deserialize });
    const state = () => `${table.status} ${table.get('k')}`;
    await expect.poll(state, patience).toBe('live old');

    const writer = await clientOf(...othersThan(node));
    const heal = await cutOff(node);
    await writer.producer().send({ topic: 't', partition, key: 'k', value: 'new' });
    await expect.poll(state, patience).not.toBe('live old');
    const states = new Set<string>();
    table.on('status', () => states.add(state()));
    await sleep(5000);
    await heal();
    await expect.poll(state, patience).toBe('live new');
    expect([...states]).not.toContain('live old');
  },
);

test.for([
  ['the link between the two non-controllers is cut', 'second', 'third'],
  ['a link to the controller is cut', 'second', 'controller'],
  ['the large packets of a non-controller are dropped', 'second', undefined],
  ['the large packets of the controller are dropped', 'controller', undefined],
] as const)('every kind of client goes on, and the link is reported, while %s', async ([, from, to], { annotate }) => {
  const { cluster, client, roles, partitionsOf } = await startCluster(MixedLoad.topics);
  const leaders = async () => (await Promise.all(MixedLoad.topics.map(partitionsOf))).flat().map(({ leaderId }) => leaderId);
  const preferredLeaders = await leaders();
  const load = new MixedLoad(client, cluster.kafkaAddresses);
  onTestFinished(() => load.stop());
  const progress = async (phase: string, lastingMs = 0) => {
    const sinceMs = performance.now() + lastingMs;
    try {
      await expect.poll(() => load.stalledSince(sinceMs), { ...patience, message: `stalled ${phase}` }).toEqual([]);
    } finally {
      await annotate(`longest pauses ${phase}: ${load.takeReport()}`);
    }
  };
  await progress('before the fault');

  const sender = roles[from];
  const blocks = to ? between([sender], [roles[to]], 'drop') : towards([sender], othersThan(sender), 'drop-large');
  const heal = await block(blocks);
  // Progress must outlast the timeouts of sessions and of the ISR.
  await progress('during the fault', 10_000);

  const witness = cluster.node(to === 'third' ? roles.controller : roles.third);
  const problems = async () => (await adminClient(witness.url).describeCluster()).linkProblems ?? [];
  const failingLinks = async () =>
    (await Promise.all(nodeIds.map((nodeId) => metricsOf(cluster.node(nodeId).url))))
      .flatMap((metrics) => [...metrics])
      .flatMap(([series, value]) => (series.startsWith('millrace_cluster_failing_link{') && value === 1 ? [series] : []));
  // Either end of a link may report it.
  const links = blocks.flatMap(({ from, to }) => [
    [from, to],
    [to, from],
  ]);
  const sentence = new RegExp(links.map(([from, to]) => `node ${from} cannot reach node ${to}`).join('|'));
  const labels = new RegExp(links.map(([from, to]) => `from="${from}",to="${to}"`).join('|'));
  await expect.poll(problems, patience).toContainEqual(expect.stringMatching(sentence));
  await expect.poll(failingLinks, patience).toContainEqual(expect.stringMatching(labels));
  const status = await commandsAt(witness.gateway).status();
  for (const expected of [sentence, /warning: Network failing/]) expect(status).toMatch(expected);
  await progress('after the report');

  await heal();
  await expect.poll(problems, patience).toEqual([]);
  await expect.poll(failingLinks, patience).toEqual([]);
  await expect.poll(leaders, patience).toEqual(preferredLeaders);
  await progress('after healing');
});

/** Writes that wait for this timeout do not resume during a test. */
const longRecovery = ['--controller-quorum-recovery-timeout-ms', '600000'];

test.for([
  { signal: 'SIGTERM', role: 'leader', returnsBy: 'reconnecting', options: longRecovery },
  { signal: 'SIGKILL', role: 'leader', returnsBy: 'reconnecting', options: longRecovery },
  { signal: 'SIGKILL', role: 'follower', returnsBy: 'reconnecting', options: longRecovery },
  { signal: 'SIGKILL', role: 'leader', returnsBy: 'restarting', options: [] },
] as const)(
  'writes resume after $signal of the new $role, and the cut-off old leader logs no loss after $returnsBy',
  async ({ signal, role, returnsBy, options }, { annotate }) => {
    const { cluster, roles, partitionLedBy } = await startCluster(['t'], options);
    const absent = roles.second;
    const [others, partition] = [othersThan(absent), await partitionLedBy('t', absent)];
    const { admin } = await clientOf(...others);
    const state = async () => (await admin.describeTopic('t')).partitions[partition];
    const accepts = async (index: number) =>
      (await Promise.all(others.map((nodeId) => append(nodeId, 't', index)))).includes(true);
    const writable = () => expect.poll(() => Promise.all([0, 1, 2].map(accepts)), patience).toEqual([true, true, true]);
    await expect.poll(() => append(absent, 't', partition), patience).toBe(true);

    const heal = await cutOff(absent);
    // This record stays in the old leader's log as an uncommitted tail.
    expect(await append(absent, 't', partition)).toBe(false);
    await writable();
    await sleep(5000);
    const leader = (await state())?.leaderId;
    const restarted = others.find((nodeId) => (nodeId === leader) === (role === 'leader')) ?? expect.fail();
    await cluster.node(restarted).kill(signal);
    // The remaining node must notice that it has no majority. After a quicker restart it may be the controller without an
    // election.
    await sleep(7000);
    const startMs = performance.now();
    await Promise.all([cluster.start(restarted), writable()]);
    await annotate(`writes resumed ${((performance.now() - startMs) / 1000).toFixed(1)} s after the start`);

    if (returnsBy === 'restarting') await cluster.node(absent).kill('SIGKILL');
    await heal();
    if (returnsBy === 'restarting') await cluster.start(absent);
    await expect.poll(async () => (await state())?.inSyncReplicas.length, patience).toBe(3);
    // A node reports dropped records some time after it has truncated its log.
    await sleep(3000);
    const reportsLoss = (nodeId: number) =>
      cluster.node(nodeId).log.some((line) => line.includes('dropped records that may have been acknowledged'));
    expect(nodeIds.filter(reportsLoss)).toEqual([]);
  },
);
