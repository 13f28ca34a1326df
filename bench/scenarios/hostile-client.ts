// What a hostile client costs an honest producer, on a node made by `millrace init --secure` with one data thread.
//
// A first node, which does not delay large requests, gets each inflated request once, to find those that hold its thread longest.
// A second node with default settings gets the worst of each protocol in a loop. Runs with and without them alternate.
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
import { startServer } from '../harness/child-server.js';
import { peakResidentMeter } from '../harness/meters/processes.js';
import { encodeRequest, kafkaApis, metadata, millraceProgram, sdk } from '../harness/product.js';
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

type Order = { readonly name: string; readonly seconds: number };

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
  const requests = new Map(requestsOf(plan).map((request) => [request.name, request]));
  const attacker = new Attacker(plan.victim, plan.credentials, codec, clientMessage);
  parentPort?.on('message', async ({ name, seconds }: Order) => {
    const { protocol, encode } = requests.get(name) as hostile.HostileRequest;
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

async function startVictim(home: string, isUser: boolean, ...options: readonly string[]) {
  const program = fileURLToPath(millraceProgram);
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
  await client.admin.createTopic(topic, { partitions: 200 });
  await client.admin.createTopic('honest');
  const producer = client.producer({ lingerMs: 0 });
  await Promise.all(Array.from({ length: 200 }, (_, partition) => producer.send({ topic, partition, value: 'x'.repeat(2000) })));
  await client.admin.createUser('mallory', password);
  const granted = { principal: 'User:mallory', resourceName: 'app-', patternType: 'prefixed' } as const;
  await client.admin.createAcls([
    ...(['read', 'write', 'describe-configs'] as const).map(
      (operation) => ({ ...granted, resourceType: 'topic', operation }) as const,
    ),
    ...(['group', 'transactional-id'] as const).map((resourceType) => ({ ...granted, resourceType, operation: 'all' }) as const),
  ]);
  const { token } = await client.admin.issueToken({ scope: [], allowKafka: true });
  const kafka = await KafkaConnection.open(victim.kafka, undefined, login);
  const { topics } = await kafka.request(metadata, 12, { topics: [{ name: topic }] });
  kafka.close();
  const [response] = await once(get(`${victim.url}/openapi.json`, { ca }), 'response');
  const plan: Plan = {
    victim,
    credentials: isUser ? { username: 'mallory', password } : { token },
    scene: { topic, topicId: topics[0]?.topicId ?? '', prefix: 'app-', elementsMax: 65_536 },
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

/** Returns the name of each protocol's request that delays a record most. */
async function findWorst({ directory, isQuick }: ScenarioContext, isUser: boolean): Promise<readonly string[]> {
  const unpaced = ['--request-unusual-elements-per-second=1000000000', '--quota-default-request-percentage=10000'];
  const node = await startVictim(join(directory, 'first'), isUser, ...unpaced);
  const delayOf = async (name: string) => longest(await node.produceDuring({ name, seconds: 0 }));
  const worst: string[] = [];
  for (const protocol of ['kafka', 'websocket', 'http']) {
    const names = requestsOf(node.plan).flatMap((each, index) =>
      each.protocol === protocol && (!isQuick || index % 20 === 0) ? each.name : [],
    );
    const delays = new Map<string, number>();
    const ranked = () => [...delays].sort(([, a], [, b]) => b - a);
    for (const name of names) delays.set(name, await delayOf(name));
    const suspects = ranked().slice(0, 10);
    delays.clear();
    for (const [name, first] of suspects) delays.set(name, median([first, await delayOf(name), await delayOf(name)]));
    for (const [name, ms] of ranked()) console.log(`one ${name} delays a record by ${ms.toFixed(0)} ms`);
    worst.push(ranked()[0]?.[0] ?? '');
  }
  await node.end();
  return worst;
}

async function measure(context: ScenarioContext): Promise<void> {
  const isUser = context.case === 'user';
  // Longer than the wait between two of a client's largest requests.
  const seconds = context.isQuick ? 1 : 12;
  const names = await findWorst(context, isUser);
  const node = await startVictim(join(context.directory, 'second'), isUser);
  const peak = peakResidentMeter(node.pid);
  await node.produceUntil(sleep(2000));
  const results = names.map((name) => ({ name, usual: [] as number[][], attacked: [] as number[][] }));
  for (let run = 0; run < runCountOf(context); run++) {
    const usual = await node.produceUntil(sleep(seconds * 500));
    for (const result of results) {
      result.usual.push(usual);
      result.attacked.push(await node.produceDuring({ name: result.name, seconds }));
    }
  }
  const ratiosOf = ({ attacked, usual }: (typeof results)[number]) => ratiosPerRun(attacked, usual, p99);
  for (const result of results)
    console.log(`${result.name} in a loop: p99 is ${median(ratiosOf(result)).toFixed(2)} times the usual`);
  const worst = results.reduce((a, b) => (median(ratiosOf(a)) >= median(ratiosOf(b)) ? a : b));
  const peakMib = peak().peakKib / 1024;
  printMeasurement('hostile-client', context.case, {
    ack: 'stable media, 1 of 1 replicas',
    peer: 'the same without the hostile client',
    runs: worst.attacked.length,
    worst_request: worst.name,
    attacked_p99_ms: perRun(worst.attacked, p99),
    attacked_max_ms: perRun(worst.attacked, longest),
    usual_p99_ms: perRun(worst.usual, p99),
    p99_ratio: ratiosOf(worst),
    peak_mib: peakMib,
    memory_share: peakMib / residentMibMax,
  });
  await node.end();
}

if (isMainThread) await measure(parseScenarioContext());
else runAttacker(workerData as Plan);
