// Keeps the number of voters right while nodes join and leave. members.ts has the steps that a node's own `--quorum` asks for.
//
// A cluster wants three voters, or five if it has four or its voters' `--quorum` lists five. It grows from an odd number only
// if it can reach the next one, because two voters fail twice as often as one. A node that leaves gives up its vote while it
// still runs, after its replacement has one.

import type { ConsensusMember } from '../../native/raft.js';
import type { Image, NodeImage } from '../metadata/image.js';
import { type MemberChange, newestMemberOf, nextMemberChange, nodeOf, votersMax } from './members.js';

const votersDefault = 3;

export interface QuorumState {
  readonly members: readonly ConsensusMember[];
  readonly commitIndex: number;
  readonly image: Pick<Image, 'nodes' | 'removedNodes' | 'recovery'>;
  /** The node IDs in a member's `--quorum` setting, or `undefined` if it is not connected. The controller itself is. */
  quorumOf(member: number): readonly number[] | undefined;
}

/** The next change, or `undefined` if none is needed or safe. It follows from the state alone, so a new controller resumes. */
export function nextVoterChange(state: QuorumState): MemberChange | undefined {
  const removed = state.members.find(({ member }) => state.image.removedNodes.has(nodeOf(member)));
  if (removed !== undefined) return { kind: 'remove', member: removed.member };
  const quorumOf = (member: number) =>
    state.image.nodes.get(nodeOf(member))?.departure === undefined ? state.quorumOf(member) : undefined;
  const requested = nextMemberChange(state.members, state.commitIndex, quorumOf, true);
  if (requested !== undefined) return requested;
  const [promoted, demoted] = [promotion(state), demotion(state)];
  // A voter that is down goes first. Beside it, the replacement would be one more node without which nothing commits.
  const down = state.members.find((each) => each.isVoter && !stayingVoters(state).includes(each) && !isRunning(state, each));
  if (promoted !== undefined && down !== undefined && isDispensable(state, down)) return { kind: 'demote', member: down.member };
  return promoted ?? demoted;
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

function promotion(state: QuorumState): MemberChange | undefined {
  const { members, commitIndex, image, quorumOf } = state;
  const voters = stayingVoters(state);
  const voting = votersOf(state).map(({ member }) => nodeOf(member));
  const isVoting = (nodeId: number) => voting.includes(nodeId);
  const candidates = members.filter(
    (each) => !isVoting(nodeOf(each.member)) && each.logEnd >= commitIndex && isAvailable(state, each),
  );
  const quorums = votersOf(state).map(({ member }) => quorumOf(member) ?? []);
  const wantedCount = Math.min(votersMax, Math.max(votersDefault, voters.length | 1, ...quorums.map(({ length }) => length)));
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
    staying.length % 2 === 1 ||
    nodeImageOf(state, voter)?.departure === 'removing' ||
    voter.member < newestMemberOf(state.members, nodeOf(voter.member));
  const chosen = votersOf(state).find((voter) => !staying.includes(voter) && isDue(voter) && isDispensable(state, voter));
  return chosen && { kind: 'demote', member: chosen.member };
}

/** A voter that died a moment ago still looks alive, so a majority of the others must also have stored the latest entry. */
function isDispensable(state: QuorumState, voter: ConsensusMember): boolean {
  const others = votersOf(state).filter((other) => other !== voter);
  const current = others.filter((other) => isRunning(state, other) && other.logEnd >= state.commitIndex);
  return stayingVoters(state).length > 0 && 2 * current.length > others.length;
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
