import type { Departure } from '@millrace/protocol/admin/cluster-status';
import { expect, test } from 'vitest';
import { TestCluster } from '../commands/cluster.fixture.js';
import type { VoterChoice } from '../metadata/records/generated/schema.js';
import { chooseVoters } from './voter-choice.js';
import { nextVoterChange, type QuorumState, rackSpreadingChoice, removalObstacle } from './voters.js';

interface Setup {
  readonly nodesCount: number;
  readonly voters: readonly number[];
  readonly down?: readonly number[];
  readonly behind?: readonly number[];
  readonly departures?: Readonly<Record<number, Departure>>;
  readonly quorum?: readonly number[];
  /** One letter for the rack of each node, or a space for none. */
  readonly racks?: string;
  readonly choice?: VoterChoice;
}

function stateOf({
  nodesCount,
  voters,
  down = [],
  behind = [],
  departures = {},
  quorum = [],
  racks,
  choice,
}: Setup): QuorumState {
  const { image } = new TestCluster(nodesCount, (nodeId) => ({ rack: (racks ?? 'aabcdef')[nodeId - 1]?.trim() || undefined }));
  const nodes = new Map(image.nodes);
  for (const [nodeId, node] of nodes) if (departures[nodeId]) nodes.set(nodeId, { ...node, departure: departures[nodeId] });
  return {
    members: [...nodes.keys()].map((member) => ({
      member,
      isVoter: voters.includes(member),
      logEnd: behind.includes(member) ? 9 : 10,
    })),
    commitIndex: 10,
    image: { ...image, nodes, voterChoice: choice },
    controller: voters[0] ?? 0,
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

const anyThree = { count: 3, nodeIds: [] };
const grown = { nodesCount: 7, voters: [1, 2, 3], racks: 'aaabbcc', choice: anyThree };

test.for<[string, Setup, readonly string[]]>([
  ['votes move to other racks, one at a time', grown, ['promote 4', 'demote 2', 'promote 6', 'demote 3']],
  [
    'five voters come from all racks',
    { ...grown, voters: [1, 4, 6], choice: { count: 5, nodeIds: [] } },
    ['promote 2', 'promote 5'],
  ],
  ['a voter that is only down keeps its vote', { ...grown, voters: [1, 4, 6], down: [4] }, []],
  [
    'voters that are down go first when there are too many',
    { ...grown, voters: [1, 2, 4, 5, 6], down: [6] },
    ['demote 6', 'demote 2', 'promote 7', 'demote 5'],
  ],
  [
    'a removed voter is replaced from its rack',
    { ...grown, voters: [1, 4, 6], departures: { 6: 'removing' } },
    ['promote 7', 'demote 6'],
  ],
  ['a controller that is stopping counts once', { ...three, down: [1], choice: { count: 5, nodeIds: [] } }, []],
  ['nodes without a rack move no vote', { ...grown, racks: 'aa  ' }, []],
  ['three voters do not grow to four', { ...grown, nodesCount: 4, racks: 'abca', choice: { count: 5, nodeIds: [] } }, []],
  [
    'named nodes replace all voters, and the controller last',
    { ...grown, quorum: [1, 2, 3], choice: { count: 3, nodeIds: [4, 5, 6] } },
    ['promote 4', 'demote 2', 'promote 5', 'demote 3', 'promote 6', 'demote 1'],
  ],
  [
    '--quorum does not bring back a demoted voter',
    { nodesCount: 5, voters: [1, 2, 3], quorum: [1, 2, 3, 4, 5], racks: 'abcde', choice: anyThree },
    [],
  ],
  ['no voter goes before its replacement has caught up', { ...grown, racks: 'aabc', nodesCount: 4, behind: [4] }, []],
])('with a choice, %s', ([, setup, changes]) => expect(changesFor(setup)).toEqual(changes));

test('the controller records a choice only if that spreads running voters over more racks', () => {
  const { choice: _, ...unchosen } = grown;
  expect(rackSpreadingChoice(stateOf(unchosen))).toEqual(anyThree);
  for (const change of [{ voters: [1, 4, 6] }, { down: [2] }, { racks: 'aabb', nodesCount: 4 }])
    expect(rackSpreadingChoice(stateOf({ ...unchosen, ...change }))).toBeUndefined();
});

test.for<[Parameters<typeof chooseVoters>[1], string]>([
  [{}, 'either their number or their node IDs'],
  [{ count: 4 }, 'must be 3 or 5'],
  [{ nodeIds: [1] }, 'must be 3 or 5'],
  [{ nodeIds: [1, 4, 1] }, 'node 1 is named twice'],
  [{ nodeIds: [1, 4, 9] }, 'node 9 is not in the cluster'],
  [{ nodeIds: [1, 4, 5] }, 'node 5 is not running'],
  [{ nodeIds: [1, 4, 7] }, 'node 7 is leaving'],
  [{ nodeIds: [1, 2, 4] }, 'a majority would be in the rack a, whose loss would stop the controller; choose 1,4,6'],
])('the choice %j is refused', ([request, reason]) => {
  const decision = chooseVoters(stateOf({ ...grown, down: [5], departures: { 7: 'draining' } }), request);
  expect(decision).toMatchObject({ error: { message: expect.stringContaining(reason) } });
});
