// A public gateway: three nodes from `millrace init --secure` with default settings, and visitors with a token and two tables
// each. The case names the number of visitors, and the partitions of each table.
//
// 1. The visitors arrive, and receive ten changes of each table. Three unconnected Centrifugo servers with TLS then do the same.
// 2. Another visitor's latency is measured without and with 100 hostile tokens and 300 anonymous addresses.
// 3. One node restarts during that attack.
//
// The case fails if an honest table ends or stays out of date, or if a Kafka client cannot log in on a running node.
// ```
// node dist/bench/scenarios/visitors.js --directory DIR --case "20000 visitors on 3 partitions" --cache DIR [--quick]
// ```
import { join } from 'node:path';
import * as sdk from '@millrace/client';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { SignJWT } from 'jose';
import { meter, residentKibOf } from '../harness/meters/processes.js';
import { parseScenarioContext, printMeasurement, sleep } from '../harness/scenario.js';
import { percentile } from '../harness/statistics.js';
import { KafkaConnection } from '../load/kafka/connection.js';
import type { Attackers } from '../load/visitors/attackers.js';
import { startChild } from '../load/visitors/child.js';
import type { Crowd, Visitor } from '../load/visitors/crowd.js';
import { startCentrifugo } from '../peers/centrifugo.js';
import { isAvailable, missingPeersOf } from '../peers/outcome.js';
import { SecuredCluster } from '../soak/cluster.js';

const context = parseScenarioContext();
const { directory, cache, isQuick } = context;
const [fullCount = 0, partitions = 1] = context.case.match(/\d+/g)?.map(Number) ?? [];
const [count, hostileCount, addressesCount, changesCount] = isQuick ? [fullCount / 50, 10, 30, 2] : [fullCount, 100, 300, 10];
const waitSecondsMax = 240;
const names = Array.from({ length: count }, (_, index) => `v${index}`);
const sum = (numbers: readonly number[]) => numbers.reduce((total, each) => total + each, 0);

const cluster = await SecuredCluster.start(directory, { v8: [], broker: [] });
const { nodes } = cluster.processes;
process.env['NODE_EXTRA_CA_CERTS'] = cluster.caFile;
const admin = await cluster.connect('admin');
await admin.admin.createUser('writer', cluster.password);
await admin.admin.createAcls([{ principal: 'User:writer', resourceType: 'topic', resourceName: '*', operation: 'all' }]);
for (const topic of ['prices', 'orders', 'archive']) await admin.admin.createTopic(topic, { partitions, replicationFactor: 3 });
const backend = await cluster.connect('writer');
const producer = backend.producer({ lingerMs: 0 });
for (let left = 200; left > 0; left--) await producer.send({ topic: 'archive', value: 'x'.repeat(100_000) });
for (let key = 1; key < 20; key++) await producer.send({ topic: 'prices', key: `price/${key}`, value: '0' });

async function visitorsOf(subjects: readonly string[]): Promise<Visitor[]> {
  const visitors: Visitor[] = [];
  for (let from = 0; from < subjects.length; from += 100) {
    const issuing = subjects.slice(from, from + 100).map(async (name, index) => {
      const readTopics = ['prices', 'archive', { topic: 'orders', keyPrefixes: [`${name}/`] }];
      const { token } = await backend.admin.issueToken({ subject: name, readTopics, lifetimeMs: 3_600_000 });
      // Half of a node's visitors fail over to each of the others.
      const [first = '', ...others] = cluster.gateways(from + index);
      return { name, token, addresses: [first, ...(index % 2 === 0 ? others : others.reverse())] };
    });
    visitors.push(...(await Promise.all(issuing)));
  }
  return visitors;
}

/** Sets the first key of every table. */
const change = (value: string) =>
  Promise.all([
    producer.send({ topic: 'prices', key: 'price/0', value }),
    ...names.map((name) => producer.send({ topic: 'orders', key: `${name}/0`, value })),
  ]);

/** Lets the visitors arrive and receive changes. Returns what that has cost the servers for each visitor. */
async function serve(
  visitors: Visitor[],
  pids: readonly number[],
  write: (value: string) => Promise<unknown>,
  isCentrifugo = false,
) {
  const crowds = [0, 1].map(() => startChild<Crowd>('crowd.js'));
  const whenCurrent = async (value: string) => {
    for (const endMs = Date.now() + waitSecondsMax * 1000; ; await sleep(250)) {
      const all = await Promise.all(crowds.map((crowd) => crowd.call('status', value)));
      if (Date.now() > endMs || all.some(({ problems }) => problems.length > 0)) throw new Error(JSON.stringify(all));
      if (all.every(({ staleCount, outdatedCount }) => staleCount + outdatedCount === 0)) return all;
    }
  };
  const [idleKib, used] = [sum(pids.map(residentKibOf)), meter(pids)];
  const half = (index: number) => visitors.slice((index * count) / 2, ((index + 1) * count) / 2);
  await Promise.all(crowds.map((crowd, index) => crowd.call('arrive', { visitors: half(index), isCentrifugo })));
  const arrival = used();
  console.error(
    `${count} visitors have arrived in ${arrival.wallSeconds.toFixed(1)} s, for ${arrival.cpuSeconds.toFixed(1)} CPU-s`,
  );
  for (let value = 1; value <= changesCount; value++) await write(`${value}`).then(() => whenCurrent(`${value}`));
  const [cpuUs, kib] = [(used().cpuSeconds * 1e6) / count, (sum(pids.map(residentKibOf)) - idleKib) / count];
  return { crowds, whenCurrent, cpuUs, kib, arrivalCpuUs: (arrival.cpuSeconds * 1e6) / count };
}

async function serveWithCentrifugo() {
  const secret = cluster.password;
  const started = [];
  for (const { nodeId } of nodes)
    started.push(
      await startCentrifugo(cache, join(directory, `centrifugo-${nodeId}`), { secret, home: join(directory, 'node-1') }),
    );
  const servers = started.flatMap((server) => (isAvailable(server) ? [server.value] : []));
  if (servers.length === 0) return missingPeersOf(started.slice(0, 1));
  const visitors = names.map(async (name, index) => ({
    name,
    token: await new SignJWT({ sub: name }).setProtectedHeader({ alg: 'HS256' }).sign(Buffer.from(secret)),
    addresses: [`wss://127.0.0.1:${servers[index % 3]?.port}`],
  }));
  const write = async (value: string) => {
    for (const [server, { apiPort }] of servers.entries()) {
      const channels = ['prices', ...names.filter((_, index) => index % 3 === server)];
      const commands = channels.map((name) => ({ publish: { channel: `history:${name}`, data: Number(value) } }));
      await (await fetch(`http://127.0.0.1:${apiPort}/api/batch`, { method: 'POST', body: JSON.stringify({ commands }) })).text();
    }
  };
  const { crowds, cpuUs, kib } = await serve(
    await Promise.all(visitors),
    servers.map(({ pid }) => pid),
    write,
    true,
  );
  for (const crowd of crowds) crowd.kill();
  await Promise.all(servers.map((server) => server.end('SIGKILL')));
  return { centrifugo_cpu_us: [cpuUs], centrifugo_kib: [kib], cpu_ratio: [ours.cpuUs / cpuUs], memory_ratio: [ours.kib / kib] };
}

/** A new visitor's p99 from the backend's send to its table. */
async function measureLatencyMs(name: string): Promise<number> {
  const [{ token, addresses }] = (await visitorsOf([name])) as [Visitor];
  const client = await sdk.connect(addresses, { ssl: { ca: cluster.ca }, auth: { token }, directConnections: false });
  const [table, latenciesMs] = [
    client.table('orders', { valueDeserializer: sdk.text.deserialize, intervalMs: 0 }),
    [] as number[],
  ];
  await Promise.all([table.ready(), client.get('prices', 'price/0')]);
  table.on('change', ({ value }) => latenciesMs.push(performance.now() - Number(value)));
  for (let left = changesCount * 50; left > 0; left--, await sleep(20))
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

await change('0');
const ours = await serve(await visitorsOf(names), cluster.processes.pid, change);
const quietMs = await measureLatencyMs('quiet');

const attackers = startChild<Attackers>('attackers.js');
const hostile = await visitorsOf(Array.from({ length: hostileCount }, (_, index) => `hostile${index}`));
const ports = { gatewayPorts: nodes.map(({ gatewayPort }) => gatewayPort), kafkaPorts: nodes.map(({ kafkaPort }) => kafkaPort) };
let isOver = false;
const loggingIn = keepLoggingIn(() => isOver);
await attackers.call('start', { ...ports, tokens: hostile.map(({ token }) => token), addressesCount: 0 });
await sleep(changesCount * 1000);
const attackedMs = await measureLatencyMs('attacked');
await attackers.call('start', { ...ports, tokens: [], addressesCount });
await sleep(changesCount * 1000);
const before = await ours.whenCurrent(`${changesCount}`);

console.error('restarting a node');
const [stoppedMs, survivors, clients] = [
  Date.now(),
  meter(cluster.processes.pid.slice(0, 2)),
  meter([...ours.crowds, attackers].map(({ pid }) => pid)),
];
await cluster.processes.server(3).end();
await cluster.processes.restart(3);
const resumed = await ours.whenCurrent(`${changesCount}`);
const restart = { survivors: survivors(), clients: clients() };
await change('last');
const after = await ours.whenCurrent('last');
isOver = true;
const kafkaMs = await loggingIn;
for (const child of [...ours.crowds, attackers]) child.kill();
for (const client of [admin, backend]) client.destroy();
await cluster.processes.kill();

printMeasurement('visitors', context.case, {
  ack: 'stable media, 3 replicas',
  peer: 'three unconnected Centrifugo servers with TLS: history in memory',
  runs: 1,
  ours_resume_ms: [Math.max(...resumed.map(({ lastLiveMs }) => lastLiveMs)) - stoppedMs],
  ours_stale_max_ms: [Math.max(...after.map(({ longestStaleMs }) => longestStaleMs))],
  ours_reconnections: [sum(after.map(({ dialsCount }) => dialsCount)) - sum(before.map(({ dialsCount }) => dialsCount))],
  ours_restart_cpu_s: [restart.survivors.cpuSeconds],
  ours_restart_client_cpu_s: [restart.clients.cpuSeconds],
  ours_kafka_login_max_ms: [kafkaMs],
  ours_quiet_p99_ms: [quietMs],
  ours_p99_ms: [attackedMs],
  p99_ratio: [attackedMs / quietMs],
  ours_arrival_cpu_us: [ours.arrivalCpuUs],
  ours_cpu_us: [ours.cpuUs],
  ours_kib: [ours.kib],
  ...(cache !== '' && (await serveWithCentrifugo())),
});
