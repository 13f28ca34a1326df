import { afterEach, expect, test } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { freeze } from '../../support/freeze.js';
import { adminMessage, adminResponseOf } from '../../support/gateway/admin-message.js';
import { openClient, outcomeOf, WebSocketMember } from '../../support/groups/websocket-member.js';
import { killAll } from '../../support/node-process.mjs';

// WebSocket group members while clients and nodes freeze or stop.

removeDirectoriesAfterwards();
afterEach(killAll);

/** Starts three nodes with one member each. The first member is on the coordinator's node. */
async function startGroup(sessionTimeoutMs: number) {
  const timing = ['--group-consumer-heartbeat-interval-ms', '200', '--group-consumer-session-timeout-ms', `${sessionTimeoutMs}`];
  const cluster = await ProcessCluster.start(await newDirectory(), {
    options: ['--offsets-topic-num-partitions', '3', ...timing],
  });
  const client = await openClient(cluster.addressesOf(1).gateway);
  await client.request({ createTopic: { name: 't', partitions: 6 } });
  // Creates the offsets topic before any session is running.
  await client.request({ fetchOffsets: { groupId: 'g' } });
  const all = await Promise.all(
    cluster.gateways.map((gateway) => WebSocketMember.join(gateway, { groupId: 'g', topics: ['t'] })),
  );
  await expect.poll(() => all.map(({ owned }) => owned.length), { timeout: 30_000 }).toEqual([2, 2, 2]);
  const described = await client.request(adminMessage('describeGroup', { group: 'g' }));
  const { coordinatorId = expect.unreachable() } = adminResponseOf(described) as { coordinatorId?: number };
  client.close();
  const local = all[coordinatorId - 1] as WebSocketMember;
  return { cluster, coordinatorId, local, others: all.filter((member) => member !== local) };
}

test('a member can commit after Goodbye, and its partitions move as soon as it disconnects from the stopping node', async () => {
  const { cluster, coordinatorId, local, others } = await startGroup(600_000);
  const exited = cluster.node(coordinatorId).kill('SIGTERM');
  await local.client.until(() => local.client.messages.some(({ body }) => body === 'goodbye'));
  expect(await local.commit(local.assigned[0] ?? '', 1)).toBe('commitOffsets');
  local.client.socket.close();
  await Promise.all(others.map((member) => member.untilAssigned(3)));
  expect(await exited).toBe(0);
});

test("members of the other nodes keep their partitions when the coordinator's node freezes", async () => {
  const { cluster, coordinatorId, others } = await startGroup(10_000);
  const before = others.map(({ owned }) => expect.arrayContaining([...owned]));
  await freeze(cluster.node(coordinatorId).pid);
  await Promise.all(others.map((member) => member.untilAssigned(3)));
  expect([others.map(({ owned }) => owned), others.map(({ ended }) => ended)]).toEqual([before, [undefined, undefined]]);
});

test('a coordinator that is cut off from the other nodes stops renewing leases', async () => {
  const { cluster, coordinatorId, local } = await startGroup(600_000);
  for (const nodeId of cluster.nodeIds) if (nodeId !== coordinatorId) await freeze(cluster.node(nodeId).pid);
  await expect.poll(() => local.client.request({ ping: {} }), { timeout: 30_000 }).toMatchObject({ pong: { isIsolated: true } });
  const heartbeat = local.heartbeat();
  // This request waits several seconds for the coordinator, and then fails.
  const joinGroup = { groupId: 'g', memberId: 'late', topics: ['t'] };
  expect(await Promise.race([heartbeat, local.client.request({ joinGroup }).then(outcomeOf)])).toBe('coordinator-not-available');
  for (const nodeId of cluster.nodeIds) process.kill(cluster.node(nodeId).pid, 'SIGCONT');
  expect(await heartbeat).toBe('groupHeartbeat');
});
