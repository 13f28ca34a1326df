// Times `get` through each node, in a run without faults whose links all have the same steady delay.

import { setTimeout as sleep } from 'node:timers/promises';
import { connect, defineTopic } from '@millrace/client';
import { Progress, type Workload, type WorkloadContext } from './workload.js';

const topic = defineTopic<number>('timed', { kind: 'state', partitions: 4 });
const keysCount = 100;

export async function startRoundTrips({ plan, nodes, clients, random, watch }: WorkloadContext): Promise<Workload> {
  await clients[0].admin.ensureTopic(topic);
  const producer = clients[0].producer();
  await Promise.all(Array.from({ length: keysCount }, (_, value) => producer.send({ topic, key: `${value}`, value })));
  /** The round trips between nodes that each call has taken. */
  const roundTrips: number[] = [];
  let runningCount = 0;
  const time = async (address: string) => {
    runningCount += 1;
    const client = await connect(address, { directConnections: false });
    // These open the connections to the leaders.
    for (let key = 0; key < 16; key++) await client.get(topic, `absent ${key}`);
    for (let count = 0; count < 40; count++) {
      await sleep(random.between(0, 50));
      const startedMs = performance.now();
      await client.get(topic, `${random.between(0, keysCount - 1)}`);
      roundTrips.push((performance.now() - startedMs) / (2 * plan.network.latencyMs) - 1);
    }
    runningCount -= 1;
  };
  // With two clients on a node, a call often arrives during the other's metadata sync.
  for (const node of [...nodes, ...nodes]) watch('timed reader', time(node.address('gateway')));
  return {
    progress: new Progress(),
    topics: [],
    findUnfinished: () => (runningCount === 0 ? undefined : 'the timed readers have not finished'),
    counts: () => ({ 'timed gets': roundTrips.length, 'most round trips of a get': Math.max(...roundTrips) }),
  };
}
