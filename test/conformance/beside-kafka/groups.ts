import { vi } from 'vitest';
import type { Encodable } from '../../../ts/wire/kafka/field.js';
import { offsetCommit } from '../../../ts/wire/kafka/schema/08-offset-commit.js';
import { offsetFetch } from '../../../ts/wire/kafka/schema/09-offset-fetch.js';
import { findCoordinator } from '../../../ts/wire/kafka/schema/10-find-coordinator.js';
import { joinGroup } from '../../../ts/wire/kafka/schema/11-join-group.js';
import { heartbeat } from '../../../ts/wire/kafka/schema/12-heartbeat.js';
import { leaveGroup } from '../../../ts/wire/kafka/schema/13-leave-group.js';
import { syncGroup } from '../../../ts/wire/kafka/schema/14-sync-group.js';
import { describeGroups } from '../../../ts/wire/kafka/schema/15-describe-groups.js';
import { listGroups } from '../../../ts/wire/kafka/schema/16-list-groups.js';
import { deleteTopics } from '../../../ts/wire/kafka/schema/20-delete-topics.js';
import { deleteGroups } from '../../../ts/wire/kafka/schema/42-delete-groups.js';
import { offsetDelete } from '../../../ts/wire/kafka/schema/47-offset-delete.js';
import { type Interview, patience } from './interview.js';
import { strangeId } from './producing.js';

type Join = Encodable<typeof joinGroup.request.fields>;
type Commit = Encodable<typeof offsetCommit.request.fields>;

/** The last one of commits and their fetches with names of topics. */
const byName = 9;
/** The last one in which a new member is not sent away to come back with an id. */
const atOnce = 3;
/** The last one in which who asks for a share does not name the protocol. */
const untyped = 4;

/** A consumer's, of version 0, to the topic "t". */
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

function committing(groupId: string, name: string, more: Partial<Commit> = {}, partition = {}): Commit {
  const partitions = [{ partitionIndex: 0, committedOffset: 5, committedMetadata: null, ...partition }];
  return { groupId, memberId: '', topics: [{ name, partitions }], ...more };
}

function fetching(
  groupId: string,
  topics: readonly { name?: string; topicId?: typeof strangeId; partitionIndexes: readonly number[] }[] | null,
) {
  return { groupId: '', topics: [], groups: [{ groupId, topics }], requireStable: false };
}

const describing = (...groups: readonly string[]) => ({ groups, includeAuthorizedOperations: false });

/** Until every coordinator has read its log. */
export async function coordinatorsReady(broker: Interview): Promise<void> {
  const ids = Array.from({ length: 500 }, (_, index) => `ready-${index}`);
  const found = () => broker.aside(findCoordinator, { key: '', keyType: 0, coordinatorKeys: ids });
  await vi.waitUntil(async () => (await found()).coordinators.every(({ errorCode }) => errorCode === 0), patience);
  const described = () => broker.aside(describeGroups, describing(...ids), 5);
  await vi.waitUntil(async () => (await described()).groups.every(({ errorCode }) => errorCode === 0), patience);
}

export async function strangers(broker: Interview): Promise<void> {
  for (const keyType of [0, 9])
    await broker.ask(`keys of type ${keyType}`, findCoordinator, { key: '', keyType, coordinatorKeys: ['g', ''] });
  await broker.ask('as of old', findCoordinator, { key: 'g', keyType: 0, coordinatorKeys: [] }, 0);
  const refused: Readonly<Record<string, Partial<Join>>> = {
    'no group': { groupId: '' },
    'a short session': { sessionTimeoutMs: 1 },
    'a long session': { sessionTimeoutMs: 2_000_000_000 },
    'no type': { protocolType: '' },
    'no protocols': { protocols: [] },
    'an unknown member': { memberId: 'stranger' },
  };
  for (const [question, more] of Object.entries(refused)) {
    for (const version of [atOnce, 9])
      await broker.ask(`${question} in version ${version}`, joinGroup, joining(`refused: ${question}`, more), version);
  }
  for (const groupId of ['nobody', '']) {
    const member = { groupId, generationId: 1, memberId: 'stranger' };
    const question = `group "${groupId}"`;
    await broker.ask(question, heartbeat, member);
    await broker.ask(question, syncGroup, { ...member, assignments: [] }, untyped);
    await broker.ask(question, leaveGroup, { groupId, memberId: '', members: [member] });
    await broker.ask(`${question} as of old`, leaveGroup, { ...member, members: [] }, 0);
    for (const version of [5, 6])
      await broker.ask(`${question} in version ${version}`, describeGroups, describing(groupId), version);
    await broker.ask(question, deleteGroups, { groupsNames: [groupId] });
    await broker.ask(question, offsetDelete, { groupId, topics: [] });
  }
}

export async function members(broker: Interview): Promise<void> {
  const groupId = 'members';
  await broker.topic('t');
  await broker.topic('unread');
  const enter = async (name: string) => {
    const memberId = (await broker.ask(`${name} has no id`, joinGroup, joining(groupId)))?.memberId ?? '';
    broker.name(memberId, name);
    return memberId;
  };
  /** What a member may do in this state of its group, and what one that is not known, or of another generation. */
  const look = async (state: string, memberId: string, generationId: number) => {
    const askers = {
      itself: {},
      'a stranger': { memberId: 'stranger' },
      'a later one': { generationId: generationId + 1 },
      'no member': { memberId: '', generationId: -1 },
    };
    for (const [who, more] of Object.entries(askers)) {
      const member = { groupId, memberId, generationId, ...more };
      await broker.ask(`${who}, ${state}`, heartbeat, member);
      await broker.ask(
        `${who}, ${state}`,
        offsetCommit,
        committing(groupId, 't', { memberId: member.memberId, generationIdOrMemberEpoch: member.generationId }),
        byName,
      );
      if (who !== 'itself') await broker.ask(`${who}, ${state}`, syncGroup, { ...member, assignments: [] }, untyped);
    }
    await broker.ask(state, describeGroups, describing(groupId));
    const topics = ['t', 'unread', 'not-there'].map((name) => ({
      name,
      partitions: [0, 1].map((partitionIndex) => ({ partitionIndex })),
    }));
    await broker.ask(state, offsetDelete, { groupId, topics });
    await broker.ask(state, deleteGroups, { groupsNames: [groupId] });
  };
  const stateIs = (state: string) =>
    vi.waitUntil(async () => (await broker.aside(describeGroups, describing(groupId))).groups[0]?.groupState === state, patience);
  const share = (memberId: string) => ({ memberId, assignment: Buffer.from('share') });

  const first = await enter('first');
  // Kafka tells the id before it shows the group.
  await stateIs('Empty');
  await broker.ask('with one who is to come back', describeGroups, describing(groupId));
  await broker.ask('the first', joinGroup, joining(groupId, { memberId: first, protocols: protocols('sticky', 'range') }));
  await look('before the shares', first, 1);
  const leader = { groupId, generationId: 1, memberId: first };
  await broker.ask('of another type', syncGroup, { ...leader, protocolType: 'connect', protocolName: 'sticky', assignments: [] });
  await broker.ask('of another protocol', syncGroup, {
    ...leader,
    protocolType: 'consumer',
    protocolName: 'range',
    assignments: [],
  });
  await broker.ask('the leader', syncGroup, { ...leader, assignments: [share(first), share('stranger')] }, untyped);
  await broker.ask('the leader again', syncGroup, { ...leader, assignments: [] }, untyped);
  await broker.ask('of no protocol', syncGroup, { ...leader, assignments: [] });
  await look('stable', first, 1);
  await broker.ask('what is allowed', describeGroups, { groups: [groupId, 'nobody'], includeAuthorizedOperations: true });
  await broker.ask('stable ones', listGroups, { statesFilter: ['stable'], typesFilter: ['Classic'] });
  await broker.ask('odd filters', listGroups, { statesFilter: ['odd'], typesFilter: ['odd'] });
  await broker.ask('of another type', joinGroup, joining(groupId, { protocolType: 'connect' }));
  await broker.ask('of another protocol', joinGroup, joining(groupId, { protocols: protocols('odd') }));

  const second = await enter('second');
  const joined = broker.ask('the second', joinGroup, joining(groupId, { memberId: second }));
  await stateIs('PreparingRebalance');
  await look('while others join', first, 1);
  await broker.ask('while others join', syncGroup, { ...leader, assignments: [] }, untyped);
  await broker.ask('the first again', joinGroup, joining(groupId, { memberId: first, protocols: protocols('sticky', 'range') }));
  await joined;
  await broker.ask('the second again, before the shares', joinGroup, joining(groupId, { memberId: second }));
  const synced = broker.ask(
    'one who gets nothing',
    syncGroup,
    { groupId, generationId: 2, memberId: second, assignments: [] },
    untyped,
  );
  await broker.ask('the leader of two', syncGroup, { ...leader, generationId: 2, assignments: [share(first)] }, untyped);
  await synced;
  await broker.ask('the second again, stable', joinGroup, joining(groupId, { memberId: second }));

  await broker.ask('nobody', leaveGroup, { groupId, memberId: '', members: [] });
  await broker.ask('the leader and a stranger', leaveGroup, {
    groupId,
    memberId: '',
    members: [{ memberId: first }, { memberId: 'stranger' }],
  });
  await broker.ask('who is left', joinGroup, joining(groupId, { memberId: second }));
  await broker.ask('the last', leaveGroup, { groupId, memberId: second, members: [] }, 0);
  await look('empty', second, 4);
  await broker.ask('deleted', describeGroups, describing(groupId));
}

export async function staticMembers(broker: Interview): Promise<void> {
  const [groupId, groupInstanceId] = ['static', 'host-1'];
  const enter = async (name: string, version?: number, more: Partial<Join> = {}) => {
    const memberId = (await broker.ask(name, joinGroup, joining(groupId, { groupInstanceId, ...more }), version))?.memberId ?? '';
    broker.name(memberId, name);
    return memberId;
  };
  const first = await enter('its first life');
  const member = { groupId, groupInstanceId, generationId: 1, memberId: first };
  await broker.ask(
    'its share',
    syncGroup,
    { ...member, assignments: [{ memberId: first, assignment: Buffer.from('share') }] },
    untyped,
  );
  await enter('its second life', 5);
  const third = await enter('its third life');
  await broker.ask('its share again', syncGroup, { ...member, memberId: third, assignments: [] }, untyped);
  for (const [who, more] of Object.entries({
    'its first life': {},
    'another host': { memberId: third, groupInstanceId: 'host-2' },
  })) {
    const asker = { ...member, ...more };
    await broker.ask(who, heartbeat, asker);
    await broker.ask(who, syncGroup, { ...asker, assignments: [] }, untyped);
    await broker.ask(who, offsetCommit, committing(groupId, 't', { ...asker, generationIdOrMemberEpoch: 1 }), byName);
    await broker.ask(`${who} again`, joinGroup, joining(groupId, asker));
    await broker.ask(who, leaveGroup, { groupId, memberId: '', members: [asker] });
  }
  await broker.ask('without its name', heartbeat, { ...member, memberId: third, groupInstanceId: null });
  await enter('a life with another protocol', undefined, { protocols: protocols('sticky', 'range') });
  await broker.ask('with a static member', describeGroups, describing(groupId));
  await broker.ask('by its name alone', leaveGroup, { groupId, memberId: '', members: [{ memberId: '', groupInstanceId }] });
}

export async function offsets(broker: Interview): Promise<void> {
  const topicId = await broker.topic('kept', 3);
  const commit = (question: string, request: Commit, version = byName) => broker.ask(question, offsetCommit, request, version);
  const ofKept = [
    { name: 'kept', partitionIndexes: [0, 1, 9] },
    { name: 'not-there', partitionIndexes: [0] },
  ];
  const commits: Readonly<Record<string, object>> = {
    plain: {},
    'with words': { committedMetadata: 'größe', committedLeaderEpoch: 3 },
    'with many words': { committedMetadata: 'x'.repeat(4096) },
    'with too many words': { committedMetadata: 'x'.repeat(4097) },
    'with many long letters': { committedMetadata: 'ö'.repeat(4096) },
    'no offset': { committedOffset: -1 },
    'a negative offset': { committedOffset: -5 },
    'a partition that is none': { partitionIndex: 9 },
  };
  for (const [question, partition] of Object.entries(commits)) {
    await commit(question, committing(`offsets ${question}`, 'kept', {}, partition));
    await broker.ask(question, offsetFetch, fetching(`offsets ${question}`, null), byName);
    await broker.ask(`behind a commit: ${question}`, describeGroups, describing(`offsets ${question}`));
  }
  await commit('of an unknown topic', committing('offsets', 'not-there'));
  await commit('of a group without a name', committing('', 'kept'));
  await broker.ask('of a group without a name', offsetFetch, fetching('', ofKept), byName);
  for (const version of [2, 8, byName]) {
    await commit(
      `of an unknown group’s member in version ${version}`,
      committing('nobody', 'kept', { generationIdOrMemberEpoch: 1, memberId: 'stranger' }),
      version,
    );
    await commit(`version ${version}`, committing('offsets', 'kept', {}, { committedOffset: version }), version);
  }
  for (const version of [1, 2, 5, 7]) {
    await broker.ask(
      `version ${version}`,
      offsetFetch,
      { groupId: 'offsets', topics: ofKept, groups: [], requireStable: false },
      version,
    );
  }
  await broker.ask('of an unknown group', offsetFetch, fetching('nobody', ofKept), byName);
  const partitions = [{ partitionIndex: 1, committedOffset: 7, committedMetadata: '' }];
  for (const [question, id] of Object.entries({ 'by id': topicId, 'by an unknown id': strangeId })) {
    await broker.ask(question, offsetCommit, { groupId: 'offsets', memberId: '', topics: [{ topicId: id, partitions }] });
    await broker.ask(question, offsetFetch, fetching('offsets', [{ topicId: id, partitionIndexes: [0, 1, 2] }]));
  }
  await broker.ask('all by ids', offsetFetch, fetching('offsets', null));
  await broker.ask('of one partition', offsetDelete, {
    groupId: 'offsets',
    topics: [{ name: 'kept', partitions: [{ partitionIndex: 0 }] }],
  });
  await broker.ask('what is left', offsetFetch, fetching('offsets', null), byName);
  await broker.ask('a group twice', deleteGroups, { groupsNames: ['offsets plain', 'offsets plain'] });
  await broker.aside(deleteTopics, { topics: [{ topicId }], timeoutMs: 10_000 });
  await broker.settled();
  await broker.ask('of a deleted topic', offsetFetch, fetching('offsets', null), byName);
}
