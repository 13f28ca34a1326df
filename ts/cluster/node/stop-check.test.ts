import { offsetsTopic } from '@millrace/protocol/internal-topics';
import { expect, test } from 'vitest';
import { TestCluster } from '../commands/cluster.fixture.js';
import { decideStop, type ObservedCluster, type StopRequest } from './stop-check.js';

/** Nodes 1 to 3 vote. Nodes 1 and 4 share a rack, and so do 2 and 5. The topic `t` is on the learners and node 3. */
function setUp() {
  const cluster = new TestCluster(5, (nodeId) => ({ rack: `rack ${nodeId % 3}` }));
  cluster.create('t', { assignments: [[3, 4, 5]] });
  const decide = (request: Partial<StopRequest>, observed: Partial<ObservedCluster> = {}) => {
    const healthy = { image: cluster.image, responding: new Set([1, 2, 3, 4, 5]), voters: [1, 2, 3], currentVoters: [1, 2, 3] };
    const result = decideStop({ ...healthy, ...observed }, { nodeIds: [], ignoredTopics: [], ...request });
    return result.ok ? result.value : result.error;
  };
  return { cluster, decide };
}

test('any one node or rack of a healthy cluster may stop, but not two replicas or two voters', () => {
  const { decide } = setUp();
  for (const nodeId of [1, 2, 3, 4, 5]) expect(decide({ nodeIds: [nodeId] })).toMatchObject({ isOk: true });
  expect(decide({ rack: 'rack 1' })).toMatchObject({ isOk: true, nodeIds: [1, 4] });
  expect(decide({ nodeIds: [4, 5] })).toMatchObject({ isOk: false, partitions: [{ remaining: [3], required: 2 }] });
  expect(decide({ nodeIds: [1, 2] })).toMatchObject({ isOk: false, partitions: [], quorum: { remaining: [3], required: 2 } });
});

test('a node that does not respond counts as down, although the metadata still has it in sync', () => {
  const check = setUp().decide({ nodeIds: [4] }, { responding: new Set([1, 2, 3, 4]) });
  expect(check).toMatchObject({ isOk: false, unavailable: [5], partitionsCount: 1, tooFewReplicasCount: 0 });
});

test('a voter that lacks recent metadata does not count towards the quorum', () => {
  expect(setUp().decide({ nodeIds: [1] }, { currentVoters: [1, 3] })).toMatchObject({ isOk: false, quorum: { remaining: [3] } });
});

test('a replica that is catching up may stop only while its partition has enough others, and one that is down always may', () => {
  const { cluster, decide } = setUp();
  cluster.setIsr('t', [3, 4]);
  expect([decide({ nodeIds: [4] }), decide({ nodeIds: [5] })]).toMatchObject([{ isOk: false }, { isOk: true }]);
  cluster.fence(4);
  const observed = { responding: new Set([1, 2, 3, 5]) };
  expect([decide({ nodeIds: [4] }, observed), decide({ nodeIds: [5] }, observed)]).toMatchObject([
    { isOk: true },
    { isOk: false },
  ]);
});

test.for(['single', offsetsTopic])('the only replica of %s blocks, unless its topic is ignored', (topic) => {
  const { cluster, decide } = setUp();
  const topicId = cluster.create('single', { assignments: [[4]] });
  const topics = new Map([...cluster.image.topics].map(([id, each]) => [id, id === topicId ? { ...each, name: topic } : each]));
  const observed = { image: { ...cluster.image, topics } };
  expect(decide({ nodeIds: [4] }, observed)).toMatchObject({ isOk: false, tooFewReplicasCount: 1, partitions: [{ topic }] });
  expect(decide({ nodeIds: [4], ignoredTopics: [topic] }, observed)).toMatchObject({ isOk: true });
});

test('an unknown node or rack is an error, and so is naming none', () => {
  for (const request of [{ nodeIds: [9] }, { rack: 'z' }, {}])
    expect(setUp().decide(request)).toMatchObject({ error: 'invalid-request' });
});

test('the node of a replica whose drive is missing may stop, although its partition is below the minimum', () => {
  const drive = (id: number, shardsCount: number) =>
    ({ id, path: `/${id}`, state: shardsCount > 0 ? 'online' : 'missing', shardsCount, totalSize: 9, freeSize: 9 }) as const;
  const cluster = new TestCluster(3, () => ({ drives: [drive(1, 1)], shardsCount: 1 }));
  cluster.create('t', { assignments: [[1, 2]], configs: { 'min.insync.replicas': '2' } });
  cluster.start(2, { drives: [drive(2, 1), drive(1, 0)], shardsCount: 1 });
  const observed = { image: cluster.image, responding: new Set([1, 2, 3]), voters: [1, 2, 3], currentVoters: [1, 2, 3] };
  expect([1, 2].map((nodeId) => decideStop(observed, { nodeIds: [nodeId], ignoredTopics: [] }))).toMatchObject([
    { value: { isOk: false, partitions: [{ remaining: [] }] } },
    { value: { isOk: true } },
  ]);
});

test('while the link between two voters fails, either of them may stop, but not the third', () => {
  const { cluster, decide } = setUp();
  const failingLinks = [{ to: 2, dropsLargePackets: false }];
  const nodes = new Map([...cluster.image.nodes].map(([id, node]) => [id, id === 1 ? { ...node, failingLinks } : node]));
  const checks = [1, 2, 3].map((nodeId) => decide({ nodeIds: [nodeId] }, { image: { ...cluster.image, nodes } }));
  expect(checks).toMatchObject([{ isOk: true }, { isOk: true }, { isOk: false }]);
});
