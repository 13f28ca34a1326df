import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { type Client, connect, type GroupReset } from '../../../ts/sdk/node/index.js';
import type { JoinGroupRequest } from '../../../ts/wire/proto/generated/messages.js';
import type { Draft } from '../../../ts/wire/proto/messages.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { at, outcomeOf, WebSocketMember } from '../../support/groups/websocket-member.js';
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
    ...['--idle-seconds-max', '900'],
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
  const member = await WebSocketMember.join(cluster.addressesOf(nodeId).gateway, { topics: ['t'], ...request, groupId });
  members.push(member);
  return member;
}

/** Joins one member through each of the nodes, and waits until they share the topic evenly. */
async function joinEach(groupId: string, nodeIds: readonly number[]): Promise<readonly WebSocketMember[]> {
  const joined = await Promise.all(nodeIds.map((nodeId) => join(nodeId, groupId)));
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
