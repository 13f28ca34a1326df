// The rules for which nodes are in the metadata quorum (docs/internals/cluster.md#member-ids).
//
// Raft assumes that a voter never forgets an entry. Say nodes 1 and 3 have committed entry 41, and node 3 then loses its disk.
// With its old vote it could elect node 2, which lacks that entry. So Raft knows a node by a *member ID*, which names one copy
// of the metadata log. Node 3 returns under a new ID, and votes only once it has caught up.
//
// A member ID is `generation * 2 ** 32 + node ID`, as in native/src/consensus/members.rs.

import type { ConsensusMember, MemberChangeKind } from '../../native/raft.js';

/** The member ID of a node whose metadata log is blank. */
export const noMember = 0;

const generationStep = 2 ** 32;
/** More voters would slow every commit without making the quorum noticeably safer. */
export const votersMax = 5;

export function nodeOf(memberId: number): number {
  return memberId % generationStep;
}

/** For each list of members, the highest member ID by node. It is cached because callers ask about every node. */
const newestMembers = new WeakMap<readonly ConsensusMember[], ReadonlyMap<number, number>>();

/** The highest member ID that the node has, or `noMember`. Any lower one belongs to a disk that it has lost. */
export function newestMemberOf(members: readonly ConsensusMember[], nodeId: number): number {
  const known = newestMembers.get(members);
  if (known !== undefined) return known.get(nodeId) ?? noMember;
  const newest = new Map<number, number>();
  for (const { member } of members) newest.set(nodeOf(member), Math.max(member, newest.get(nodeOf(member)) ?? noMember));
  newestMembers.set(members, newest);
  return newest.get(nodeId) ?? noMember;
}

/** The member ID for a node that joins. A member is removed only after its successor was added, so no ID is issued twice. */
export function nextMemberOf(members: readonly ConsensusMember[], nodeId: number): number {
  return Math.max(nodeId, newestMemberOf(members, nodeId)) + generationStep;
}

export interface MemberChange {
  readonly kind: MemberChangeKind;
  readonly member: number;
}

/**
 * The next step towards the wanted voters, or `undefined` if there is none. A node with a new disk replaces its former
 * voter in two steps. Each follows from the members and their settings alone, so a new controller resumes them.
 *
 * The former voter is removed first. In the other order the node has two of four votes for a while, and if it lost its new
 * disk too, the other two nodes would never form a majority again. If the node's `--quorum` does not name it,
 * voters.ts then fills the vacant seat.
 *
 * `quorumOf` returns the node IDs in a connected member's `--quorum` setting, or `undefined` if it is not connected.
 */
export function nextMemberChange(
  members: readonly ConsensusMember[],
  commitIndex: number,
  quorumOf: (member: number) => readonly number[] | undefined,
): MemberChange | undefined {
  const hasSuccessor = ({ member, isVoter }: ConsensusMember) =>
    member < newestMemberOf(members, nodeOf(member)) &&
    members.some((other) => nodeOf(other.member) === nodeOf(member) && other.member > member && (other.isVoter || !isVoter));
  const replaced = members.find(hasSuccessor);
  if (replaced !== undefined) return { kind: 'remove', member: replaced.member };
  const voting = members.filter(({ isVoter }) => isVoter);
  const voters = voting.map(({ member }) => nodeOf(member));
  for (const { member, isVoter, logEnd } of members) {
    const quorum = quorumOf(member);
    if (isVoter || quorum === undefined || logEnd < commitIndex) continue;
    const former = voting.find((other) => nodeOf(other.member) === nodeOf(member));
    if (former !== undefined) return { kind: 'remove', member: former.member };
    // A node whose setting names other voters than the cluster has was started with a wrong setting.
    const isWanted = [nodeOf(member), ...voters].every((nodeId) => quorum.includes(nodeId));
    if (isWanted && voters.length < votersMax) return { kind: 'promote', member };
  }
  return undefined;
}
