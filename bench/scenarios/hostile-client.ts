// What a hostile client costs an honest producer, on a node made by `millrace init --secure` with one data thread.
//
// A first node without quotas gets each inflated request once, to find those that delay the most records. A second node with
// default settings gets the worst of each protocol in a loop. Runs with and without them alternate. That node rejects the worst
// Kafka and WebSocket requests, so they are also sent at the largest size that it accepts. The inflated HTTP bodies have fewer
// elements. A last loop uses the largest size that is never throttled.
// ```
// node dist/bench/scenarios/hostile-client.js --directory DIR --case user --native PROGRAM [--quick]
// ```
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { get } from 'node:https';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';
import * as sdk from '@millrace/client';
import { apis as kafkaApis } from '@millrace/protocol/kafka/apis';
import { encodeRequest } from '@millrace/protocol/kafka/frames';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { cliMain } from '#paths';
import { startServer } from '../harness/child-server.js';
import { peakResidentMeter } from '../harness/meters/processes.js';
import { parseScenarioContext, printMeasurement, runCountOf, type ScenarioContext, sleep } from '../harness/scenario.js';
import { median, perRun, ratiosPerRun } from '../harness/statistics.js';
import { Attacker, type Credentials, type Victim } from '../load/hostile/attacker.js';
import type { Scene } from '../load/hostile/inflate.js';
import * as hostile from '../load/hostile/requests.js';
import { KafkaConnection } from '../load/kafka/connection.js';

const memoryMib = 256;
/** The bound in docs/SECURITY.md, for one data thread. */
const residentMibMax = memoryMib + 90 + 128;
const password = 'correct horse battery';
const topic = 'app-wide';
const partitionsCount = 200;
const elementsMax = 65_536;
const intervalMs = 2;
const codec = { apis: kafkaApis, encodeRequest };
const clientMessage = hostile.loadClientMessage(fileURLToPath(new URL('../../../proto', import.meta.url)));

/** What the attacker's thread needs. */
interface Plan {
  readonly victim: Victim;
  readonly credentials: Credentials;
  readonly scene: Scene;
  readonly openApi: hostile.OpenApi;
}

/** The request is inflated to fit within `size` elements. */
type Order = { readonly name: string; readonly size: number; readonly seconds: number };

function requestsOf({ scene, openApi }: Plan): readonly hostile.HostileRequest[] {
  const all = [
    hostile.kafkaRequests(codec, scene, 'newest'),
    hostile.webSocketRequests(clientMessage, scene),
    hostile.httpRequests(openApi, scene),
  ];
  return all.flat().filter(({ inflation }) => ['huge', 'duplicated', 'distinct', 'aliased', 'nested'].includes(inflation));
}

/** Encodes each ordered request, reports that, sends it at least once, and reports again. */
function runAttacker(plan: Plan): void {
  const largest = requestsOf(plan);
  const attacker = new Attacker(plan.victim, plan.credentials, codec, clientMessage);
  parentPort?.on('message', async ({ name, size, seconds }: Order) => {
    const requests = size === elementsMax ? largest : requestsOf({ ...plan, scene: { ...plan.scene, elementsMax: size } });
    const { protocol, encode } = requests.find((each) => each.name === name) as hostile.HostileRequest;
    const encoded = encode();
    parentPort?.postMessage('ready');
    const timeUp = seconds > 0 ? sleep(seconds * 1000).then(() => attacker.close()) : undefined;
    const endMs = performance.now() + seconds * 1000;
    do await attacker.send(protocol, encoded);
    while (performance.now() < endMs - 10);
    await timeUp;
    parentPort?.postMessage('done');
  });
}

async function startVictim(home: string, ...options: readonly string[]) {
  const program = cliMain;
  execFileSync(process.execPath, [program, 'init', '--secure', '--dir', home]);
  const listeners = ['--kafka=SASL_SSL://127.0.0.1:0', '--gateway=https://127.0.0.1:0'];
  const server = await startServer({
    file: process.execPath,
    args: [
      program,
      'start',
      `--config=${join(home, 'millrace.config.json')}`,
      ...listeners,
      '--shards=1',
      `--memory=${memoryMib}MiB`,
      '--log-level=warn',
      ...options,
    ],
    isReady: (line) => line.startsWith('{"ready":true'),
  });
  const ready = JSON.parse(server.ready) as { gateway: string; kafka: readonly string[] };
  const ca = readFileSync(join(home, 'ca.pem'), 'utf8');
  const victim = { url: ready.gateway, kafka: ready.kafka[0]?.replace(/^\w+:\/\//, '') ?? '', ca };
  const adminPassword = /password="(\w+)"/.exec(readFileSync(join(home, 'admin.properties'), 'utf8'))?.[1] ?? '';
  const login = { ssl: { ca }, auth: { username: 'admin', password: adminPassword } };
  const client = await sdk.connect(victim.url, login);
  await client.admin.createTopic(topic, { partitions: partitionsCount });
  await client.admin.createTopic('honest');
  const producer = client.producer({ lingerMs: 0 });
  await Promise.all(
    Array.from({ length: partitionsCount }, (_, partition) => producer.send({ topic, partition, value: 'x'.repeat(2000) })),
  );
  await client.admin.createUser('mallory', password);
  const granted = { principal: 'User:mallory', resourceName: 'app-', patternType: 'prefixed' } as const;
  await client.admin.createAcls([
    ...(['read', 'write', 'describe-configs'] as const).map(
      (operation) => ({ ...granted, resourceType: 'topic', operation }) as const,
    ),
    ...(['group', 'transactional-id'] as const).map((resourceType) => ({ ...granted, resourceType, operation: 'all' }) as const),
  ]);
  const kafka = await KafkaConnection.open(victim.kafka, undefined, login);
  const { topics } = await kafka.request(metadata, 12, { topics: [{ name: topic }] });
  kafka.close();
  const [response] = await once(get(`${victim.url}/openapi.json`, { ca }), 'response');
  const plan: Plan = {
    victim,
    credentials: { username: 'mallory', password },
    scene: { topic, topicId: topics[0]?.topicId ?? '', prefix: 'app-', elementsMax },
    openApi: (await json(response)) as hostile.OpenApi,
  };
  const worker = new Worker(new URL(import.meta.url), { workerData: plan });
  /** Sends at a fixed rate until `end` resolves. No record waits for another. Returns the sorted latencies. */
  const produceUntil = async (end: Promise<unknown>) => {
    let hasEnded = false;
    void end.then(() => (hasEnded = true));
    const sends: Promise<number>[] = [];
    do {
      const startMs = performance.now();
      sends.push(producer.send({ topic: 'honest', value: 'x'.repeat(100) }).then(() => performance.now() - startMs));
      await sleep(intervalMs);
    } while (!hasEnded);
    return (await Promise.all(sends)).sort((a, b) => a - b);
  };
  const produceDuring = async (order: Order) => {
    const messages: (() => void)[] = [];
    const [isReady, isDone] = [0, 1].map(() => new Promise<void>((resolve) => messages.push(resolve)));
    const onMessage = () => messages.shift()?.();
    worker.on('message', onMessage).postMessage(order);
    await isReady;
    const latencies = await produceUntil(isDone as Promise<void>);
    worker.off('message', onMessage);
    return latencies;
  };
  const end = async () => {
    await Promise.all([worker.terminate(), client.close()]);
    await server.end();
  };
  return { plan, pid: server.pid, produceUntil, produceDuring, end };
}

const p99 = (sorted: readonly number[]) => sorted[Math.floor(sorted.length * 0.99)] ?? 0;
const longest = (sorted: readonly number[]) => sorted.at(-1) ?? 0;

/** Returns the name of each protocol's request that delays the most records to more than twice their usual p99. */
async function findWorst({ directory, isQuick }: ScenarioContext): Promise<readonly string[]> {
  const unpaced = ['--quota-request-element-rate=1000000000', '--quota-default-request-percentage=10000'];
  const node = await startVictim(join(directory, 'first'), ...unpaced);
  await node.produceUntil(sleep(1000));
  const slowMs = 2 * p99(await node.produceUntil(sleep(isQuick ? 500 : 5000)));
  const send = async (name: string) => {
    const latencies = await node.produceDuring({ name, size: elementsMax, seconds: 0 });
    return { name, slowCount: latencies.filter((ms) => ms > slowMs).length, longestMs: longest(latencies) };
  };
  const ranked = (results: readonly Awaited<ReturnType<typeof send>>[]) => results.toSorted((a, b) => b.slowCount - a.slowCount);
  const worst: string[] = [];
  for (const protocol of ['kafka', 'websocket', 'http']) {
    const names = requestsOf(node.plan).flatMap((each, index) =>
      each.protocol === protocol && (!isQuick || index % 20 === 0) ? each.name : [],
    );
    const first = [];
    for (const name of names) first.push(await send(name));
    const medians = [];
    for (const suspect of ranked(first).slice(0, 10))
      medians.push(...ranked([suspect, await send(suspect.name), await send(suspect.name)]).slice(1, 2));
    for (const { name, slowCount, longestMs } of ranked(medians))
      console.log(`without quotas, one ${name} delays ${slowCount} records, by up to ${longestMs.toFixed(0)} ms`);
    worst.push(ranked(medians)[0]?.name ?? '');
  }
  await node.end();
  return worst;
}

async function measure(context: ScenarioContext): Promise<void> {
  // Longer than the wait between two of a client's largest requests.
  const seconds = context.isQuick ? 1 : 22;
  // These are the limits in docs/operating/quotas.md.
  const exemptSize = 1000 + 8 * partitionsCount;
  const acceptedSize = exemptSize + 10_000;
  const names = await findWorst(context);
  const node = await startVictim(join(context.directory, 'second'));
  const peak = peakResidentMeter(node.pid);
  await node.produceUntil(sleep(2000));
  const loopOf = (name: string, size: number, seconds: number) => ({ name, size, seconds, attacked: [] as number[][] });
  const [kafkaName = ''] = names;
  const results = [
    ...names.map((name) => loopOf(name, elementsMax, seconds)),
    ...names.slice(0, 2).map((name) => loopOf(name, acceptedSize, seconds)),
  ];
  const exempt = loopOf(kafkaName, exemptSize, seconds / 10);
  const usual: number[][] = [];
  for (let run = 0; run < runCountOf(context); run++) {
    usual.push(await node.produceUntil(sleep(seconds * 500)));
    for (const { attacked, ...order } of [...results, exempt]) attacked.push(await node.produceDuring(order));
  }
  const ratiosOf = ({ attacked }: typeof exempt) => ratiosPerRun(attacked, usual, p99);
  for (const loop of [...results, exempt])
    console.log(`${loop.name} of ${loop.size} elements in a loop: p99 is ${median(ratiosOf(loop)).toFixed(2)} times the usual`);
  const worst = results.reduce((a, b) => (median(ratiosOf(a)) >= median(ratiosOf(b)) ? a : b));
  const peakMib = peak().peakKib / 1024;
  printMeasurement('hostile-client', context.case, {
    ack: 'stable media, 1 of 1 replicas',
    peer: 'the same without the hostile client',
    runs: worst.attacked.length,
    worst_request: worst.name,
    attacked_p99_ms: perRun(worst.attacked, p99),
    attacked_max_ms: perRun(worst.attacked, longest),
    usual_p99_ms: perRun(usual, p99),
    p99_ratio: ratiosOf(worst),
    exempt_p99_ratio: ratiosOf(exempt),
    peak_mib: peakMib,
    memory_share: peakMib / residentMibMax,
  });
  await node.end();
}

if (isMainThread) await measure(parseScenarioContext());
else runAttacker(workerData as Plan);
