// The round trip of a request and its reply, against NATS core. Cases with the same number of nodes share them.
//
// On three nodes, the caller connects to the first and the server to the second. NATS routes each message between the two. The
// SDK also connects to the leaders of the request and reply topics, as it does by default, and each topic has three replicas.
// ```
// node dist/bench/scenarios/request-reply.js --directory DIR --case "1 in flight,1 in flight on 3 nodes" --cache DIR [--quick]
// ```
import { join } from 'node:path';
import * as sdk from '@millrace/client';
import type { Server } from '../harness/child-server.js';
import { Cluster, ofNode } from '../harness/cluster.js';
import { startMillrace, startMillraceCluster } from '../harness/node.js';
import { parseScenarioContext, sleep } from '../harness/scenario.js';
import { natsVersion, startNats, startNatsCluster } from '../peers/nats.js';
import type { Peer } from '../peers/outcome.js';
import { settle } from './cluster/clusters.js';
import { compare, type System } from './services/comparison.js';

/** Time for the server's subscription to reach the caller's node. Until then, NATS rejects requests. */
const propagationMs = 250;

type Nodes = Cluster | (Server & { readonly port: number });

function addressOf(system: 'ours' | 'nats', nodes: Nodes, nodeId: number): string {
  const listener = system === 'ours' ? 'gatewayPort' : 'kafkaPort';
  return `127.0.0.1:${nodes instanceof Cluster ? ofNode(nodes.nodes, nodeId)[listener] : nodes.port}`;
}

function systemOf(name: 'ours' | 'nats', nodes: Nodes, topic = 'echo'): System {
  const prepare: System['prepare'] = async (caseName, caller, server) => {
    for (const [index, client] of [caller, server].entries())
      await client.call('connect', { system: name, address: addressOf(name, nodes, index + 1), topic, directConnections: true });
    await server.call('serve');
    await sleep(propagationMs);
    const run = async (seconds: number) => {
      const latenciesMs = await caller.call('request', seconds, Number.parseInt(caseName, 10));
      return { latenciesMs, sentCount: latenciesMs.length };
    };
    return { run };
  };
  return { name, pid: nodes.pid, prepare, end: () => (nodes instanceof Cluster ? nodes.kill() : nodes.end()) };
}

export async function requestsOn(nodes: Nodes, topic: string): Promise<System> {
  const client = await sdk.connect(addressOf('ours', nodes, 1));
  for (const name of [topic, `${topic}.replies`])
    await client.admin.createTopic(name, {
      partitions: 1,
      replicationFactor: nodes instanceof Cluster ? 3 : 1,
      configs: { durability: 'buffered' },
    });
  await client.close();
  if (nodes instanceof Cluster) await settle(nodes);
  return systemOf('ours', nodes, topic);
}

async function startPeer(cache: string, directory: string, nodesCount: number): Promise<Peer<System>> {
  const nats = await (nodesCount === 1 ? startNats : startNatsCluster)(cache, directory);
  return 'value' in nats ? { value: systemOf('nats', 'cluster' in nats.value ? nats.value.cluster : nats.value) } : nats;
}

const nodesCountOf = (caseName: string) => (caseName.endsWith('on 3 nodes') ? 3 : 1);

if (import.meta.main) {
  const context = parseScenarioContext();
  const selected = context.case.split(',');
  for (const nodesCount of new Set(selected.map(nodesCountOf))) {
    await compare(context, {
      scenario: 'request-reply',
      // One request at a time might not reach 1000 records/s.
      warmUpCase: nodesCount === 1 ? '32 in flight' : '32 in flight on 3 nodes',
      cases: selected.filter((name) => nodesCountOf(name) === nodesCount),
      labels: {
        ack: `page cache, ${nodesCount} of ${nodesCount} replicas`,
        peer: `NATS core ${natsVersion} over its own protocol: memory`,
      },
      ours: await requestsOn(
        await (nodesCount === 1 ? startMillrace : startMillraceCluster)(join(context.directory, `ours-${nodesCount}`)),
        'echo',
      ),
      peer: await startPeer(context.cache, join(context.directory, `nats-${nodesCount}`), nodesCount),
    });
  }
}
