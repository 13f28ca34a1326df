// The time from sending a record to its arrival at a subscriber, through each system's JavaScript client over WebSocket, on three
// nodes with three replicas. The peer is JetStream with the same sync setting.
//
// The producer and the subscriber each have a connection to the same node: the leader, or a follower, as a browser or a service
// behind a load balancer would. Cases with the same durability and security share their clusters, and each has its own topic.
// In each run of a `paused` case, a follower that is not the controller is stopped for 1 s. That case has clusters of
// its own, because it sets `replica.stall.time.max.ms`.
// ```
// node dist/bench/scenarios/send-to-arrival.js --directory DIR --case "1000 fsync follower,200 fsync leader" --cache DIR
// [--quick]
// ```
import { join } from 'node:path';
import * as sdk from '@millrace/client';
import { jetstreamManager } from '@nats-io/jetstream';
import { type Cluster, ofNode } from '../harness/cluster.js';
import { type Durability, startMillraceCluster } from '../harness/node.js';
import { parseScenarioContext, sleep } from '../harness/scenario.js';
import { connectToNatsWebSocket, type Login, natsVersion, startNatsCluster } from '../peers/nats.js';
import { isAvailable, type Peer } from '../peers/outcome.js';
import { SecuredCluster } from '../soak/cluster.js';
import { waitFor } from './cluster/clusters.js';
import { compare, type System } from './services/comparison.js';

function parseCase(name: string) {
  const [rate, durability, entry, option] = name.split(' ') as [string, Durability, 'leader' | 'follower', string?];
  const isSecured = option === 'secured';
  const [isCompacted, isFiltered] = [isSecured || option === 'compacted', isSecured || option === 'filter'];
  const isPaused = option === 'paused';
  const warmUpCase = isPaused ? name : `1000 ${durability} follower${isSecured ? ' secured' : ''}`;
  const topic = `latency-${name.replaceAll(' ', '-')}`;
  return {
    rate: Number(rate),
    durability,
    entry,
    isSecured,
    isCompacted,
    isFiltered,
    isPaused,
    warmUpCase,
    topic,
  };
}

type Case = ReturnType<typeof parseCase>;

interface Admin {
  /** Creates the topic unless it exists. Returns its leader's node ID, or 0 while its replicas are not ready. */
  ensureTopic(settings: Case): Promise<number>;
  /** The node that must not be paused, besides the leader: Millrace's controller, or the server of JetStream's consumer. */
  sparedNodeOf(topic: string): Promise<number>;
  deleteTopic(topic: string): Promise<unknown>;
  close(): Promise<unknown>;
}

const addressOf = ({ nodes }: Cluster, nodeId: number) => `127.0.0.1:${ofNode(nodes, nodeId).gatewayPort}`;

async function pauseFollower(cluster: Cluster, leader: number, spared: number): Promise<void> {
  const { pid } = cluster.server([1, 2, 3].find((nodeId) => nodeId !== leader && nodeId !== spared) ?? 0);
  await sleep(200);
  process.kill(pid, 'SIGSTOP');
  await sleep(1000);
  process.kill(pid, 'SIGCONT');
}

function systemOf(name: 'ours' | 'jetstream', cluster: Cluster, login: Login | undefined, admin: Admin): System {
  const prepare: System['prepare'] = async (caseName, producer, subscriber) => {
    const settings = parseCase(caseName);
    const { topic, rate, entry, isCompacted, isFiltered, isPaused } = settings;
    let leader = 0;
    const untilInSync = () =>
      waitFor(async () => {
        leader = await admin.ensureTopic(settings);
        return leader > 0 ? undefined : `the replicas of ${topic} are not ready`;
      });
    await untilInSync();
    const address = addressOf(cluster, entry === 'leader' ? leader : (leader % 3) + 1);
    const endpoint = { system: name, address, topic, login, directConnections: false };
    for (const client of [producer, subscriber]) await client.call('connect', endpoint);
    await subscriber.call('subscribe', isFiltered);
    const run = async (seconds: number) => {
      // The follower of the previous run must be back in the ISR, or pausing it would delay nothing.
      if (isPaused) await untilInSync();
      const resumed = isPaused ? pauseFollower(cluster, leader, await admin.sparedNodeOf(topic)) : undefined;
      const totalCount = await producer.call('produce', seconds, rate, isCompacted || isFiltered);
      await resumed;
      return { latenciesMs: await subscriber.call('takeLatencies', totalCount), sentCount: seconds * rate };
    };
    return { run, cleanUp: () => admin.deleteTopic(topic) };
  };
  return { name, pid: cluster.pid, prepare, end: () => admin.close().then(() => cluster.kill()) };
}

/** The clients are not super users, so their requests are checked against ACLs. */
async function createUser({ admin }: sdk.Client, { ca, password }: SecuredCluster): Promise<Login> {
  await admin.createUser('service', password);
  const acl = { principal: 'User:service', resourceType: 'topic', resourceName: 'latency-', patternType: 'prefixed' } as const;
  await admin.createAcls((['read', 'write'] as const).map((operation) => ({ ...acl, operation })));
  return { ssl: { ca }, auth: { username: 'service', password } };
}

async function startOurs(directory: string, { isSecured, isPaused }: Case): Promise<System> {
  const secured = isSecured ? await SecuredCluster.start(directory, { v8: [], broker: ['--log-level=warn'] }) : undefined;
  const options = isPaused ? ['--replica-stall-time-max-ms', '100'] : [];
  return arrivalOn(secured?.processes ?? (await startMillraceCluster(directory, ...options)), secured);
}

export async function arrivalOn(cluster: Cluster, secured?: SecuredCluster): Promise<System> {
  const client = await (secured?.connect('admin') ?? sdk.connect(addressOf(cluster, 1)));
  return systemOf('ours', cluster, secured && (await createUser(client, secured)), {
    async ensureTopic({ topic, durability, isCompacted }) {
      const configs = { durability, 'cleanup.policy': isCompacted ? 'compact' : 'delete' };
      await client.admin.ensureTopic(topic, { partitions: 1, replicationFactor: 3, configs });
      const [partition] = (await client.admin.describeTopic(topic)).partitions;
      return partition?.inSyncReplicas.length === 3 ? partition.leaderId : 0;
    },
    sparedNodeOf: async () => (await client.admin.describeCluster()).controllerId,
    deleteTopic: (topic) => client.admin.deleteTopic(topic),
    close: () => client.close(),
  });
}

async function startPeer(cache: string, directory: string, { durability, isSecured }: Case): Promise<Peer<System>> {
  const nats = await startNatsCluster(cache, directory, { isSynced: durability === 'fsync', isSecured });
  if (!isAvailable(nats)) return nats;
  const { cluster, login } = nats.value;
  const client = await connectToNatsWebSocket(addressOf(cluster, 1), login);
  const { streams, consumers } = await jetstreamManager(client, { checkAPI: false });
  const value = systemOf('jetstream', cluster, login, {
    async ensureTopic({ topic, isCompacted }) {
      const config = { subjects: [topic, `${topic}.>`], num_replicas: 3, max_msgs_per_subject: isCompacted ? 1 : -1 };
      return Number((await streams.add({ name: topic, ...config })).cluster?.leader ?? 0);
    },
    sparedNodeOf: async (topic) => Number((await consumers.list(topic).next())[0]?.cluster?.leader),
    deleteTopic: (topic) => streams.delete(topic),
    close: () => client.close(),
  });
  return { value };
}

if (import.meta.main) {
  const context = parseScenarioContext();
  const selected = context.case.split(',');
  for (const warmUpCase of new Set(selected.map((name) => parseCase(name).warmUpCase))) {
    const settings = parseCase(warmUpCase);
    const guarantee = settings.durability === 'fsync' ? 'stable media' : 'page cache';
    await compare(context, {
      scenario: 'send-to-arrival',
      warmUpCase,
      cases: selected.filter((name) => parseCase(name).warmUpCase === warmUpCase),
      labels: { ack: `${guarantee}, 3 of 3 replicas`, peer: `JetStream ${natsVersion}: ${guarantee}, 2 of 3 replicas` },
      ours: await startOurs(join(context.directory, settings.topic, 'ours'), settings),
      peer: await startPeer(context.cache, join(context.directory, settings.topic, 'nats'), settings),
    });
  }
}
