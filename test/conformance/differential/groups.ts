import type { Encodable } from '@millrace/protocol/kafka/field';
import { heartbeat, joinGroup, leaveGroup, syncGroup } from '@millrace/protocol/kafka/schema/classic-groups';
import { deleteGroups, describeGroups, findCoordinator, listGroups } from '@millrace/protocol/kafka/schema/group-admin';
import { offsetCommit, offsetDelete, offsetFetch } from '@millrace/protocol/kafka/schema/offsets';
import { deleteTopics } from '@millrace/protocol/kafka/schema/topics';
import { vi } from 'vitest';
import { type BrokerProbe, pollOptions } from './probe.js';
import { unknownTopicId } from './producing.js';

type Join = Encodable<typeof joinGroup.request.fields>;
type Commit = Encodable<typeof offsetCommit.request.fields>;

/** The last OffsetCommit and OffsetFetch version that uses topic names. */
export const lastVersionWithNames = 9;
/** The last JoinGroup version that admits a new member without MEMBER_ID_REQUIRED. */
const lastVersionWithoutMemberIdRetry = 3;
/** The last SyncGroup version without protocol type and name. */
const lastVersionWithoutProtocol = 4;

/** A version 0 consumer subscription to the topic "t". */
const subscription = Buffer.from('0000' + '00000001' + '000174' + 'ffffffff', 'hex');
const protocols = (...names: readonly string[]) => names.map((name) => ({ name, metadata: subscription }));

function joining(groupId: string, more: Partial<Join> = {}): Join {
  return {
    groupId,
    sessionTimeoutMs: 60_000,
    rebalanceTimeoutMs: 60_000,
    memberId: '',
    protocolType: 'consumer',
    protocols: protocols('range'),
    ...more,
  };
}

export function committing(groupId: string, name: string, more: Partial<Commit> = {}, partition = {}): Commit {
  const partitions = [{ partitionIndex: 0, committedOffset: 5, committedMetadata: null, ...partition }];
  return { groupId, memberId: '', topics: [{ name, partitions }], ...more };
}

export function fetching(
  groupId: string,
  topics: readonly { name?: string; topicId?: typeof unknownTopicId; partitionIndexes: readonly number[] }[] | null,
) {
  return { groupId: '', topics: [], groups: [{ groupId, topics }], requireStable: false };
}

const describing = (...groups: readonly string[]) => ({ groups, includeAuthorizedOperations: false });

/** Waits until every group coordinator has loaded its log. */
export async function coordinatorsReady(broker: BrokerProbe): Promise<void> {
  const ids = Array.from({ length: 500 }, (_, index) => `ready-${index}`);
  const found = () => broker.send(findCoordinator, { key: '', keyType: 0, coordinatorKeys: ids });
  await vi.waitUntil(async () => (await found()).coordinators.every(({ errorCode }) => errorCode === 0), pollOptions);
  const described = () => broker.send(describeGroups, describing(...ids), 5);
  await vi.waitUntil(async () => (await described()).groups.every(({ errorCode }) => errorCode === 0), pollOptions);
}

export async function unknownMembers(broker: BrokerProbe): Promise<void> {
  for (const keyType of [0, 9])
    await broker.probe(`keys of type ${keyType}`, findCoordinator, { key: '', keyType, coordinatorKeys: ['g', ''] });
  await broker.probe('version 0', findCoordinator, { key: 'g', keyType: 0, coordinatorKeys: [] }, 0);
  const invalidJoins: Readonly<Record<string, Partial<Join>>> = {
    'an empty group id': { groupId: '' },
    'too short a session timeout': { sessionTimeoutMs: 1 },
    'too long a session timeout': { sessionTimeoutMs: 2_000_000_000 },
    'an empty protocol type': { protocolType: '' },
    'no protocols': { protocols: [] },
    'an unknown member': { memberId: 'unknown-member' },
  };
  for (const [label, more] of Object.entries(invalidJoins)) {
    for (const version of [lastVersionWithoutMemberIdRetry, 9])
      await broker.probe(`${label} in version ${version}`, joinGroup, joining(`rejected: ${label}`, more), version);
  }
  for (const groupId of ['unknown', '']) {
    const member = { groupId, generationId: 1, memberId: 'unknown-member' };
    const label = `group "${groupId}"`;
    await broker.probe(label, heartbeat, member);
    await broker.probe(label, syncGroup, { ...member, assignments: [] }, lastVersionWithoutProtocol);
    await broker.probe(label, leaveGroup, { groupId, memberId: '', members: [member] });
    await broker.probe(`${label} in version 0`, leaveGroup, { ...member, members: [] }, 0);
    for (const version of [5, 6])
      await broker.probe(`${label} in version ${version}`, describeGroups, describing(groupId), version);
    await broker.probe(label, deleteGroups, { groupsNames: [groupId] });
    await broker.probe(label, offsetDelete, { groupId, topics: [] });
  }
}

export async function members(broker: BrokerProbe): Promise<void> {
  const groupId = 'members';
  await broker.topic('t');
  await broker.topic('unread');
  const join = async (name: string) => {
    const memberId = (await broker.probe(`${name} has no id`, joinGroup, joining(groupId)))?.memberId ?? '';
    broker.name(memberId, name);
    return memberId;
  };
  /**
   * In the group's current state, sends requests as the member itself, as an unknown member, with a later generation and
   * with no member id.
   */
  const probeState = async (state: string, memberId: string, generationId: number) => {
    const senders = {
      itself: {},
      'an unknown member': { memberId: 'unknown-member' },
      'a later generation': { generationId: generationId + 1 },
      'no member id': { memberId: '', generationId: -1 },
    };
    for (const [senderName, more] of Object.entries(senders)) {
      const member = { groupId, memberId, generationId, ...more };
      await broker.probe(`${senderName}, ${state}`, heartbeat, member);
      await broker.probe(
        `${senderName}, ${state}`,
        offsetCommit,
        committing(groupId, 't', { memberId: member.memberId, generationIdOrMemberEpoch: member.generationId }),
        lastVersionWithNames,
      );
      if (senderName !== 'itself')
        await broker.probe(`${senderName}, ${state}`, syncGroup, { ...member, assignments: [] }, lastVersionWithoutProtocol);
    }
    await broker.probe(state, describeGroups, describing(groupId));
    const topics = ['t', 'unread', 'not-there'].map((name) => ({
      name,
      partitions: [0, 1].map((partitionIndex) => ({ partitionIndex })),
    }));
    await broker.probe(state, offsetDelete, { groupId, topics });
    await broker.probe(state, deleteGroups, { groupsNames: [groupId] });
  };
  const stateIs = (state: string) =>
    vi.waitUntil(
      async () => (await broker.send(describeGroups, describing(groupId))).groups[0]?.groupState === state,
      pollOptions,
    );
  const assignmentFor = (memberId: string) => ({ memberId, assignment: Buffer.from('share') });

  const first = await join('first');
  // Kafka returns the member id before the group becomes visible.
  await stateIs('Empty');
  await broker.probe('with a pending member', describeGroups, describing(groupId));
  await broker.probe(
    'the first member',
    joinGroup,
    joining(groupId, { memberId: first, protocols: protocols('sticky', 'range') }),
  );
  await probeState('before the assignment', first, 1);
  const leader = { groupId, generationId: 1, memberId: first };
  await broker.probe('another protocol type', syncGroup, {
    ...leader,
    protocolType: 'connect',
    protocolName: 'sticky',
    assignments: [],
  });
  await broker.probe('another protocol name', syncGroup, {
    ...leader,
    protocolType: 'consumer',
    protocolName: 'range',
    assignments: [],
  });
  await broker.probe(
    'the leader',
    syncGroup,
    { ...leader, assignments: [assignmentFor(first), assignmentFor('unknown-member')] },
    lastVersionWithoutProtocol,
  );
  await broker.probe('the leader again', syncGroup, { ...leader, assignments: [] }, lastVersionWithoutProtocol);
  await broker.probe('without a protocol', syncGroup, { ...leader, assignments: [] });
  await probeState('stable', first, 1);
  await broker.probe('authorized operations', describeGroups, {
    groups: [groupId, 'unknown'],
    includeAuthorizedOperations: true,
  });
  await broker.probe('filter by state Stable', listGroups, { statesFilter: ['stable'], typesFilter: ['Classic'] });
  await broker.probe('unknown filters', listGroups, { statesFilter: ['odd'], typesFilter: ['odd'] });
  await broker.probe('another protocol type', joinGroup, joining(groupId, { protocolType: 'connect' }));
  await broker.probe('another protocol name', joinGroup, joining(groupId, { protocols: protocols('odd') }));

  const second = await join('second');
  const joined = broker.probe('the second member', joinGroup, joining(groupId, { memberId: second }));
  await stateIs('PreparingRebalance');
  await probeState('during a rebalance', first, 1);
  await broker.probe('during a rebalance', syncGroup, { ...leader, assignments: [] }, lastVersionWithoutProtocol);
  await broker.probe(
    'the first member rejoins',
    joinGroup,
    joining(groupId, { memberId: first, protocols: protocols('sticky', 'range') }),
  );
  await joined;
  await broker.probe('the second member rejoins before the assignment', joinGroup, joining(groupId, { memberId: second }));
  const synced = broker.probe(
    'a member without an assignment',
    syncGroup,
    { groupId, generationId: 2, memberId: second, assignments: [] },
    lastVersionWithoutProtocol,
  );
  await broker.probe(
    'the leader of two members',
    syncGroup,
    { ...leader, generationId: 2, assignments: [assignmentFor(first)] },
    lastVersionWithoutProtocol,
  );
  await synced;
  await broker.probe('the second member rejoins a stable group', joinGroup, joining(groupId, { memberId: second }));

  await broker.probe('no members', leaveGroup, { groupId, memberId: '', members: [] });
  await broker.probe('the leader and an unknown member', leaveGroup, {
    groupId,
    memberId: '',
    members: [{ memberId: first }, { memberId: 'unknown-member' }],
  });
  await broker.probe('the remaining member', joinGroup, joining(groupId, { memberId: second }));
  await broker.probe('the last member', leaveGroup, { groupId, memberId: second, members: [] }, 0);
  await probeState('empty', second, 4);
  await broker.probe('deleted', describeGroups, describing(groupId));
}

export async function staticMembers(broker: BrokerProbe): Promise<void> {
  const [groupId, groupInstanceId] = ['static', 'host-1'];
  const join = async (name: string, version?: number, more: Partial<Join> = {}) => {
    const memberId =
      (await broker.probe(name, joinGroup, joining(groupId, { groupInstanceId, ...more }), version))?.memberId ?? '';
    broker.name(memberId, name);
    return memberId;
  };
  const first = await join('the first incarnation');
  const member = { groupId, groupInstanceId, generationId: 1, memberId: first };
  await broker.probe(
    'its assignment',
    syncGroup,
    { ...member, assignments: [{ memberId: first, assignment: Buffer.from('share') }] },
    lastVersionWithoutProtocol,
  );
  await join('the second incarnation', 5);
  const third = await join('the third incarnation');
  await broker.probe(
    'its assignment again',
    syncGroup,
    { ...member, memberId: third, assignments: [] },
    lastVersionWithoutProtocol,
  );
  for (const [senderName, more] of Object.entries({
    'the first incarnation': {},
    'another instance id': { memberId: third, groupInstanceId: 'host-2' },
  })) {
    const sender = { ...member, ...more };
    await broker.probe(senderName, heartbeat, sender);
    await broker.probe(senderName, syncGroup, { ...sender, assignments: [] }, lastVersionWithoutProtocol);
    await broker.probe(
      senderName,
      offsetCommit,
      committing(groupId, 't', { ...sender, generationIdOrMemberEpoch: 1 }),
      lastVersionWithNames,
    );
    await broker.probe(`${senderName} again`, joinGroup, joining(groupId, sender));
    await broker.probe(senderName, leaveGroup, { groupId, memberId: '', members: [sender] });
  }
  await broker.probe('without its instance id', heartbeat, { ...member, memberId: third, groupInstanceId: null });
  await join('an incarnation with another protocol', undefined, { protocols: protocols('sticky', 'range') });
  await broker.probe('with a static member', describeGroups, describing(groupId));
  await broker.probe('by instance id only', leaveGroup, { groupId, memberId: '', members: [{ memberId: '', groupInstanceId }] });
}

export async function offsets(broker: BrokerProbe): Promise<void> {
  const topicId = await broker.topic('kept', 3);
  const commit = (label: string, request: Commit, version = lastVersionWithNames) =>
    broker.probe(label, offsetCommit, request, version);
  const requestedTopics = [
    { name: 'kept', partitionIndexes: [0, 1, 9] },
    { name: 'not-there', partitionIndexes: [0] },
  ];
  const commits: Readonly<Record<string, object>> = {
    plain: {},
    'with metadata': { committedMetadata: 'größe', committedLeaderEpoch: 3 },
    'with metadata of the maximum length': { committedMetadata: 'x'.repeat(4096) },
    'with metadata that is too long': { committedMetadata: 'x'.repeat(4097) },
    'with multi-byte metadata of the maximum length': { committedMetadata: 'ö'.repeat(4096) },
    'no offset': { committedOffset: -1 },
    'a negative offset': { committedOffset: -5 },
    'an unknown partition': { partitionIndex: 9 },
  };
  for (const [label, partition] of Object.entries(commits)) {
    await commit(label, committing(`offsets ${label}`, 'kept', {}, partition));
    await broker.probe(label, offsetFetch, fetching(`offsets ${label}`, null), lastVersionWithNames);
    await broker.probe(`after a commit: ${label}`, describeGroups, describing(`offsets ${label}`));
  }
  await commit('an unknown topic', committing('offsets', 'not-there'));
  await commit('an empty group id', committing('', 'kept'));
  await broker.probe('an empty group id', offsetFetch, fetching('', requestedTopics), lastVersionWithNames);
  for (const version of [2, 8, lastVersionWithNames]) {
    await commit(
      `a member of an unknown group in version ${version}`,
      committing('unknown', 'kept', { generationIdOrMemberEpoch: 1, memberId: 'unknown-member' }),
      version,
    );
    await commit(`version ${version}`, committing('offsets', 'kept', {}, { committedOffset: version }), version);
  }
  for (const version of [1, 2, 5, 7]) {
    await broker.probe(
      `version ${version}`,
      offsetFetch,
      { groupId: 'offsets', topics: requestedTopics, groups: [], requireStable: false },
      version,
    );
  }
  await broker.probe('an unknown group', offsetFetch, fetching('unknown', requestedTopics), lastVersionWithNames);
  const partitions = [{ partitionIndex: 1, committedOffset: 7, committedMetadata: '' }];
  for (const [label, id] of Object.entries({ 'by id': topicId, 'by an unknown id': unknownTopicId })) {
    await broker.probe(label, offsetCommit, { groupId: 'offsets', memberId: '', topics: [{ topicId: id, partitions }] });
    await broker.probe(label, offsetFetch, fetching('offsets', [{ topicId: id, partitionIndexes: [0, 1, 2] }]));
  }
  await broker.probe('all by ids', offsetFetch, fetching('offsets', null));
  await broker.probe('one partition', offsetDelete, {
    groupId: 'offsets',
    topics: [{ name: 'kept', partitions: [{ partitionIndex: 0 }] }],
  });
  await broker.probe('the remaining offsets', offsetFetch, fetching('offsets', null), lastVersionWithNames);
  await broker.probe('a group twice', deleteGroups, { groupsNames: ['offsets plain', 'offsets plain'] });
  await broker.send(deleteTopics, { topics: [{ topicId }], timeoutMs: 10_000 });
  await broker.settled();
  await broker.probe('a deleted topic', offsetFetch, fetching('offsets', null), lastVersionWithNames);
}
