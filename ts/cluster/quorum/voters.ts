// Keeps the number of voters right while nodes join and leave. members.ts has the steps that a node's own `--quorum` asks for.
//
// By default a cluster wants three voters, or five if it has four or its voters' `--quorum` lists five. It grows from an odd
// number only if it can reach the next one, because two voters fail twice as often as one. A node that leaves gives up its vote
// while it still runs, after its replacement has one.
//
// Once the metadata has a `VoterChoice`, `--quorum` no longer counts, and the votes move one at a time towards `targetVoters`. An
// operator records a choice (voter-choice.ts), and so does the controller when it can spread the voters over more racks.
//
// A *voter* takes part in the Raft elections and commits of the metadata log, and the other nodes only follow it. A *member* is
// one copy of that log (members.ts). The controller calls `nextVoterChange` on every tick, and proposes the change that it
// returns.

import type { VoterStatus } from '@millrace/protocol/admin/cluster-status';
import type { ConsensusMember } from '../../native/raft.js';
import type { Image, NodeImage } from '../metadata/image.js';
import type { VoterChoice } from '../metadata/records/generated/schema.js';
import { type MemberChange, newestMemberOf, nextMemberChange, nodeOf, votersMax } from './members.js';

const votersDefault = 3;

export interface QuorumState {
  readonly members: readonly ConsensusMember[];
  readonly commitIndex: number;
  readonly image: Pick<Image, 'nodes' | 'removedNodes' | 'recovery' | 'voterChoice'>;
  /** The controller's member ID. */
  readonly controller: number;
  /** The node IDs in a member's `--quorum` setting, or `undefined` if it is not connected. The controller itself is. */
  quorumOf(member: number): readonly number[] | undefined;
}

/** The next change, or `undefined` if none is needed or safe. It follows from the state alone, so a new controller resumes. */
export function nextVoterChange(state: QuorumState): MemberChange | undefined {
  const removed = state.members.find(({ member }) => state.image.removedNodes.has(nodeOf(member)));
  if (removed !== undefined) return { kind: 'remove', member: removed.member };
  const { nodes, voterChoice } = state.image;
  const quorumOf = (member: number) => {
    const quorum = nodes.get(nodeOf(member))?.departure === undefined ? state.quorumOf(member) : undefined;
    // An empty list says that the member is connected, but that its `--quorum` asks for no vote.
    return quorum && voterChoice ? [] : quorum;
  };
  const requested = nextMemberChange(state.members, state.commitIndex, quorumOf);
  if (requested !== undefined) return requested;
  if (voterChoice !== undefined) return changeTowards(state, targetVoters(state, voterChoice));
  const promoted = promotion(state);
  const demoted = demotion(state);
  // A leaving voter that is down loses its vote before its replacement gets one. With voters 1, 2 and a dead 3, adding 4 first
  // would make the majority three of four, so every running voter would be needed for each commit.
  const down = state.members.find((each) => each.isVoter && !stayingVoters(state).includes(each) && !isRunning(state, each));
  if (promoted !== undefined && down !== undefined && isDispensable(state, down)) return { kind: 'demote', member: down.member };
  return promoted ?? demoted;
}

/**
 * The members that should vote under this choice: the named nodes, and then one at a time from the rack that has the fewest.
 * Within that, voters keep their seats, even while they are down. The result is short if too few nodes can vote.
 */
export function targetVoters(state: QuorumState, { count, nodeIds }: VoterChoice): readonly ConsensusMember[] {
  const staying = stayingVoters(state);
  const running = staying.filter((voter) => isRunning(state, voter));
  const down = staying.filter((voter) => !running.includes(voter));
  // If there are too many voters, those that are down lose their votes, whatever their racks.
  const dropped = down.slice(0, Math.max(0, staying.length - count));
  const voting = new Set(votersOf(state).map(({ member }) => nodeOf(member)));
  const candidates = [
    ...running.filter(({ member }) => member === state.controller),
    ...running.filter(({ member }) => member !== state.controller),
    ...down.filter((voter) => !dropped.includes(voter)),
    ...state.members.filter((each) => !voting.has(nodeOf(each.member)) && isAvailable(state, each)),
  ];
  const target = candidates.filter(({ member }) => nodeIds.includes(nodeOf(member)));
  const cost = (candidate: ConsensusMember) => {
    const rack = nodeImageOf(state, candidate)?.rack;
    // A node without a rack is no reason to move a vote, to it or from it.
    if (rack === undefined) return candidate.isVoter ? 0 : count;
    return target.filter((other) => nodeImageOf(state, other)?.rack === rack).length;
  };
  while (target.length < Math.min(count, candidates.length)) {
    const left = candidates.filter((each) => !target.includes(each));
    target.push(left.reduce((best, each) => (cost(each) < cost(best) ? each : best)));
  }
  const wouldGrowToEven = staying.length % 2 === 1 && target.length === staying.length + 1;
  return wouldGrowToEven ? staying : target;
}

/** The next promotion or demotion. A running voter loses its vote only while there are more voters than the target has. */
function changeTowards(state: QuorumState, target: readonly ConsensusMember[]): MemberChange | undefined {
  const voters = votersOf(state);
  const promoted = target.find(({ isVoter, logEnd }) => !isVoter && logEnd >= state.commitIndex);
  // A node that is only draining keeps its vote if the others would be left with an even number.
  const mayGo = (voter: ConsensusMember) =>
    target.length % 2 === 1 || nodeImageOf(state, voter)?.departure !== 'draining' || !isNewest(state, voter);
  const surplus = voters.filter((voter) => !target.includes(voter) && mayGo(voter) && isDispensable(state, voter));
  const down = surplus.find((voter) => !isRunning(state, voter));
  // The controller goes last, because it must first hand over its leadership.
  const demoted = down ?? surplus.find(({ member }) => member !== state.controller) ?? surplus[0];
  if (demoted !== undefined && (voters.length > target.length || (down !== undefined && promoted !== undefined)))
    return { kind: 'demote', member: demoted.member };
  return promoted && voters.length <= votersMax ? { kind: 'promote', member: promoted.member } : undefined;
}

/** The choice to record in a cluster that has none, if its voters are complete and could be spread over the racks better. */
export function rackSpreadingChoice(state: QuorumState): VoterChoice | undefined {
  if (state.image.voterChoice !== undefined) return undefined;
  const choice = { count: wantedCountOf(state), nodeIds: [] };
  const voters = votersOf(state);
  if (voters.length !== choice.count || !voters.every((voter) => isAvailable(state, voter))) return undefined;
  return targetVoters(state, choice).every(({ isVoter }) => isVoter) ? undefined : choice;
}

export function voterStatus(state: QuorumState): VoterStatus {
  const { voterChoice } = state.image;
  const current = votersOf(state);
  return {
    current: nodeIdsOf(current),
    target: nodeIdsOf(voterChoice === undefined ? current : targetVoters(state, voterChoice)),
    count: voterChoice?.count ?? wantedCountOf(state),
    chosen: voterChoice?.nodeIds ?? [],
  };
}

/** The members' node IDs, in ascending order. */
export function nodeIdsOf(members: readonly ConsensusMember[]): readonly number[] {
  return members.map(({ member }) => nodeOf(member)).sort((a, b) => a - b);
}

/** Why the quorum could not work without the node, or `undefined` if it could. */
export function removalObstacle(state: QuorumState, nodeId: number): string | undefined {
  const isOther = ({ member }: ConsensusMember) => nodeOf(member) !== nodeId;
  if (votersOf(state).every(isOther)) return undefined;
  const remaining = stayingVoters(state).filter(isOther);
  const replacements = state.members.filter((each) => isOther(each) && !each.isVoter && isAvailable(state, each)).slice(0, 1);
  if (hasMajority(state, remaining) || (remaining.length % 2 === 0 && hasMajority(state, [...remaining, ...replacements])))
    return undefined;
  if (remaining.length === 0) return 'it is the only voter, and no other running node could take its vote; add a node first';
  const down = remaining.filter((voter) => !isAvailable(state, voter)).map(({ member }) => nodeOf(member));
  return `the remaining voters would have no majority without node ${down.join(' and ')}; start or remove the voters that are down first`;
}

/** The number of voters that a cluster without a choice wants. */
function wantedCountOf(state: QuorumState): number {
  const listed = votersOf(state).map(({ member }) => state.quorumOf(member)?.length ?? 0);
  return Math.min(votersMax, Math.max(votersDefault, stayingVoters(state).length | 1, ...listed));
}

function promotion(state: QuorumState): MemberChange | undefined {
  const { members, commitIndex, image, quorumOf } = state;
  const voters = stayingVoters(state);
  const voting = votersOf(state).map(({ member }) => nodeOf(member));
  const isVoting = (nodeId: number) => voting.includes(nodeId);
  const candidates = members.filter(
    (each) => !isVoting(nodeOf(each.member)) && each.logEnd >= commitIndex && isAvailable(state, each),
  );
  const quorums = votersOf(state).map(({ member }) => quorumOf(member) ?? []);
  const wantedCount = wantedCountOf(state);
  if (voters.length >= wantedCount || (voters.length % 2 === 1 && candidates.length < 2)) return undefined;
  // A node in `--quorum` keeps its seat while it is starting for the first time, or returning with a new disk.
  const isExpected = (nodeId: number) => {
    const node = image.nodes.get(nodeId);
    return node === undefined ? !image.removedNodes.has(nodeId) && image.recovery === undefined : node.departure === undefined;
  };
  const expected = new Set(quorums.flat().filter((nodeId) => !isVoting(nodeId) && isExpected(nodeId)));
  const hasFreeSeat = voters.length + expected.size < wantedCount;
  const racks = new Set(voters.map((voter) => nodeImageOf(state, voter)?.rack));
  const chosen =
    candidates.find(({ member }) => expected.has(nodeOf(member))) ??
    (hasFreeSeat ? (candidates.find((each) => !racks.has(nodeImageOf(state, each)?.rack)) ?? candidates[0]) : undefined);
  return chosen && { kind: 'promote', member: chosen.member };
}

/** A node that is only draining keeps its vote if the others would be left with an even number. */
function demotion(state: QuorumState): MemberChange | undefined {
  const staying = stayingVoters(state);
  const isDue = (voter: ConsensusMember) =>
    staying.length % 2 === 1 || nodeImageOf(state, voter)?.departure === 'removing' || !isNewest(state, voter);
  const chosen = votersOf(state).find((voter) => !staying.includes(voter) && isDue(voter) && isDispensable(state, voter));
  return chosen && { kind: 'demote', member: chosen.member };
}

/** A voter that died a moment ago still looks alive, so a majority of the others must also have stored the latest entry. */
function isDispensable(state: QuorumState, voter: ConsensusMember): boolean {
  const others = votersOf(state).filter((other) => other !== voter);
  const current = others.filter((other) => isRunning(state, other) && other.logEnd >= state.commitIndex);
  return stayingVoters(state).length > 0 && 2 * current.length > others.length;
}

/** Whether the member is its node's present copy of the metadata log, and not that of a lost disk. */
function isNewest({ members }: QuorumState, { member }: ConsensusMember): boolean {
  return member === newestMemberOf(members, nodeOf(member));
}

function votersOf({ members }: QuorumState): readonly ConsensusMember[] {
  return members.filter(({ isVoter }) => isVoter);
}

function stayingVoters(state: QuorumState): readonly ConsensusMember[] {
  return votersOf(state).filter((voter) => nodeImageOf(state, voter)?.departure === undefined);
}

function nodeImageOf({ image }: QuorumState, { member }: ConsensusMember): NodeImage | undefined {
  return image.nodes.get(nodeOf(member));
}

function isRunning(state: QuorumState, each: ConsensusMember): boolean {
  const node = nodeImageOf(state, each);
  return node?.memberId === each.member && node.state === 'active' && state.quorumOf(each.member) !== undefined;
}

/** Whether the member runs and is not leaving. */
export function isAvailable(state: QuorumState, each: ConsensusMember): boolean {
  return isRunning(state, each) && nodeImageOf(state, each)?.departure === undefined;
}

function hasMajority(state: QuorumState, voters: readonly ConsensusMember[]): boolean {
  return 2 * voters.filter((voter) => isRunning(state, voter)).length > voters.length;
}
