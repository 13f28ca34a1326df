import { once } from 'node:events';
import { cpSync, renameSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { parseAddress } from '@millrace/common/quantities';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { dialPeer } from '../../../ts/rpc/peer/dial.js';
import { commandsAt } from '../../support/cli/command.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { millrace } from '../../support/log-command.js';
import { killAll, startFailingNode, startNode } from '../../support/node-process.mjs';

// Founding, joining and rejoining, with real processes. The tests share one cluster, and each leaves it healthy.

removeDirectoriesAfterwards();
afterAll(killAll);

interface ClusterStatus {
  readonly clusterId: string;
  readonly controllerId: number;
  readonly nodes: readonly { readonly nodeId: number; readonly state: string; readonly rack?: string }[];
  readonly quorum?: {
    readonly epoch: number;
    readonly members: readonly { readonly nodeId: number; readonly isVoter: boolean }[];
  };
}

let cluster: ProcessCluster;
let directory: string;

const patience = { timeout: 30_000, interval: 100 };
const api = (nodeId: number, path: string, init?: RequestInit) => fetch(`${cluster.node(nodeId).url}/api/v1/${path}`, init);
const statusOf = async (nodeId: number) => (await (await api(nodeId, 'cluster')).json()) as ClusterStatus;
const createTopic = (nodeId: number, body: object) =>
  api(nodeId, 'topics', { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) });

async function expectHealthy(): Promise<void> {
  const summary = async () => {
    const { nodes, quorum } = await statusOf(1);
    return {
      states: nodes.map(({ state }) => state),
      voters: quorum?.members.filter(({ isVoter }) => isVoter).map(({ nodeId }) => nodeId),
    };
  };
  await expect.poll(summary, patience).toEqual({ states: cluster.nodeIds.map(() => 'active'), voters: [1, 2, 3] });
}

/** The options of node `nodeId`, but with ports that no node of the cluster uses. */
function onOtherPorts(nodeId: number): readonly string[] {
  const options = cluster.optionsOf(nodeId);
  const isAddress = (index: number) => ['--kafka', '--gateway', '--peer'].includes(options[index - 1] ?? '');
  return options.map((option, index) => (isAddress(index) ? option.replace(/\d+$/, '0') : option));
}

beforeAll(async () => {
  directory = await newDirectory();
  cluster = await ProcessCluster.start(directory, {
    size: 4,
    votersCount: 3,
    options: ['--shards', '1'],
    optionsOf: (nodeId) => ['--rack', `rack-${nodeId % 2}`],
  });
});

test('three founders become voters, and a node that joins becomes a learner of the same cluster', async () => {
  await expectHealthy();
  const statuses = await Promise.all(cluster.nodeIds.map(statusOf));
  expect(new Set(statuses.map(({ clusterId, controllerId }) => `${clusterId} ${controllerId}`)).size).toBe(1);
  expect(statuses[3]?.nodes.map(({ rack }) => rack)).toEqual(['rack-1', 'rack-0', 'rack-1', 'rack-0']);
  expect(statuses[3]?.quorum?.members.at(-1)).toMatchObject({ nodeId: 4, isVoter: false });
});

test('a topic created through any node is known to every node when the request returns', async () => {
  expect((await createTopic(4, { name: 'everywhere', partitions: 2 })).status).toBe(201);
  for (const nodeId of cluster.nodeIds) expect(await (await api(nodeId, 'topics')).text()).toContain('everywhere');
  const tooMany = await createTopic(2, { name: 'too-many', replicationFactor: 5 });
  expect(await tooMany.text()).toMatch(/replication factor of 5 cannot be reached because only 4/);
});

test('garbage, a foreign cluster and a duplicate node ID get clear errors and disturb no node', async () => {
  const before = await statusOf(1);
  const { peer } = cluster.addressesOf(1);
  const socket = connect(parseAddress(peer) ?? { port: 0 }).on('error', () => undefined);
  socket.resume().write('GET / HTTP/1.1\r\n\r\n');
  await once(socket, 'close');
  const outsider = { clusterId: 'other', nodeId: 9, brokerEpoch: 1 };
  const dialed = await dialPeer(peer, { from: outsider, to: 1, plane: { kind: 'replication', shard: 0, fromShard: 0 } });
  expect(dialed).toMatchObject({ ok: false, error: { code: 'not-serving' } });

  const foreignData = join(directory, 'foreign');
  await (await startNode(foreignData, ['--node-id', '3', '--shards', '1'])).kill('SIGTERM');
  const [foreign, duplicate] = await Promise.all([
    startFailingNode(foreignData, onOtherPorts(3)),
    startFailingNode(join(directory, 'duplicate'), onOtherPorts(2)),
  ]);
  expect(foreign).toEqual({
    code: 2,
    log: expect.stringMatching(/node 3 belongs to cluster \S+, but node \d belongs to cluster/),
  });
  expect(duplicate).toEqual({ code: 2, log: expect.stringContaining('another running node already has the ID 2') });
  expect(cluster.node(1).log.join('\n')).toContain("does not speak Millrace's peer protocol");
  const after = await statusOf(1);
  expect([after.nodes, after.quorum?.epoch]).toEqual([before.nodes, before.quorum?.epoch]);
});

test('when the controller is killed and its disk wiped, another takes over and the node rejoins as a voter', async () => {
  const { controllerId, clusterId } = await statusOf(4);
  await cluster.node(controllerId).kill('SIGKILL');
  expect((await createTopic(4, { name: 'during-failover' })).status).toBe(201);
  expect((await statusOf(4)).nodes.find(({ nodeId }) => nodeId === controllerId)?.state).toBe('fenced');
  const logOfLearner = () => cluster.node(4).log.join('\n');
  await expect.poll(logOfLearner, patience).toMatch(/"partitions":\["everywhere-.*(a new leader|left the ISR)/);
  cluster.wipe(controllerId);
  await cluster.start(controllerId);
  expect((await statusOf(controllerId)).clusterId).toBe(clusterId);
  expect(await (await api(controllerId, 'topics')).text()).toContain('during-failover');
  await expectHealthy();
});

test('a clean stop hands over the controller, and a node restored from an older copy rejoins as a new member', async () => {
  const { controllerId } = await statusOf(4);
  const [data, copy] = [cluster.dataOf(controllerId), join(directory, 'copy')];
  expect(await cluster.node(controllerId).kill('SIGTERM')).toBe(0);
  expect(
    cluster
      .node(controllerId)
      .log.filter((line) => line.includes('controller elected'))
      .at(-1),
  ).not.toContain(`"controllerId":${controllerId}`);
  const alone = await startFailingNode(data, ['--node-id', String(controllerId), '--shards', '1']);
  expect(alone).toEqual({ code: 2, log: expect.stringContaining('start this node with --peer') });
  cpSync(data, copy, { recursive: true });
  await (await cluster.start(controllerId)).kill('SIGKILL');
  cluster.wipe(controllerId);
  renameSync(copy, data);
  await cluster.start(controllerId);
  await expectHealthy();
});

test('a directory that was not mounted for one start rejoins, with the records that only it has', async () => {
  const onThird = commandsAt(cluster.addressesOf(3).gateway);
  await onThird.out('topic create only-copy --replication-factor 1'.split(' '));
  await onThird.out('reassignment start --topic only-copy --partition 0 --replicas 3'.split(' '));
  await onThird.out(['produce', 'only-copy'], 'kept\n');
  const unmounted = join(directory, 'unmounted');
  await cluster.node(3).kill('SIGTERM');
  renameSync(cluster.dataOf(3), unmounted);
  await (await cluster.start(3)).kill('SIGTERM');
  rmSync(cluster.dataOf(3), { recursive: true });
  renameSync(unmounted, cluster.dataOf(3));
  await cluster.start(3);
  await expectHealthy();
  // The cluster has recorded that the replica was emptied, so only an operator may elect it.
  await onThird.out('cluster elect-leaders --unclean --topic only-copy'.split(' '));
  expect(await onThird.out('consume only-copy --from beginning --idle-exit 2'.split(' '))).toBe('kept\n');
});

test('a replaced host exits with code 2 while its successor is stopped, and the successor starts again', async () => {
  const old = join(directory, 'replaced');
  await cluster.node(3).kill('SIGKILL');
  renameSync(cluster.dataOf(3), old);
  const onNewHost = ['--node-id', '3', '--shards', '1', '--peer', '127.0.0.1:0', '--join', cluster.addressesOf(1).peer];
  await (await startNode(cluster.dataOf(3), onNewHost)).kill('SIGTERM');
  expect(await startFailingNode(old, cluster.optionsOf(3))).toEqual({
    code: 2,
    log: expect.stringContaining('this data directory is from the host that it replaced'),
  });
  await cluster.start(3);
  await expectHealthy();
});

test('a node without a quorum says so, and commands fail with a clear error until it is back', async () => {
  // The controller survives, so the learner's link to it stays open.
  const { controllerId } = await statusOf(1);
  const others = [1, 2, 3].filter((nodeId) => nodeId !== controllerId);
  await Promise.all(others.map((nodeId) => cluster.node(nodeId).kill('SIGKILL')));
  const readiness = async (nodeId: number) => (await fetch(`http://${cluster.addressesOf(nodeId).gateway}/readyz`)).text();
  for (const nodeId of [controllerId, 4])
    await expect.poll(() => readiness(nodeId), patience).toContain("cannot reach a majority of the cluster's voters");
  const { gateway } = cluster.addressesOf(4);
  const listTopics = () => millrace(['topic', 'list', '--bootstrap', gateway]);
  expect(listTopics()).toMatchObject({ status: 0, stderr: expect.stringContaining('may be out of date') });

  const rejected = createTopic(controllerId, { name: 'without-quorum' });
  await cluster.node(4).kill('SIGKILL');
  const learnerStarted = cluster.start(4);
  const waiting = 'waiting for the cluster: a majority of the voters (nodes 1, 2, 3) must be running';
  await expect.poll(() => readiness(4), patience).toContain(waiting);
  expect(listTopics()).toMatchObject({ status: 1, stderr: expect.stringContaining(waiting) });
  // The health is unknown until the controller has been missing for long enough to count.
  const clusterStatus = () => millrace(['cluster', 'status', '--bootstrap', gateway]);
  await expect.poll(clusterStatus, patience).toMatchObject({
    status: 9,
    stdout: expect.stringMatching(/^health: unhealthy\n[\s\S]*: 4 nodes\ncontroller: none[\s\S]*waiting for the cluster/),
  });
  expect(await (await fetch(`http://${gateway}/metrics`)).text()).toContain('millrace_controller_known 0');
  expect(await (await rejected).text()).toContain('the cluster has no controller');
  await Promise.all([learnerStarted, ...others.map((nodeId) => cluster.start(nodeId))]);
  await expectHealthy();
  expect((await createTopic(1, { name: 'without-quorum' })).status).toBe(201);
});
