// Writes with `ifOffset` against the same writes without it, on one cluster of three nodes with three synced replicas. Each kind has
// its own state topic, with 24 partitions and 1000 keys. No two callers write one key at the same time, so there are no conflicts.
// ```
// node dist/bench/scenarios/conditional-write.js --directory DIR --case "1 in flight,32 in flight" --cache DIR [--quick]
// ```
import * as sdk from '@millrace/client';
import { ofNode } from '../harness/cluster.js';
import { startMillraceCluster } from '../harness/node.js';
import { parseScenarioContext } from '../harness/scenario.js';
import { settle } from './cluster/clusters.js';
import { compare, type System } from './services/comparison.js';

/** The writes are conditional if the topic is `ours`. */
export function writesTo(address: string, name: 'ours' | 'plain'): System['prepare'] {
  return async (caseName, caller, other) => {
    for (const each of [caller, other])
      await each.call('connect', { system: 'ours', address, topic: name, directConnections: true });
    const run = async (seconds: number) => {
      const latenciesMs = await caller.call('overwrite', seconds, Number.parseInt(caseName, 10), name === 'ours');
      return { latenciesMs, sentCount: latenciesMs.length };
    };
    return { run };
  };
}

if (import.meta.main) {
  const context = parseScenarioContext();
  const cluster = await startMillraceCluster(context.directory);
  const address = `127.0.0.1:${ofNode(cluster.nodes, 1).gatewayPort}`;
  const client = await sdk.connect(address);
  for (const topic of ['ours', 'plain'])
    await client.admin.createTopic(topic, { kind: 'state', partitions: 24, replicationFactor: 3 });
  await client.close();
  await settle(cluster);
  const systemOf = (name: 'ours' | 'plain'): System => ({
    name,
    pid: cluster.pid,
    prepare: writesTo(address, name),
    end: async () => name === 'ours' && cluster.kill(),
  });
  await compare(context, {
    scenario: 'conditional-write',
    warmUpCase: '32 in flight',
    cases: context.case.split(','),
    labels: { ack: 'stable media, 3 of 3 replicas', peer: 'the same writes without a condition: stable media, 3 of 3 replicas' },
    ours: systemOf('ours'),
    peer: { value: systemOf('plain') },
  });
}
