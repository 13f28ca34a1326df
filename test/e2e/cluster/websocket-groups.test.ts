import { type Client, connect, type GroupReset } from '@millrace/client';
import { syncGroup } from '@millrace/protocol/kafka/schema/classic-groups';
import type { ClientMessage, JoinGroupRequest } from '@millrace/protocol/proto/generated/messages';
import { type Draft, encodeClientMessage } from '@millrace/protocol/proto/messages';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { encodeAssignment } from '../../../ts/coordinator/groups/records/consumer-protocol.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { adminMessage } from '../../support/gateway/admin-message.js';
import { Consumer, newest } from '../../support/groups/consumer.js';
import { at, openClient, outcomeOf, WebSocketMember } from '../../support/groups/websocket-member.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { killAll } from '../../support/node-process.mjs';

// Group members and group administration through every node of a cluster. Heartbeats are further apart than a test may take,
// so every assignment that arrives was pushed, and no partition is handed over by a session timeout.

removeDirectoriesAfterwards();

let cluster: ProcessCluster;
let clients: readonly Client[];
const members: WebSocketMember[] = [];

beforeAll(async () => {
  const options = [
    ...['--offsets-topic-num-partitions', '6', '--transaction-state-log-num-partitions', '1'],
    ...['--group-consumer-heartbeat-interval-ms', '200000', '--group-consumer-session-timeout-ms', '600000'],
    ...['--idle-seconds-max', '900', '--group-initial-rebalance-delay-ms', '0'],
  ];
  cluster = await ProcessCluster.start(await newDirectory(), { options });
  clients = await Promise.all(cluster.gateways.map((gateway) => connect(gateway)));
  await adminOf(1).createTopic('t', { partitions: 6 });
  const producer = (clients[0] as Client).producer();
  const records = [1000, 2000, 3000, 4000].flatMap((timestamp) => [0, 1].map((partition) => ({ partition, timestamp })));
  await Promise.all(records.map((record) => producer.send({ topic: 't', value: 'x', ...record })));
});
afterEach(() => {
  for (const member of members.splice(0)) member.client.close();
});
afterAll(async () => {
  await Promise.all(clients.map((client) => client.close()));
  killAll();
});

const adminOf = (nodeId: number) => (clients[nodeId - 1] as Client).admin;
const offsetsOf = async (groupId: string) => (await adminOf(1).describeGroup(groupId)).partitions.map(({ offset }) => offset);
const all = [0, 1, 2, 3, 4, 5].map((partition) => `t-${partition}`);
const ownedBy = (...owners: readonly WebSocketMember[]) => owners.flatMap(({ owned }) => owned).sort();

async function join(nodeId: number, groupId: string, request: Draft<JoinGroupRequest> = {}): Promise<WebSocketMember> {
  const member = await WebSocketMember.join(cluster.addressesOf(nodeId).gateway, {
    topics: ['t'],
    ...request,
    groupId: request.groupId ?? groupId,
  });
  members.push(member);
  return member;
}

/** Joins one member through each of the nodes, and waits until they share the topic evenly. */
async function joinEach(groupId: string, nodeIds: readonly number[]): Promise<readonly WebSocketMember[]> {
  const joined = await Promise.all(nodeIds.map((nodeId) => join(nodeId, groupId)));
  expect(joined.map((member) => member.joined)).toEqual(joined.map(() => 'joinGroup'));
  await expect
    .poll(() => joined.map(({ owned }) => owned.length), { timeout: 30_000 })
    .toEqual(joined.map(() => 6 / joined.length));
  expect(ownedBy(...joined)).toEqual(all);
  return joined;
}

async function rest(nodeId: number, method: string, path: string, body?: object): Promise<[number, unknown]> {
  const init = { method, headers: { 'content-type': 'application/json' }, ...(body && { body: JSON.stringify(body) }) };
  const response = await fetch(`http://${cluster.addressesOf(nodeId).gateway}/api/v1/groups${path}`, init);
  return [response.status, await response.json()];
}

describe('members', () => {
  test('members on three nodes share a topic, and take over from one that closes its connection', async () => {
    const [closing, ...others] = await joinEach('shared', [1, 2, 3]);
    const before = others.map(({ owned }) => owned);
    closing?.client.socket.close();
    await Promise.all(others.map((member) => member.untilAssigned(3)));
    expect(ownedBy(...others)).toEqual(all);
    expect(others.map(({ owned }) => owned)).toEqual(before.map((kept) => expect.arrayContaining([...kept])));
  });

  test('a partition moves only after its owner has acknowledged, and the former owner can then no longer commit', async () => {
    const first = await join(1, 'handover');
    await first.untilAssigned(6);
    first.acknowledgesAtOnce = false;
    const second = await join(2, 'handover');
    await first.untilAssigned(3);
    const moving = all.find((place) => !first.assigned.includes(place)) ?? '';
    const epoch = first.assignment?.memberEpoch;
    expect([await first.heartbeat(), await second.heartbeat(), second.assigned]).toEqual([
      'groupHeartbeat',
      'groupHeartbeat',
      [],
    ]);
    expect(await first.commit(moving, 1)).toBe('commitOffsets');
    await first.acknowledge();
    await second.untilAssigned(3);
    expect(await first.commit(moving, 2, epoch)).toBe('stale-member-epoch');
    expect(await first.commit(first.assigned[0] ?? '', 3, epoch)).toBe('commitOffsets');

    const transactionalId = 'handover';
    const init = await first.client.request({ initTransactions: { transactionalId, timeoutMs: 60_000 } });
    const producer = init.body === 'initTransactions' ? init.initTransactions.producer : expect.unreachable();
    const send = async (place: string) => {
      const claim = { groupId: 'handover', memberId: first.memberId, memberEpoch: epoch };
      return outcomeOf(
        await first.client.request({ sendOffsets: { transactionalId, producer, ...claim, offsets: [at(place, 4)] } }),
      );
    };
    expect([await send(moving), await send(first.assigned[0] ?? '')]).toEqual(['stale-member-epoch', 'sendOffsets']);
    // The open transaction holds up only the partition that it has an offset for.
    const { topic, partition } = at(moving, 0);
    expect(
      await second.client.request({ fetchOffsets: { groupId: 'handover', topics: [{ topic, partitions: [partition] }] } }),
    ).toMatchObject({
      fetchOffsets: { offsets: [{ position: { offset: 1 } }] },
    });
  });

  test('a static member gets its partitions back after reconnecting, and the others are not disturbed', async () => {
    const [leaving, staying] = [await join(1, 'static', { instanceId: 'a' }), await join(2, 'static', { instanceId: 'b' })];
    await Promise.all([leaving.untilAssigned(3), staying.untilAssigned(3)]);
    expect((await join(3, 'static', { instanceId: 'a' })).joined).toBe('unreleased-instance-id');
    await staying.heartbeat();
    const { sequence } = staying.assignment ?? {};
    leaving.client.close();
    await expect.poll(async () => (await join(3, 'static', { instanceId: 'a' })).joined, { timeout: 30_000 }).toBe('joinGroup');
    const returned = members.at(-1) as WebSocketMember;
    await returned.untilAssigned(3);
    await staying.heartbeat();
    expect([returned.assigned, staying.assignment?.sequence]).toEqual([leaving.assigned, sequence]);
  });

  test('a member that is removed through another node is told so, and cannot commit', async () => {
    const [removed, other] = (await joinEach('removed', [1, 2])) as [WebSocketMember, WebSocketMember];
    const leaveGroup = { groupId: 'removed', memberId: removed.memberId };
    for (const _ of ['first', 'repeated']) expect(outcomeOf(await other.client.request({ leaveGroup }))).toBe('leaveGroup');
    await Promise.all([other.untilAssigned(6), removed.client.until(() => removed.ended !== undefined)]);
    const outcomes = [removed.ended, await removed.heartbeat(), await removed.commit('t-0', 1)];
    expect(outcomes).toEqual(['unknown-member-id', 'unknown-member-id', 'unknown-member-id']);
  });

  test('a topic that starts to match a pattern is pushed, and revoked when it is deleted', async () => {
    const member = await join(2, 'pattern', { topics: [], pattern: 'new.*' });
    await member.untilAssigned(0);
    await adminOf(1).createTopic('newer', { partitions: 2 });
    await member.untilAssigned(2);
    await adminOf(1).deleteTopic('newer');
    await member.untilAssigned(0);
  });

  test.each([1, 2, 3])('an invalid join through node %i gets a clear error and creates no group', async (nodeId) => {
    const requests = [
      { pattern: '(' },
      { assignor: 'other' },
      { topics: [] },
      { groupId: '' },
      { topics: ['x'.repeat(2 << 20)] },
    ];
    const joined = await Promise.all(requests.map(async (request) => (await join(nodeId, 'invalid', request)).joined));
    expect(joined).toEqual([
      'invalid-regular-expression',
      'unsupported-assignor',
      'invalid-request',
      'invalid-request',
      'limit-exceeded',
    ]);
    await expect(adminOf(nodeId).describeGroup('invalid')).rejects.toMatchObject({ code: 'group-id-not-found' });
  });
});

describe('administration', () => {
  const topics = [{ topic: 't', partitions: [0, 1] }];

  test('every node lists and describes a group with its lag, and refuses to reset or delete it while it is active', async () => {
    const member = await join(1, 'a/b', { clientId: 'app', assignor: 'range' });
    await member.untilAssigned(6);
    await member.commit('t-0', 1);
    for (const nodeId of cluster.nodeIds) {
      const admin = adminOf(nodeId);
      const [listed, described] = [await admin.listGroups(), await admin.describeGroup('a/b')];
      expect(listed[0]).toEqual({ groupId: 'a/b', type: 'consumer', state: 'Stable' });
      expect(described).toMatchObject({
        assignor: 'range',
        members: [{ memberId: member.memberId, clientId: 'app', assignment: [{ topic: 't', partitions: [0, 1, 2, 3, 4, 5] }] }],
      });
      expect(described.members[0]?.clientHost).toMatch(/^\/127\.\d+\.\d+\.\d+$/);
      expect(described.partitions.slice(0, 2)).toEqual([
        { topic: 't', partition: 0, offset: 1, highWatermark: 4, lag: 3 },
        { topic: 't', partition: 1, offset: undefined, highWatermark: 4, lag: undefined },
      ]);
      expect(await rest(nodeId, 'GET', '/a%2Fb')).toEqual([200, described]);
      expect(await rest(nodeId, 'GET', '')).toEqual([200, { groups: expect.arrayContaining([listed[0]]) }]);
      const active = { code: 'non-empty-group' };
      await expect(admin.resetGroupOffsets('a/b', { to: 'latest' })).rejects.toMatchObject(active);
      await expect(admin.deleteGroup('a/b')).rejects.toMatchObject(active);
      expect((await rest(nodeId, 'POST', '/a%2Fb/reset', { to: 'latest', dryRun: true }))[0]).toBe(409);
    }
    expect(outcomeOf(await member.client.request({ commitOffsets: { groupId: 'a/b', offsets: [at('t-0', 2)] } }))).toBe(
      'non-empty-group',
    );
    expect((await offsetsOf('a/b'))[0]).toBe(1);
  });

  test('a classic group is listed and described, and can be reset and deleted once its member has left', async () => {
    await adminOf(1).resetGroupOffsets('classic', { to: { offset: 1 }, topics });
    const { coordinatorId } = await adminOf(1).describeGroup('classic');
    const socket = await KafkaSocket.open(cluster.kafkaAddresses[coordinatorId - 1] ?? '');
    const consumer = new Consumer(socket, 'classic', newest);
    const { memberId, generationId } = await consumer.join();
    // The leader of a classic group can assign anything, including partitions that do not exist.
    const assignment = encodeAssignment([
      { topic: 't', partitions: [1, -1, 2, 6] },
      { topic: 'missing', partitions: [0] },
    ]);
    await socket.request(syncGroup, 3, { groupId: 'classic', generationId, memberId, assignments: [{ memberId, assignment }] });
    for (const nodeId of cluster.nodeIds) {
      const admin = adminOf(nodeId);
      const summary = { groupId: 'classic', type: 'classic', state: 'Stable' };
      const described = await admin.describeGroup('classic');
      expect(await admin.listGroups()).toContainEqual(summary);
      expect(described).toMatchObject({
        ...summary,
        assignor: 'sticky',
        members: [{ memberId, clientId: 'client-1', assignment: [{ topic: 't', partitions: [1, 2] }] }],
      });
      expect(described.partitions.map(({ lag }) => lag)).toEqual([3, 3, undefined]);
      expect(await rest(nodeId, 'GET', '/classic')).toEqual([200, described]);
      expect((await rest(nodeId, 'POST', '/classic/reset', { to: 'latest' }))[0]).toBe(409);
      expect((await rest(nodeId, 'DELETE', '/classic'))[0]).toBe(409);
    }
    await consumer.leave();
    socket.close();
    await adminOf(2).resetGroupOffsets('classic', { to: { shift: 2 } });
    expect(await offsetsOf('classic')).toEqual([3, 3]);
    await adminOf(3).deleteGroup('classic');
    expect((await rest(1, 'GET', '/classic'))[0]).toBe(404);
  });

  test('a reset moves to each kind of target within the log, and a dry run changes nothing', async () => {
    const steps: readonly (readonly [GroupReset['to'], number])[] = [
      ['latest', 4],
      [{ shift: -3 }, 1],
      [{ timestamp: 2500 }, 2],
      [{ shift: 100 }, 4],
      ['earliest', 0],
      [{ timestamp: 9000 }, 4],
      [{ shift: -100 }, 0],
      [{ offset: 100 }, 4],
      [{ offset: 0 }, 0],
      [{ shift: 0 }, 0],
    ];
    await adminOf(1).resetGroupOffsets('reset', { to: { offset: 3 }, topics });
    let before = 3;
    for (const [index, [to, after]] of steps.entries()) {
      const nodeId = 1 + (index % 3);
      const changes = [0, 1].map((partition) => ({ topic: 't', partition, before, after }));
      expect(await rest(nodeId, 'POST', '/reset/reset', { to, dryRun: true })).toEqual([200, { changes }]);
      expect(await adminOf(nodeId).resetGroupOffsets('reset', { to })).toEqual(changes);
      before = after;
    }
    expect(await adminOf(2).resetGroupOffsets('reset', { to: 'latest', topics: [{ topic: 't' }] })).toHaveLength(6);
    expect(await offsetsOf('reset')).toEqual([4, 4, 0, 0, 0, 0]);
    expect(await rest(2, 'DELETE', '/reset')).toEqual([200, { groupId: 'reset' }]);
    for (const method of ['GET', 'DELETE']) expect((await rest(3, method, '/reset'))[0]).toBe(404);
    expect((await adminOf(1).fetchOffsets('reset')).size).toBe(0);
  });

  test('an invalid reset gets a clear error and changes nothing', async () => {
    await adminOf(1).resetGroupOffsets('kept', { to: { offset: 2 }, topics });
    const codeOf = (groupId: string, reset: object) =>
      adminOf(2)
        .resetGroupOffsets(groupId, reset as GroupReset)
        .catch(({ code }) => code);
    expect([
      await codeOf('kept', { to: 'latest', topics: [...topics, { topic: 'missing' }] }),
      await codeOf('kept', { to: 'latest', topics: [{ topic: 't', partitions: [0, 6] }] }),
      await codeOf('kept', { to: { shift: 1 }, topics: [{ topic: 't' }] }),
      await codeOf('missing', { to: 'latest' }),
    ]).toEqual(['unknown-topic', 'unknown-partition', 'invalid-request', 'group-id-not-found']);
    const malformed = [
      {},
      { to: 'end' },
      { to: { offset: -1 } },
      { to: { offset: 1, shift: 1 } },
      { to: 'latest', topics: [] },
      { to: 'latest', topics: [{ topic: 't', partitions: [] }] },
      { to: 'latest', topics: [{ topic: 't', partition: 0 }] },
      { to: 'latest', execute: false },
    ];
    for (const reset of malformed)
      expect([await codeOf('kept', reset), (await rest(3, 'POST', '/kept/reset', reset))[0]]).toEqual(['invalid-argument', 400]);
    expect(await offsetsOf('kept')).toEqual([2, 2]);
  });
});

describe('hostile input', () => {
  const [uint32Max, uint64Max] = [2 ** 32 - 1, Number.MAX_SAFE_INTEGER];
  /** Three bytes per character: longer than a stored string can be, but shorter than a request. */
  const long = '€'.repeat(20_000);
  const groupId = 'hostile';
  const joining = (fields: Draft<JoinGroupRequest>) => ({ joinGroup: { groupId, memberId: 'm', topics: ['t'], ...fields } });
  const committing = (offset: object, fields = {}) => ({
    commitOffsets: { groupId, offsets: [{ ...at('t-0', 1), ...offset }], ...fields },
  });
  const resetting = (fields: object) =>
    adminMessage('resetGroupOffsets', { group: groupId, topics: [{ topic: 't' }], to: 'latest', ...fields });
  const manyTopics = Array.from({ length: 20_000 }, (_, index) => ({ topic: `t${index}` }));
  const rejected: Readonly<Record<string, readonly Draft<ClientMessage>[]>> = {
    'invalid-request': [
      ...['groupId', 'memberId', 'instanceId'].flatMap((name) => [joining({ [name]: long }), joining({ [name]: ' ' })]),
      joining({ memberId: '' }),
      joining({ topics: [long] }),
      { leaveGroup: { groupId } },
      { leaveGroup: { groupId: long, memberId: 'm' } },
      committing({}, { groupId: '' }),
      committing({}, { groupId: long }),
      committing({ topic: long, position: undefined }),
      committing({ position: { offset: 1, leaderEpoch: uint32Max } }),
      { fetchOffsets: { groupId: long } },
      adminMessage('describeGroup'),
      adminMessage('describeGroup', { group: '\ud800' }),
      adminMessage('describeGroup', []),
      adminMessage('describeGroup', { group: long }),
      adminMessage('deleteGroup', { group: long }),
      resetting({ group: '' }),
      resetting({ group: long }),
      resetting({ to: undefined }),
      resetting({ to: {} }),
      resetting({ to: { shift: -uint64Max } }),
    ],
    'invalid-regular-expression': [joining({ pattern: long }), joining({ pattern: '((a{999}){999}){999}' })],
    'unsupported-assignor': [joining({ assignor: long }), joining({ assignor: '😀'.repeat(9_999) })],
    'unknown-member-id': [
      { groupHeartbeat: { memberId: long, acknowledgedSequence: uint32Max } },
      committing({}, { memberId: long, memberEpoch: uint32Max }),
    ],
    'unknown-topic': [committing({ topic: long }), resetting({ topics: [{ topic: long }] }), resetting({ topics: manyTopics })],
    'unknown-partition': [committing({ partition: uint32Max }), resetting({ topics: [{ topic: 't', partitions: [uint32Max] }] })],
    'stale-topic-id': [committing({ position: { offset: 1, topicId: new Uint8Array(3) } })],
    'offset-out-of-range': [committing({ position: { offset: uint64Max } })],
    'limit-exceeded': [adminMessage('describeGroup', { group: '\0'.repeat(200_000) })],
  };

  test.each([1, 2, 3])('invalid requests through node %i get short, specific errors and create no group', async (nodeId) => {
    const client = await openClient(cluster.addressesOf(nodeId).gateway);
    for (const [error, requests] of Object.entries(rejected)) {
      for (const request of requests) {
        const response = await client.request(request);
        const isShort = response.body === 'error' && response.error.text.length < 5000;
        expect([outcomeOf(response), isShort], JSON.stringify(request).slice(0, 200)).toEqual([error, true]);
      }
    }
    client.close();
    expect((await rest(nodeId, 'GET', `/${groupId}`))[0]).toBe(404);
  });

  test.each([1, 2, 3])('the largest valid values, duplicates and empty lists through node %i are stored', async (nodeId) => {
    const groupId = `\ufeff${nodeId}${'€'.repeat(7_998)}`;
    const member = await join(nodeId, groupId, {
      topics: Array(20_000).fill('t'),
      instanceId: '€'.repeat(8_000),
      clientId: `x${'😀'.repeat(9_999)}`,
      rebalanceTimeoutMs: uint32Max,
    });
    await member.untilAssigned(6);
    const { client, memberId } = member;
    const commit = (offsets: readonly object[], memberEpoch = member.assignment?.memberEpoch) =>
      client.request({ commitOffsets: { groupId, memberId, memberEpoch, offsets } }).then(outcomeOf);
    const position = { offset: uint64Max - 1, leaderEpoch: 2 ** 31 - 1 };
    expect([
      await commit([]),
      await commit([at('t-0', 1), { ...at('t-0', 2), position }]),
      await commit([at('t-0', 3)], uint32Max),
      outcomeOf(await client.request({ groupHeartbeat: { memberId, acknowledgedSequence: uint32Max } })),
    ]).toEqual(['commitOffsets', 'commitOffsets', 'stale-member-epoch', 'invalid-request']);
    const topics = [{ topic: 't', partitions: [0, 0, uint32Max] }, { topic: long }, { topic: 't', partitions: [0] }];
    expect(await client.request({ fetchOffsets: { groupId, topics } })).toMatchObject({
      fetchOffsets: { offsets: [{ position }] },
    });
    expect((await adminOf(1).describeGroup(groupId)).partitions[0]).toMatchObject({ offset: position.offset, lag: 0 });
    await client.request({ leaveGroup: { groupId, memberId } });
    const targets = [{ shift: uint64Max }, { shift: -uint64Max }, { offset: uint64Max }, { timestamp: uint64Max }];
    const resets = targets.map((to) => adminOf(nodeId).resetGroupOffsets(groupId, { to, dryRun: true }));
    expect((await Promise.all(resets)).map(([change]) => change?.after)).toEqual([4, 0, 4, 4]);
  });

  test('a lone surrogate is rejected over WebSocket and REST, and the SDK never sends one', async () => {
    const client = await openClient(cluster.addressesOf(1).gateway);
    const message = Buffer.from(encodeClientMessage({ requestId: 9, ...joining({ groupId: '€' }) }));
    message.set([0xed, 0xa0, 0x80], message.indexOf('€'));
    client.socket.send(message);
    await client.until(() => client.closed !== undefined);
    expect(client.messages.at(-1)).toMatchObject({ error: { text: 'not a valid protocol message' } });
    expect((await fetch(`http://${cluster.addressesOf(1).gateway}/api/v1/groups/%ED%A0%80`)).status).toBe(404);
    expect((await rest(1, 'POST', `/${groupId}/reset`, { to: 'latest', topics: [{ topic: '\ud800' }] }))[0]).toBe(404);
    await expect(adminOf(1).describeGroup('\ud800')).rejects.toMatchObject({ code: 'group-id-not-found' });
  });

  test('REST rejects numbers that are out of range', async () => {
    const reset = async (to: object, partition: number) =>
      (await rest(2, 'POST', `/${groupId}/reset`, { to, topics: [{ topic: 't', partitions: [partition] }] }))[0];
    const targets = [{ offset: 2 ** 53 }, { timestamp: 1e300 }, { shift: 0.5 }, { offset: null }, { offset: '1' }];
    expect(await Promise.all(targets.map((to) => reset(to, 0)))).toEqual([400, 400, 400, 400, 400]);
    expect(await Promise.all([-1, 0.5, uint64Max].map((partition) => reset({ offset: 0 }, partition)))).toEqual([400, 400, 404]);
  });
});

test("members keep their partitions when the coordinator's node is killed, and take over from a member of that node", async () => {
  const joined = await joinEach('failover', [1, 2, 3]);
  const { coordinatorId } = await adminOf(1).describeGroup('failover');
  const lost = joined[coordinatorId - 1] as WebSocketMember;
  const others = joined.filter((member) => member !== lost);
  const before = ownedBy(...others);
  await cluster.node(coordinatorId).kill('SIGKILL');
  for (const member of others) {
    expect(await member.heartbeat()).toBe('groupHeartbeat');
    expect(await member.commit(member.assigned[0] ?? '', 1)).toBe('commitOffsets');
  }
  expect(ownedBy(...others)).toEqual(before);
  await others[0]?.client.request({ leaveGroup: { groupId: 'failover', memberId: lost.memberId } });
  await Promise.all(others.map((member) => member.untilAssigned(3)));
  expect([ownedBy(...others), others.map(({ ended }) => ended)]).toEqual([all, [undefined, undefined]]);
});
