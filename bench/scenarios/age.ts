// The latency from send to arrival of 1000 synced records a second, on a node that 20,000 producers and 10,000 groups have left.
// The peer is a new node. Both have `--memory 256MiB`, and get 50 records a second in the topic of those clients.
// ```
// node dist/bench/scenarios/age.js --directory DIR --case "1000 records/s" [--quick]
// ```
import { join } from 'node:path';
import * as sdk from '@millrace/client';
import { startMillrace } from '../harness/node.js';
import { parseScenarioContext } from '../harness/scenario.js';
import { comeAndGo } from '../load/services/departed-clients.js';
import { compare, type System } from './services/comparison.js';

const context = parseScenarioContext();
const [topic, rate] = ['quiet', 1000];

async function start(name: 'ours' | 'new', producersCount: number, groupsCount: number): Promise<System> {
  const node = await startMillrace(join(context.directory, name), '--memory', '256MiB');
  const client = await sdk.connect(node.address);
  await client.admin.createTopic(topic, { partitions: 1 });
  await comeAndGo(client, producersCount, groupsCount);
  const trickle = client.producer();
  const timer = setInterval(() => void trickle.send({ topic: 'departed', key: String(Math.random()), value: 'x' }), 20);
  const prepare: System['prepare'] = async (_, producer, subscriber) => {
    for (const each of [producer, subscriber])
      await each.call('connect', { system: 'ours', address: node.address, topic, directConnections: false });
    await subscriber.call('subscribe', false);
    const run = async (seconds: number) => {
      const totalCount = await producer.call('produce', seconds, rate, false);
      return { latenciesMs: await subscriber.call('takeLatencies', totalCount), sentCount: seconds * rate };
    };
    return { run };
  };
  const end = async () => {
    clearInterval(timer);
    await client.close();
    await node.end();
  };
  return { name, pid: node.pid, prepare, end };
}

const scale = context.isQuick ? 100 : 10_000;
await compare(context, {
  scenario: 'age',
  warmUpCase: context.case,
  cases: [context.case],
  labels: { ack: 'stable media', peer: 'a new node' },
  ours: await start('ours', 2 * scale, scale),
  peer: { value: await start('new', 0, 0) },
});
