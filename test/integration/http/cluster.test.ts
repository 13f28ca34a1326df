import { type Client, connect } from '@millrace/client';
import { fullName } from '@millrace/common/metrics/definitions';
import { failed, ok } from '@millrace/common/result';
import { offset } from '@millrace/protocol/offset';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { clusterMetrics } from '../../../ts/broker/health/cluster-metrics.js';
import type { ClusterNode } from '../../../ts/model/cluster.js';
import { metadataVersions } from '../../../ts/model/cluster.js';
import type { ClusterView, PartitionRoute } from '../../../ts/model/ports.js';
import { TestGateway } from '../../support/gateway/test-gateway.js';

// How REST, the SDK and the metrics describe a degraded cluster. The gateway is that of node 1, and node 3 is down.

let server: TestGateway;
let client: Client;
let view: ClusterView;

const placements: readonly Partial<PartitionRoute>[] = [
  { leader: 1, replicas: [1, 2], isr: [1, 2] },
  { leader: 1, replicas: [2, 1, 3], isr: [1, 2] },
  { leader: 1, replicas: [1, 3], isr: [1], elr: [3] },
  { leader: 0, replicas: [3], isr: [], elr: [3], handle: -1 },
  { leader: 2, replicas: [2], isr: [2], handle: -1 },
];

beforeEach(async () => {
  server = await new TestGateway().start();
  const { cluster } = server;
  const topic = cluster.add('t', placements.length);
  const partitions = topic.partitions.map((route) => ({ ...route, ...placements[route.partition] }));
  cluster.topics.set('t', { ...topic, minInSyncReplicas: 2, partitions });
  const first = cluster.view.nodes[0] as ClusterNode;
  const others: ClusterNode[] = [
    { ...first, nodeId: 2, rack: 'b', peer: 'b:9192' },
    { ...first, nodeId: 3, state: 'fenced' },
  ];
  view = { ...cluster.view, nodes: [first, ...others], controllerId: 2 };
  vi.spyOn(cluster, 'view', 'get').mockImplementation(() => view);
  const members = [
    { nodeId: 1, isVoter: true, logEnd: 40, silentMs: 12.5 },
    { nodeId: 2, isVoter: true, logEnd: 41, silentMs: 0 },
    { nodeId: 3, isVoter: false, logEnd: 33, silentMs: 9000 },
  ];
  const voters = { current: [1, 2], target: [1, 2], count: 3, chosen: [] };
  cluster.describeQuorum = async () => ok({ controllerId: 2, quorumEpoch: 4, commitIndex: 40, members, voters, elections: [] });
  client = await connect(server.url);
});

afterEach(async () => {
  await client.close();
  server.stop();
});

const get = async (path: string) => (await fetch(`${server.url}/api/v1${path}`)).json();
const elect = (body: unknown) =>
  fetch(`${server.url}/api/v1/cluster/elections`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  });

test('REST and the SDK give the same nodes, quorum and unhealthy partitions, worst first', async () => {
  const { topics, ...status } = await client.admin.describeCluster();
  expect(status).toEqual(await get('/cluster'));
  expect(status).toMatchObject({
    controllerId: 2,
    nodes: [
      { nodeId: 1, state: 'active', leaders: 3, replicas: 3, rack: undefined },
      { nodeId: 2, state: 'active', leaders: 1, replicas: 3, rack: 'b', peer: 'b:9192' },
      { nodeId: 3, state: 'fenced', leaders: 0, replicas: 3 },
    ],
    quorum: {
      epoch: 4,
      members: [
        { lag: 0, silentMs: 13 },
        { lag: 0, silentMs: 0 },
        { isVoter: false, lag: 7 },
      ],
    },
    counts: { topics: 1, partitions: 5, underReplicated: 2, underMinIsr: 1, offline: 1, notOnPreferredLeader: 1 },
    unhealthy: [
      { topic: 't', partition: 3, health: 'offline', leaderId: 0, eligibleLeaderReplicas: [3] },
      { partition: 2, health: 'under-min-isr' },
      { partition: 1, health: 'under-replicated' },
    ],
  });
  expect(topics).toMatchObject([{ name: 't', replicationFactor: 2, minInSyncReplicas: 2, health: 'offline' }]);
});

test('the status comes without the quorum if the controller is unknown or does not respond', async () => {
  server.cluster.describeQuorum = () => new Promise(() => undefined);
  expect(await client.admin.describeCluster()).toMatchObject({ controllerId: 2, quorum: undefined, counts: { offline: 1 } });
  expect(await get('/node')).toMatchObject({ isIsolated: false });
  view = { ...view, controllerId: 0 };
  expect(await client.admin.describeCluster()).toMatchObject({ controllerId: 0, quorum: undefined, nodes: [{}, {}, {}] });
  expect(await get('/node')).toMatchObject({ isIsolated: true });
});

test('a topic is described with follower lag, although some of its leaders are missing', async () => {
  const describe = server.shard.describe.bind(server.shard);
  const replication = { logEnd: offset(10), followers: [{ nodeId: 2, end: offset(6) }] };
  server.shard.describe = (handle, done) =>
    describe(handle, (result) => done(result.ok ? ok({ ...result.value, replication }) : result));
  const overRest = get('/topics/t');
  const { usage, partitions } = await client.admin.describeTopic('t');
  expect(partitions.map(({ leaderId }) => leaderId)).toEqual([1, 1, 1, 0, 2]);
  expect(usage).toMatchObject([0, 1, 2].map((partition) => ({ partition, followers: [{ nodeId: 2, lag: 4 }] })));
  const rest = (await overRest) as { readonly partitions: readonly object[] };
  expect(rest.partitions[1]).toMatchObject({ inSyncReplicas: [1, 2], highWatermark: 0, followers: [{ nodeId: 2, lag: 4 }] });
  expect(rest.partitions[3]).toEqual(partitions[3]);
});

test('elections pass on the type and partitions, and return a result for each', async () => {
  const failure = { error: 'preferred-leader-not-available' } as const;
  const electLeaders = vi.fn().mockResolvedValue(
    ok([
      { topic: 't', partition: 1 },
      { topic: 't', partition: 2, failure },
    ]),
  );
  server.cluster.electLeaders = electLeaders;
  expect(await client.admin.electLeaders()).toMatchObject([
    { partition: 1, error: undefined },
    { partition: 2, error: { name: 'UnavailableError', code: failure.error } },
  ]);
  const partitions = [{ topic: 't', partition: 0 }];
  await client.admin.electLeaders({ type: 'unclean', partitions });
  expect(await client.admin.electLeaders({ type: 'unclean', partitions: [] })).toEqual([]);
  expect(await (await elect({ type: 'unclean', partitions })).json()).toMatchObject({
    results: [{ partition: 1 }, { error: { name: failure.error } }],
  });
  for (const body of [{ type: 'dirty' }, { partitions: [{ topic: 't' }] }, { unclean: true }])
    expect((await elect(body)).status).toBe(400);
  const unclean = { kind: 'unclean', partitions };
  expect(electLeaders.mock.calls).toEqual([[{ kind: 'preferred' }], [unclean], [unclean]]);
  electLeaders.mockResolvedValue(failed({ error: 'no-controller' }));
  expect((await elect({})).status).toBe(503);
});

test("a partition's replication state is in the metrics of its leader only, and cluster-wide counts are on every node", () => {
  const metricsOf = (nodeId: number) =>
    Object.fromEntries(
      clusterMetrics({ ...view, nodeId }).map(({ metric, samples }) => [
        fullName(metric),
        [...samples].map(({ value }) => value).join(),
      ]),
    );
  const everywhere = {
    millrace_cluster_nodes: '2,0,1',
    millrace_cluster_offline_partitions: '1',
    millrace_controller_known: '1',
  };
  expect(metricsOf(1)).toMatchObject({
    ...everywhere,
    millrace_active_controller: '0',
    millrace_leader_partitions: '3',
    millrace_under_replicated_partitions: '2',
    millrace_under_min_isr_partitions: '1',
  });
  expect(metricsOf(2)).toMatchObject({
    ...everywhere,
    millrace_active_controller: '1',
    millrace_leader_partitions: '1',
    millrace_under_replicated_partitions: '0',
    millrace_under_min_isr_partitions: '0',
  });
  expect(metricsOf(3)).toMatchObject({ millrace_replicas: '3', millrace_in_sync_replicas: '0' });
});

test('the versions show which node holds the metadata version back', async () => {
  const nodes = view.nodes.map((node) => (node.nodeId === 3 ? { ...node, metadataVersions: { min: 1, max: 2 } } : node));
  view = { ...view, nodes, metadataVersion: 2 };
  expect(await get('/cluster/versions')).toMatchObject({
    metadataVersion: 2,
    releaseMetadataVersion: metadataVersions.max,
    nodes: [3, 3, 2].map((metadataVersionMax) => ({ metadataVersionMax })),
  });
});
