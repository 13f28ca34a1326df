// `client.get` and `client.update` of 1000 keys with values of 100 B, on three nodes with three synced replicas. The peer is a NATS
// key-value bucket. Any of its replicas answers a get, so the value may be stale, and an update is a get and a write by revision.
//
// One client process connects to the first node. The SDK may also connect to the leaders of the 24 partitions, as it does by
// default. Each update adds 1 to a random key, and the keys must add up to the number of updates at the end.
// ```
// node dist/bench/scenarios/state.js --directory DIR --case "get 1 in flight,update 32 in flight" --cache DIR [--quick]
// ```
import { join } from 'node:path';
import * as sdk from '@millrace/client';
import { Kvm } from '@nats-io/kv';
import { connect as connectToNats } from '@nats-io/transport-node';
import { type Cluster, ofNode } from '../harness/cluster.js';
import { startMillraceCluster } from '../harness/node.js';
import { parseScenarioContext, type ScenarioContext } from '../harness/scenario.js';
import { natsVersion, startNatsCluster } from '../peers/nats.js';
import { isAvailable, type Peer } from '../peers/outcome.js';
import { settle, waitFor } from './cluster/clusters.js';
import { compare, type System } from './services/comparison.js';

const topic = 'counters';

function systemOf(name: 'ours' | 'nats', cluster: Cluster, address: string): System {
  let updatesCount: number | undefined;
  const prepare: System['prepare'] = async (caseName, caller, auditor) => {
    const [method, inFlightCount] = caseName.split(' ') as ['get' | 'update', string];
    for (const client of [caller, auditor])
      await client.call('connect', { system: name, address, topic, directConnections: true });
    if (updatesCount === undefined) await caller.call('createCounters');
    updatesCount ??= 0;
    const run = async (seconds: number) => {
      const latenciesMs = await caller.call(method, seconds, Number(inFlightCount));
      if (method === 'update') updatesCount = (updatesCount ?? 0) + latenciesMs.length;
      return { latenciesMs, sentCount: latenciesMs.length };
    };
    const findWrongSum = async () => {
      const sum = await auditor.call('sumCounters');
      return sum === updatesCount ? undefined : `the counters of ${name} add up to ${sum} after ${updatesCount} updates`;
    };
    // A replica of NATS may still lack the last writes.
    const verify = () => waitFor(findWrongSum);
    await verify();
    return { run, verify };
  };
  return { name, pid: cluster.pid, prepare, end: () => cluster.kill() };
}

export async function stateOn(cluster: Cluster): Promise<System> {
  const address = `127.0.0.1:${ofNode(cluster.nodes, 1).gatewayPort}`;
  const client = await sdk.connect(address);
  await client.admin.createTopic(topic, { kind: 'state', partitions: 24, replicationFactor: 3 });
  await client.close();
  await settle(cluster);
  return systemOf('ours', cluster, address);
}

async function startPeer(context: ScenarioContext): Promise<Peer<System>> {
  const nats = await startNatsCluster(context.cache, join(context.directory, 'nats'), { isSynced: true });
  if (!isAvailable(nats)) return nats;
  const { cluster } = nats.value;
  const address = `127.0.0.1:${ofNode(cluster.nodes, 1).kafkaPort}`;
  const client = await connectToNats({ servers: address });
  // The servers first elect a leader.
  await waitFor(() => new Kvm(client).create(topic, { replicas: 3 }).then(() => undefined));
  await client.close();
  return { value: systemOf('nats', cluster, address) };
}

if (import.meta.main) {
  const context = parseScenarioContext();
  await compare(context, {
    scenario: 'state',
    warmUpCase: 'update 32 in flight',
    cases: context.case.split(','),
    labels: { ack: 'stable media, 3 of 3 replicas', peer: `NATS key-value ${natsVersion}: stable media, 2 of 3 replicas` },
    ours: await stateOn(await startMillraceCluster(join(context.directory, 'ours'))),
    peer: await startPeer(context),
  });
}
