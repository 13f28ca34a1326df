import type { ConnectOptions } from '@millrace/client/internal/core/client';
import { text } from '@millrace/client/internal/core/serde';
import { expect, test } from 'vitest';
import { SeededRandom } from '../../support/control-plane/scheduler.js';
import { randomRuns } from '../../support/random-runs.js';
import { ModelNodes } from './model-nodes.js';

/** A client that was given node 1, with a producer and a consumer of a topic whose partition `p` is led by node `p + 1`. */
async function start(prepare: (cluster: Cluster) => void = () => undefined, options: ConnectOptions = {}, address = 'node:1') {
  const cluster = new Cluster();
  prepare(cluster);
  const client = await cluster.connect({ directConnections: true, ...options }, address);
  const producer = client.producer({ lingerMs: 0, maxBatchSize: 1024 });
  const problems: unknown[] = [];
  const consumer = client.consumer({
    topics: ['t'],
    from: 'beginning',
    valueDeserializer: text.deserialize,
    maxBufferedBytes: 64 * 1024,
    onEvent: ({ type }) => problems.push(type),
  });
  const [sent, read]: [string[][], string[][]] = [[], []];
  const consume = async () => {
    for await (const { partition, value } of consumer) read[partition] = [...(read[partition] ?? []), value ?? ''];
  };
  const ended = consume().catch((error) => problems.push(error));
  const write = (partitions = [...cluster.leaders.keys()], padding = '') => {
    for (const partition of partitions) {
      const value = `${sent[partition]?.length ?? 0}${padding}`;
      sent[partition] = [...(sent[partition] ?? []), value];
      producer.send({ topic: 't', partition, value }).catch((error) => problems.push(error));
    }
  };
  /** Writes to every partition. Checks that all records have arrived, and returns the partitions that each node handled. */
  const routes = async () => {
    for (const { produced, pushed } of cluster.nodes) for (const set of [produced, pushed]) set.clear();
    write();
    await cluster.run(0);
    expect(read).toEqual(sent);
    const sorted = cluster.nodes.map(({ produced, pushed }) => [[...produced].sort(), [...pushed].sort()]);
    for (const [produced, pushed] of sorted) expect(pushed).toEqual(produced);
    return sorted.map(([produced]) => produced);
  };
  write();
  await cluster.run(50);
  return { cluster, client, consumer, problems, sent, read, ended, write, routes };
}

class Cluster extends ModelNodes {
  leaders = [1, 2, 3];
  readonly gateways = ['node:1', 'node:2', 'node:3'];

  constructor() {
    super();
    this.server.create('t', 3);
    this.server.intercept = ({ body }) => {
      const topic = this.server.topics.get('t');
      if (body !== 'metadata' || topic === undefined) return undefined;
      const partitions = topic.partitions.map(({ leaderEpoch }, partition) => ({
        partition,
        leaderId: this.leaders[partition],
        leaderEpoch,
      }));
      const nodes = this.gateways.map((gateway, index) => ({ nodeId: index + 1, gateway }));
      return { metadata: { nodes, topics: [{ name: 't', topicId: topic.topicIdBytes, partitions }] } };
    };
  }

  elect(partition: number, leaderId: number): void {
    this.leaders[partition] = leaderId;
    (this.server.topic('t').partitions[partition] ?? expect.unreachable()).leaderEpoch++;
  }
}

const direct = [[0], [1], [2]];
const withoutNode2 = [[0, 1], [], [2]];

test('records travel on one connection per leader, and closing the client closes all of them', async () => {
  const { cluster, client, routes, problems } = await start();
  expect(await routes()).toEqual(direct);
  expect([cluster.server.connectionsCount, problems]).toEqual([3, []]);
  await client.close();
  expect([cluster.server.connectionsCount, cluster.clock.timers]).toEqual([0, 0]);
});

test('with directConnections: false, only the given address is used', async () => {
  const { cluster, routes } = await start(undefined, { directConnections: false });
  expect(await routes()).toEqual([[0, 1, 2], [], []]);
  expect(cluster.dialed).toEqual(['ws://node:1/v1']);
});

test('a client with a TLS address never connects without TLS', async () => {
  const { cluster } = await start(undefined, {}, 'wss://node:1');
  expect(cluster.dialed).toEqual([1, 2, 3].map((port) => `wss://node:${port}/v1`));
});

test.each<[string, (cluster: Cluster) => unknown, string]>([
  ['refuses connections', ({ nodes }) => nodes[1].kill(), 'ECONNREFUSED'],
  ['never responds', ({ nodes }) => Object.assign(nodes[1], { state: 'frozen' }), 'timed out'],
  ['leads to another node', ({ gateways }) => gateways.splice(1, 1, 'node:1'), 'leads to node 1'],
  ['leads to another cluster', ({ nodes }) => Object.assign(nodes[1], { clusterId: 'other' }), 'belongs to cluster other'],
  ['is invalid', ({ gateways }) => gateways.splice(1, 1, 'no such:address'), 'invalid'],
])(
  "if a leader's advertised address %s, its partition goes through the bootstrap node without delay",
  async (_, harm, reason) => {
    const { cluster, routes, problems, read, sent } = await start(harm);
    expect(read).toEqual(sent);
    await cluster.run(1_600);
    expect(await routes()).toEqual(withoutNode2);
    expect(cluster.directLosses[0]).toContain(reason);
    expect([cluster.losses, problems]).toEqual([[], []]);
  },
);

test('an unreachable leader is tried with a growing backoff, and used once it responds', async () => {
  const { cluster, routes } = await start(({ nodes }) => nodes[1].kill());
  const busyFor = async (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      cluster.clock.advance(1_000);
      await routes();
    }
  };
  await busyFor(20);
  expect(cluster.nodes[1].dialsCount).toBe(5);
  cluster.nodes[1].state = 'up';
  for (let second = 0; second < 10; second++) {
    cluster.clock.advance(1_000);
    await cluster.run(0);
  }
  await routes().catch(() => undefined);
  expect(await routes()).toEqual(direct);
});

test.each<[string, (node: Cluster['nodes'][number]) => unknown]>([
  ['dies', (node) => node.kill()],
  ['freezes', (node) => Object.assign(node, { state: 'frozen' })],
  ['shuts down', (node) => [node.sayGoodbye(0), setImmediate(() => node.kill())]],
])('when a leader %s with batches in flight, the bootstrap node takes over without a gap or a repeat', async (_, harm) => {
  const { cluster, write, routes, problems } = await start();
  for (let round = 0; round < 8; round++) {
    write();
    await new Promise(setImmediate);
    if (round === 4) harm(cluster.nodes[1]);
  }
  await cluster.run(3_200);
  expect(await routes()).toEqual(withoutNode2);
  expect([cluster.losses, problems]).toEqual([[], []]);
});

test('a busy partition follows its new leader, and keeps its order although the old connection is slow', async () => {
  const { cluster, write, routes, problems } = await start();
  cluster.elect(1, 3);
  await routes();
  const release = cluster.nodes[1].congest();
  write();
  await cluster.run(1_000);
  write();
  await cluster.run(0);
  write();
  await cluster.run(0);
  expect([...cluster.nodes[2].produced]).toEqual([2]);
  release();
  await cluster.run(0);
  expect([await routes(), problems]).toEqual([[[0], [], [1, 2]], []]);
});

test('a leader that does not know the topic yet costs the consumer nothing', async () => {
  const { cluster, write, routes, read, sent, problems } = await start(({ nodes }) =>
    Object.assign(nodes[1], { isLagging: true }),
  );
  write();
  await cluster.run(0);
  expect([read, problems, cluster.server.subscriptionsCount]).toEqual([sent, [], 1]);
  cluster.nodes[1].isLagging = false;
  await cluster.run(5_000);
  write();
  await cluster.run(0);
  expect(await routes()).toEqual(direct);
});

test('when the bootstrap connection is lost, subscriptions on the leaders are replaced too', async () => {
  const { cluster, write, routes, problems } = await start();
  write();
  cluster.nodes[0].dropConnections();
  await cluster.run(0);
  write();
  await cluster.run(200);
  expect([await routes(), problems, cluster.server.subscriptionsCount]).toEqual([direct, [], 3]);
});

test('new partitions and the deletion of the topic are reported once, although the bootstrap node leads nothing', async () => {
  const { cluster, write, routes, problems, ended } = await start((each) => each.elect(0, 2));
  expect(await routes()).toEqual([[], [0, 1], [2]]);
  cluster.leaders.push(3);
  cluster.server.grow('t', 4);
  for (let round = 0; round < 2; round++) {
    write();
    await cluster.run(1_000);
  }
  write();
  await cluster.run(0);
  expect(await routes()).toEqual([[], [0, 1], [2, 3]]);
  cluster.server.replace('t');
  await ended;
  expect(problems).toEqual(['partition-added', 'topic-deleted']);
});

test('one busy partition can use many windows of credit while the other leaders are idle', async () => {
  const { cluster, write, read, sent } = await start();
  for (let index = 0; index < 100; index++) write([2], ' '.repeat(3_000));
  await cluster.run(500);
  expect(read).toEqual(sent);
});

test('a recreated topic loses no record of a new partition if the leaders report the recreation late', async () => {
  const { cluster, write, routes, read, sent } = await start((each) => each.elect(0, 2));
  await routes();
  const releases = [cluster.nodes[1].congest(), cluster.nodes[2].congest()];
  cluster.leaders.push(1);
  cluster.server.replace('t', 3);
  cluster.server.grow('t', 4);
  write([3]);
  await cluster.run(200);
  for (const release of releases) release();
  write([3]);
  await cluster.run(200);
  expect(read).toEqual(sent);
});

const seeds = Array.from({ length: randomRuns(2) }, (_, index) => index + 1);

test.each(seeds)('seed %i: while leaders move and connections fail, each record arrives once and in order', async (seed) => {
  const random = new SeededRandom(seed);
  const below = (bound: number) => random.below(bound);
  const { cluster, consumer, write, read, sent, problems } = await start(undefined, {}, seed % 2 ? 'node:1' : 'node:1,node:2');
  const releases: (() => void)[] = [];
  const releaseAll = () => releases.splice(0).map((release) => release());
  const faults: readonly ((node: Cluster['nodes'][number]) => unknown)[] = [
    () => cluster.elect(below(3), 1 + below(3)),
    (node) => node.dropConnections(),
    (node) => node.sayGoodbye(0),
    (node) => releases.length === 0 && releases.push(node.congest()),
    () => consumer.pause('t', [below(3)]),
    () => consumer.resume('t'),
    () => cluster.clock.advance(1_100),
    () => cluster.clock.advance(1_100),
  ];
  for (let step = 0; step < 200; step++) {
    write([below(3)], ' '.repeat(below(2_000)));
    if (below(10) === 0) releaseAll();
    if (below(3) === 0) random.pick(faults)(random.pick(cluster.nodes));
    for (let turns = below(6); turns > 0; turns--) {
      await new Promise(setImmediate);
      cluster.clock.advance(10);
    }
  }
  releaseAll();
  consumer.resume('t');
  for (let left = 200; left > 0 && read.flat().length < sent.flat().length; left--) await cluster.run(50);
  expect([read, problems]).toEqual([sent, []]);
});
