// The longest delay of a short request in each step of a deployment, beside NATS core with a queue group and `drain()`.
//
// The steps share three nodes. Each step gets a new topic, a new caller, and a new server on each node. The node that is killed is
// the coordinator of Millrace's group, which is the worst one to lose. In both systems, the caller connects to another node.
// ```
// node dist/bench/scenarios/deploy.js --directory DIR --case roll,add,remove,freeze,kill --cache DIR [--quick]
// ```
import { join } from 'node:path';
import * as sdk from '@millrace/client';
import { type Cluster, ofNode } from '../harness/cluster.js';
import type { Numbers } from '../harness/measurement.js';
import { startMillraceCluster } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, sleep } from '../harness/scenario.js';
import { partitionsCount, type Service, startDeployCaller, startDeployServer } from '../load/services/deploy-clients.js';
import { natsVersion, startNatsCluster } from '../peers/nats.js';
import { isAvailable, missingPeersOf } from '../peers/outcome.js';
import { settle, waitFor } from './cluster/clusters.js';

type Server = ReturnType<typeof startDeployServer>;

interface Deployment {
  readonly cluster: Cluster;
  /** The first three servers, in the order of their nodes. */
  readonly servers: readonly Server[];
  readonly victimId: number;
  addServer(nodeId: number): Promise<Server>;
}

const context = parseScenarioContext();
const [warmUpSeconds, afterStepSeconds] = context.isQuick ? [2, 2] : [3, 8];
/** Time for the servers' subscriptions to reach the caller's node. Until then, NATS rejects requests. */
const propagationMs = 250;

const stop = (server: Server) => server.call('close').then(server.kill);

/** `kill` must come last, because its node stays down. */
const steps: Readonly<Record<string, (deployment: Deployment) => unknown>> = {
  async roll({ servers, addServer }) {
    for (const [index, server] of servers.entries()) await Promise.all([stop(server), addServer(index + 1)]);
  },
  add: ({ addServer, victimId }) => addServer(victimId),
  remove: ({ servers, victimId }) => stop(ofNode(servers, victimId)),
  freeze: ({ servers, victimId }) => process.kill(ofNode(servers, victimId).pid, 'SIGSTOP'),
  async kill({ cluster, servers, victimId }) {
    // As when a machine fails, neither process can react to the end of the other.
    process.kill(ofNode(servers, victimId).pid, 'SIGSTOP');
    await cluster.server(victimId).end('SIGKILL');
    ofNode(servers, victimId).kill();
  },
};

/** Waits until all three servers have partitions, and returns the group's coordinator. */
async function settleGroup({ admin }: sdk.Client, group: string): Promise<number> {
  await waitFor(async () => {
    const serving = (await admin.describeGroup(group)).members.filter(({ assignment }) => assignment.length > 0);
    return serving.length === 3 ? undefined : `only ${serving.length} servers have partitions`;
  });
  return (await admin.describeGroup(group)).coordinatorId;
}

async function measure(
  system: Service['system'],
  cluster: Cluster,
  topic: string,
  step: (typeof steps)[string],
): Promise<Numbers> {
  const all = cluster.nodes.map((node) => `127.0.0.1:${system === 'ours' ? node.gatewayPort : node.kafkaPort}`);
  const serviceAt = (nodeId: number) => ({ system, topic, addresses: [...all.slice(nodeId - 1), ...all.slice(0, nodeId - 1)] });
  const client = system === 'ours' ? await sdk.connect(all) : undefined;
  if (client) {
    for (const name of [topic, `${topic}.replies`])
      await client.admin.createTopic(name, { partitions: partitionsCount, replicationFactor: 3 });
    await settle(cluster);
  }
  const [caller, started] = [startDeployCaller(), [] as Server[]];
  const reportPort = await caller.call('listen');
  const addServer = async (nodeId: number) => {
    const server = startDeployServer();
    started.push(server);
    await server.call('serve', serviceAt(nodeId), reportPort);
    return server;
  };
  const servers = await Promise.all([1, 2, 3].map(addServer));
  const victimId = client ? await settleGroup(client, topic) : 1;
  await client?.close();
  await sleep(propagationMs);

  await caller.call('start', serviceAt((victimId % 3) + 1));
  // The measurement begins a second before the step, to include the requests that are then in flight.
  await sleep((warmUpSeconds + 1) * 1000);
  await step({ cluster, servers, victimId, addServer });
  await sleep(afterStepSeconds * 1000);
  const numbers = await caller.call('finish', warmUpSeconds);
  for (const child of [caller, ...started]) child.kill();
  return Object.fromEntries(Object.entries(numbers).map(([metric, value]) => [`${system}_${metric}`, value]));
}

const nats = await startNatsCluster(context.cache, join(context.directory, 'nats'));
const ours = await startMillraceCluster(join(context.directory, 'ours'));
for (const [name, step] of Object.entries(steps)) {
  if (!context.case.split(',').includes(name)) continue;
  printMeasurement('deploy', name, {
    ack: 'stable media, 3 of 3 replicas',
    peer: `NATS core ${natsVersion} over its own protocol: memory`,
    runs: 1,
    ...(await measure('ours', ours, name, step)),
    ...(isAvailable(nats) ? await measure('nats', nats.value.cluster, name, step) : missingPeersOf([nats])),
  });
}
await ours.kill();
if (isAvailable(nats)) await nats.value.cluster.kill();
