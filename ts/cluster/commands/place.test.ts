import type { TopicId } from '@millrace/protocol/ids';
import { offsetsTopic } from '@millrace/protocol/internal-topics';
import { describe, expect, test } from 'vitest';
import { shardOf } from '../assignments/shard-of.js';
import type { Image, PartitionImage } from '../metadata/image.js';
import { encodeRecords } from '../metadata/records/record.js';
import { addPartitions, deleteTopic } from './alter-topic.js';
import { TestCluster, testDefaults } from './cluster.fixture.js';
import { type CreateTopic, createInternalTopic, createTopic } from './create-topic.js';
import { fenceNodes } from './node-state.js';

type Pick = (state: PartitionImage) => readonly number[];
const leaders: Pick = ({ leader }) => [leader];
const replicas: Pick = (state) => state.replicas;

/** The difference between the most and the least loaded active node, and the same for all their shards. */
function imbalance({ nodes, topics }: Image, pick: Pick) {
  const active = [...nodes.values()].filter(({ state }) => state === 'active');
  const counts = new Map(active.map(({ nodeId, shardsCount }) => [nodeId, new Array<number>(shardsCount).fill(0)]));
  for (const { topicId, partitions } of topics.values()) {
    for (const [partition, state] of partitions.entries()) {
      for (const shards of pick(state).map((nodeId) => counts.get(nodeId) ?? [0])) {
        const shard = shardOf(topicId, partition, shards.length);
        shards[shard] = (shards[shard] ?? 0) + 1;
      }
    }
  }
  const range = (values: readonly number[]) => Math.max(...values) - Math.min(...values);
  const perNode = [...counts.values()];
  return { nodes: range(perNode.map((shards) => shards.reduce((a, b) => a + b))), shards: range(perNode.flat()) };
}

const request = (fields: Partial<CreateTopic>): CreateTopic => ({
  name: 'new',
  configs: {},
  topicId: 'f'.repeat(32) as TopicId,
  ...fields,
});

describe('evenness', () => {
  test('9 partitions on 3 nodes with 3 shards give every shard one leader', () => {
    const cluster = new TestCluster(3, () => ({ shardsCount: 3 }));
    cluster.create('t', { partitions: 9 });
    expect(imbalance(cluster.image, leaders)).toEqual({ nodes: 0, shards: 0 });
  });

  test('one topic is even over nodes and shards, for any number of each', () => {
    for (const nodesCount of [2, 3, 4, 5, 7]) {
      for (const shardsCount of [1, 2, 3, 4]) {
        for (const partitions of [5, 12, 16, 61]) {
          const cluster = new TestCluster(nodesCount, () => ({ shardsCount }));
          cluster.create('t', { partitions });
          const [led, held] = [leaders, replicas].map((pick) => imbalance(cluster.image, pick));
          const label = `${partitions} partitions on ${nodesCount} nodes with ${shardsCount} shards`;
          expect(Math.max(led?.nodes ?? 9, led?.shards ?? 9), label).toBeLessThanOrEqual(1);
          expect(held?.nodes, label).toBeLessThanOrEqual(2);
          expect(held?.shards, label).toBeLessThanOrEqual(3);
        }
      }
    }
  });

  test('many one-partition topics are even over nodes', () => {
    const cluster = new TestCluster(5, () => ({ shardsCount: 2 }));
    for (let number = 0; number < 300; number++) cluster.create(`t${number}`);
    expect(imbalance(cluster.image, leaders).nodes).toBe(0);
    expect(imbalance(cluster.image, replicas).nodes).toBeLessThanOrEqual(2);
    // A topic's ID decides its shard, so placement can only even out each shard number across the nodes.
    for (const shard of [0, 1]) {
      const counts = [...cluster.image.loads.values()].map((load) => load.leaders[shard] ?? 0);
      expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(3);
    }
  });

  test('partitions that are added one at a time keep the topic even', () => {
    const cluster = new TestCluster(4);
    cluster.create('t', { replicationFactor: 2 });
    for (let partitions = 2; partitions <= 12; partitions++)
      cluster.commit(addPartitions(cluster.image, { name: 't', partitions }, testDefaults));
    expect(cluster.partitions('t').map((state) => state.replicas.length)).toEqual(Array(12).fill(2));
    expect(imbalance(cluster.image, leaders).nodes).toBe(0);
    expect(imbalance(cluster.image, replicas).nodes).toBeLessThanOrEqual(2);
  });

  test('the replicas of a partition are in different racks, even if the racks differ in size', () => {
    const rackOf = (nodeId: number) => 'aaaabbc'.charAt(nodeId - 1);
    const cluster = new TestCluster(7, (nodeId) => ({ rack: rackOf(nodeId) }));
    cluster.create('t', { partitions: 28 });
    for (const state of cluster.partitions('t')) expect(state.replicas.map(rackOf).sort()).toEqual(['a', 'b', 'c']);
    expect(imbalance(cluster.image, leaders).nodes).toBe(0);
  });

  test.each([
    [3, 1, 90],
    [6, 1, 180],
    [3, 90, 1],
  ])(
    'the leaders of a fenced node spread over the survivors of %i nodes, with %i topics of %i',
    (nodesCount, topics, partitions) => {
      const cluster = new TestCluster(nodesCount, () => ({ shardsCount: 3 }));
      for (let number = 0; number < topics; number++) cluster.create(`t${number}`, { partitions });
      cluster.fence(1);
      expect(imbalance(cluster.image, leaders).nodes).toBeLessThanOrEqual(2);
    },
  );

  test('one-partition topics vary their followers, so every survivor takes over some leaders of a fenced node', () => {
    const cluster = new TestCluster(6);
    for (let number = 0; number < 300; number++) cluster.create(`t${number}`);
    cluster.fence(1);
    const led = [...cluster.image.topics.values()].map(({ partitions }) => partitions[0]?.leader);
    // Each node led 50 partitions, and its fair share of the fenced node's is 10.
    const gains = [2, 3, 4, 5, 6].map((nodeId) => led.filter((leader) => leader === nodeId).length - 50);
    expect(
      gains.filter((gain) => gain < 5 || gain > 15),
      `gains of ${gains}`,
    ).toEqual([]);
  });
});

describe('replication factor', () => {
  test.each([
    [1, 1],
    [2, 1],
    [3, 3],
    [5, 3],
  ])('on %i nodes it defaults to %i, also for the offsets topic', (nodesCount, factor) => {
    const cluster = new TestCluster(nodesCount);
    cluster.create('t');
    cluster.commit(
      createInternalTopic(cluster.image, request({ name: offsetsTopic }), { ...testDefaults, replicationFactor: 2 }),
    );
    expect(['t', offsetsTopic].map((name) => cluster.partitions(name)[0]?.replicas.length)).toEqual([factor, factor]);
  });

  test('a fenced node gets replicas only if it is needed, and starts outside the ISR', () => {
    const cluster = new TestCluster(3);
    cluster.fence(1);
    cluster.create('two', { partitions: 4, replicationFactor: 2 });
    expect(cluster.partitions('two').flatMap(replicas)).not.toContain(1);
    cluster.create('three', { partitions: 4 });
    for (const state of cluster.partitions('three')) expect(state.replicas).toEqual([...state.isr, 1]);
  });

  test('a factor above the number of nodes is rejected with both numbers', () => {
    expect(createTopic(new TestCluster(3).image, request({ replicationFactor: 4 }), testDefaults)).toMatchObject({
      error: { error: 'invalid-replication-factor', message: expect.stringMatching(/factor of 4 .* only 3 broker/) },
    });
  });
});

test('a manual assignment is kept as given, and is led by its first active replica', () => {
  const cluster = new TestCluster(3);
  cluster.fence(3);
  cluster.create('t', { assignments: [[3, 2]] });
  expect(cluster.partitions('t')).toMatchObject([{ replicas: [3, 2], isr: [2], leader: 2 }]);
  const invalid = { error: { error: 'invalid-assignment' } };
  for (const assignments of [[[3]], [[1, 4]], [[1, 1]], [[1, 2], [1]]])
    expect(createTopic(cluster.image, request({ assignments }), testDefaults)).toMatchObject(invalid);
  expect(addPartitions(cluster.image, { name: 't', partitions: 2, assignments: [[1]] }, testDefaults)).toMatchObject(invalid);
});

test('partitions-max limits the replicas on each node, and deleting a topic frees them', () => {
  const cluster = new TestCluster(3);
  const create = (fields: Partial<CreateTopic>) =>
    createTopic(cluster.image, request(fields), { ...testDefaults, partitionsMax: 4 });
  expect(create({ partitions: 12, replicationFactor: 1 }).ok).toBe(true);
  expect(create({ partitions: 5 })).toMatchObject({ error: { error: 'invalid-partitions' } });
  cluster.create('t', { assignments: [[1], [1], [1], [1]] });
  expect(create({ assignments: [[2, 1]] })).toMatchObject({ error: { error: 'invalid-partitions' } });
  cluster.commit(deleteTopic(cluster.image, { name: 't' }));
  expect(create({ partitions: 4 }).ok).toBe(true);
});

test('fencing one of 100 nodes reads each of 10,000 partitions a few times, and writes only those that it holds', () => {
  const cluster = new TestCluster(100, () => ({ shardsCount: 4 }));
  const topicId = cluster.create('t', { partitions: 10_000 });
  expect(imbalance(cluster.image, leaders)).toEqual({ nodes: 0, shards: 0 });
  let reads = 0;
  const counted = cluster.partitions('t').map(
    (state) =>
      new Proxy(state, {
        get: (target, key) => {
          reads += 1;
          return Reflect.get(target, key);
        },
      }),
  );
  const topics = new Map([...cluster.image.topics.values()].map((topic) => [topicId, { ...topic, partitions: counted }]));
  const decision = fenceNodes({ ...cluster.image, topics }, [cluster.run(1)]);
  expect(reads).toBeLessThan(5 * 10_000);
  expect(decision.ok && encodeRecords(decision.value.records).length).toBeLessThan(300 * 28);
  cluster.commit(decision);
  expect(imbalance(cluster.image, leaders).nodes).toBeLessThanOrEqual(2);
});
