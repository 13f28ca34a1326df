// A public gateway under attack: three secured nodes with a crowd of honest visitors, whose number is the case.
//
// 1. Another visitor's latency is measured without and with 100 hostile tokens.
// 2. 300 anonymous addresses join the attack, and one node restarts.
//
// The case fails if an honest table ends or stays out of date, or if a Kafka client cannot log in on a running node.
// ```
// node dist/bench/scenarios/visitors-attack.js --directory DIR --case "5000 visitors" --native PROGRAM [--quick]
// ```
import * as sdk from '@millrace/client';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { parseScenarioContext, printMeasurement, sleep } from '../harness/scenario.js';
import { percentile } from '../harness/statistics.js';
import { KafkaConnection } from '../load/kafka/connection.js';
import type { Attackers } from '../load/visitors/attackers.js';
import { startChild } from '../load/visitors/child.js';
import { Crowd } from '../load/visitors/crowd.js';
import { MillraceSite, namesOf, sharedKeys } from '../load/visitors/site.js';

const context = parseScenarioContext();
const [count, hostileCount, addressesCount, stepMs] = context.isQuick
  ? [400, 10, 30, 2000]
  : [Number.parseInt(context.case, 10), 100, 300, 10_000];

const site = await MillraceSite.start(context.directory, 3);
const { cluster, producer, servers } = site;
const { nodes } = servers;
await site.admin.admin.createTopic('archive', { partitions: 3, replicationFactor: 3 });
for (let left = 200; left > 0; left--) await producer.send({ topic: 'archive', value: 'x'.repeat(100_000) });

/** A new visitor's p99 from the backend's send to its table. */
async function measureLatencyMs(name: string): Promise<number> {
  const [token = ''] = await site.tokensOf([name]);
  const client = await sdk.connect(cluster.gateways(0), { ssl: { ca: cluster.ca }, auth: { token }, directConnections: false });
  const table = client.table('orders', { valueDeserializer: sdk.text.deserialize, intervalMs: 0 });
  const latenciesMs: number[] = [];
  await Promise.all([table.ready(), client.get('prices', 'price/0')]);
  table.on('change', ({ value }) => latenciesMs.push(performance.now() - Number(value)));
  for (let left = stepMs / 20; left > 0; left--, await sleep(20))
    void producer.send({ topic: 'orders', key: `${name}/${left}`, value: `${performance.now()}` });
  await producer.flush().then(() => table.ready());
  await client.close();
  return percentile(latenciesMs, 0.99);
}

/** Logs in on the Kafka port of the nodes that stay up, and returns the longest time that it took. */
async function keepLoggingIn(isOver: () => boolean): Promise<number> {
  const login = { ssl: { ca: cluster.ca }, auth: { username: 'writer', password: cluster.password } };
  let longestMs = 0;
  for (let turn = 0; !isOver(); turn++, await sleep(500)) {
    const startMs = performance.now();
    const kafka = await KafkaConnection.open(`127.0.0.1:${nodes[turn % 2]?.kafkaPort}`, undefined, login);
    await kafka.request(metadata, 12, { topics: [{ name: 'orders' }] });
    kafka.close();
    longestMs = Math.max(longestMs, performance.now() - startMs);
  }
  return longestMs;
}

const crowd = await Crowd.prepare(site, count, context);
await crowd.connect();
const quietMs = await measureLatencyMs('quiet');

const attackers = startChild<Attackers>('attackers.js');
const tokens = await site.tokensOf(namesOf(hostileCount, 'hostile'));
const ports = { gatewayPorts: nodes.map(({ gatewayPort }) => gatewayPort), kafkaPorts: nodes.map(({ kafkaPort }) => kafkaPort) };
let isOver = false;
const loggingIn = keepLoggingIn(() => isOver);
await attackers.call('start', { ...ports, tokens, addressesCount: 0 });
await sleep(stepMs);
const attackedMs = await measureLatencyMs('attacked');
await attackers.call('start', { ...ports, tokens: [], addressesCount });
await sleep(stepMs);
await crowd.whenCurrent();

await crowd.mark();
const stoppedMs = Date.now();
await servers.server(3).end();
await servers.restart(3);
const resumed = await crowd.whenLive();
console.error(JSON.stringify(resumed));
await site.change([...sharedKeys, ...crowd.ownKeys]);
await crowd.whenCurrent();
isOver = true;
const kafkaMs = await loggingIn;
attackers.kill();
crowd.end();
await site.end();

printMeasurement('visitors-attack', context.case, {
  ack: 'stable media, 3 replicas',
  runs: 1,
  ours_resume_ms: [resumed.lastLiveMs - stoppedMs],
  ours_gap_ms: [resumed.staleMaxMs],
  ours_reconnections: [(resumed.events['dial'] ?? 0) + (resumed.events['SDK: dial'] ?? 0)],
  ours_kafka_login_max_ms: [kafkaMs],
  ours_quiet_p99_ms: [quietMs],
  ours_p99_ms: [attackedMs],
  p99_ratio: [attackedMs / quietMs],
});
