import type { Departure } from '@millrace/protocol/admin/cluster-status';
import { expect, test } from 'vitest';
import { TestCluster } from '../commands/cluster.fixture.js';
import { nextVoterChange, type QuorumState, removalObstacle } from './voters.js';

interface Setup {
  readonly nodesCount: number;
  readonly voters: readonly number[];
  readonly down?: readonly number[];
  readonly behind?: readonly number[];
  readonly departures?: Readonly<Record<number, Departure>>;
  readonly quorum?: readonly number[];
}

function stateOf({ nodesCount, voters, down = [], behind = [], departures = {}, quorum = [] }: Setup): QuorumState {
  const { image } = new TestCluster(nodesCount, (nodeId) => ({ rack: nodeId <= 2 ? 'a' : `rack of ${nodeId}` }));
  const nodes = new Map(image.nodes);
  for (const [nodeId, node] of nodes) if (departures[nodeId]) nodes.set(nodeId, { ...node, departure: departures[nodeId] });
  return {
    members: [...nodes.keys()].map((member) => ({
      member,
      isVoter: voters.includes(member),
      logEnd: behind.includes(member) ? 9 : 10,
    })),
    commitIndex: 10,
    image: { ...image, nodes },
    quorumOf: (member) => (down.includes(member) ? undefined : quorum),
  };
}

function changesFor(setup: Setup): readonly string[] {
  const change = nextVoterChange(stateOf(setup));
  if (change === undefined) return [];
  const { kind, member } = change;
  const voters = kind === 'promote' ? [...setup.voters, member] : setup.voters.filter((voter) => voter !== member);
  return [`${kind} ${member}`, ...changesFor({ ...setup, voters })];
}

const three = { nodesCount: 3, voters: [1, 2, 3] };

test.for<[string, Setup, readonly string[]]>([
  ['a second node does not vote', { nodesCount: 2, voters: [1] }, []],
  ['a third node makes three voters', { nodesCount: 3, voters: [1] }, ['promote 3', 'promote 2']],
  ['growth waits until both nodes have caught up', { nodesCount: 3, voters: [1], behind: [3] }, []],
  ['new voters come from other racks', { nodesCount: 4, voters: [1] }, ['promote 3', 'promote 4']],
  ['a seat in --quorum is kept free', { nodesCount: 3, voters: [1, 2], quorum: [1, 2, 9] }, []],
  ['a voter that is only down keeps its vote', { ...three, nodesCount: 4, down: [3] }, []],
  [
    'a running voter leaves after its replacement',
    { ...three, nodesCount: 4, departures: { 3: 'draining' } },
    ['promote 4', 'demote 3'],
  ],
  [
    'a dead voter leaves before its replacement',
    { ...three, nodesCount: 4, down: [3], departures: { 3: 'removing' } },
    ['demote 3', 'promote 4'],
  ],
  ['a draining voter without a replacement keeps its vote', { ...three, departures: { 3: 'draining' } }, []],
  ['a removal may leave two voters', { ...three, departures: { 3: 'removing' } }, ['demote 3']],
  ['a removal waits until the other voters have its entry', { ...three, behind: [2], departures: { 3: 'removing' } }, []],
])('%s', ([, setup, changes]) => expect(changesFor(setup)).toEqual(changes));

test('removing a voter is refused if the others would have no majority', () => {
  expect(removalObstacle(stateOf({ ...three, down: [2] }), 3)).toContain('no majority without node 2');
  expect(removalObstacle(stateOf({ ...three, down: [2] }), 2)).toBeUndefined();
  expect(removalObstacle(stateOf({ ...three, nodesCount: 4, down: [2] }), 3)).toBeUndefined();
});
