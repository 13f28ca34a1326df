// Measures one workload on this build and on the build of another checkout. Every node has 2 shards and 1,000 idle partitions.
//
// The builds take turns, and swap places after each pair of runs: A B, B A, A B, and so on. report/builds.ts judges the result.
// Each run has new connections, and new topics where it can. A request costs more if its connection and its partition are on
// different threads, which chance decides. With one choice for all runs, chance would look like a difference between the builds.
// ```
// node dist/bench/scenarios/builds.js --directory DIR --case write --against CHECKOUT --native PROGRAM --cache DIR [--quick]
// ```
import assert from 'node:assert';
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '#paths';
import type { Target } from '#ts/load/driver';
import { type RunProgress, Threads } from '#ts/load/run';
import type { Workload } from '#ts/load/workload';
import { killAll } from '../harness/child-server.js';
import type { Cluster } from '../harness/cluster.js';
import { kernelMeter, meter, type Pids, residentKibOf } from '../harness/meters/processes.js';
import { type MillraceNode, startBuild, startBuildCluster } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, sleep } from '../harness/scenario.js';
import { removeScratch } from '../harness/scratch.js';
import { sdkOf } from '../harness/sdk-of.js';
import { interleave, percentile } from '../harness/statistics.js';
import { sdkWorkload } from '../load/cluster/workload.js';
import { LoadGenerator, meterRun } from '../load/generator.js';
import { Groups } from '../load/kafka/groups.js';
import { startProducer, writePayloads } from '../load/kafka/perf-tools.js';
import { createTopic } from '../load/kafka/topics.js';
import { meterUntilFlushed, unsynced } from '../load/kafka/variant.js';
import { kafkaTarget, measureLoad } from '../load/millrace-load.js';
import { startServiceClient } from '../load/services/service-client.js';
import { Crowd, sum } from '../load/visitors/crowd.js';
import { MillraceSite } from '../load/visitors/site.js';
import { millraceWire } from '../load/wires.js';
import { selfSigned } from '../peers/certificate.js';
import { freePort, kafkaJars } from '../peers/kafka.js';
import { isAvailable, type Peer } from '../peers/outcome.js';
import { settle } from './cluster/clusters.js';
import { killControllers } from './cluster/failover.js';
import { writesTo } from './conditional-write.js';
import { runOnNewDrive } from './drive/limited.js';
import { orders, production } from './drive/production.js';
import { fanOutLimits } from './fan-out.js';
import { jobsOn } from './jobs.js';
import { requestsOn } from './request-reply.js';
import { arrivalOn } from './send-to-arrival.js';
import type { System } from './services/comparison.js';
import { stateOn } from './state.js';

interface Build {
  readonly checkout: string;
  readonly directory: string;
}

/** One run. More is better for a figure whose name ends in `_per_s`, and less for all others. */
type Run = (seconds: number) => Promise<Readonly<Record<string, number>>>;

/** The numbers of pairs are even, so that both orders have as many. */
interface Schedule {
  readonly warmUpSeconds: number;
  readonly pairs: number;
  readonly seconds: number;
}

const context = parseScenarioContext();
const idlePartitions = 1000;
const nodeOptions = ['--shards=2', '--group-initial-rebalance-delay-ms=0'];
/** The unmeasured beginning of a run, in which the clients connect to the leaders. */
const leadInSeconds = 0.2;

function required<Value>(peer: Peer<Value>): Value {
  if (isAvailable(peer)) return peer.value;
  console.error(peer.unavailable);
  process.exit(1);
}

const addIdlePartitions = (address: string) => createTopic(address, { name: 'idle', partitions: idlePartitions, configs: {} });

async function startNode({ checkout, directory }: Build, ...options: string[]): Promise<MillraceNode> {
  const node = await startBuild(checkout, directory, ...nodeOptions, ...options);
  await addIdlePartitions(node.kafka);
  return node;
}

async function startCluster({ checkout, directory }: Build): Promise<Cluster> {
  const cluster = await startBuildCluster(checkout, directory, ...nodeOptions);
  await addIdlePartitions(cluster.address);
  await settle(cluster);
  return cluster;
}

/** Runs a case of a service scenario, through the build's own SDK. Latency is judged for a light load, and otherwise the rate. */
function service({ checkout }: Build, pid: Pids, caseName: string, prepare: System['prepare']): Run {
  const clients = [startServiceClient(sdkOf(checkout)), startServiceClient(sdkOf(checkout))] as const;
  return async (seconds) => {
    const load = await prepare(caseName, ...clients);
    await load.run(leadInSeconds);
    const { result, server, kernelSeconds } = await meterUntilFlushed(pid, context.directory, async () => {
      const used = meter(clients.map((client) => client.pid));
      return { ...(await load.run(seconds)), ...used() };
    });
    await load.verify?.();
    for (const client of clients) await client.call('close');
    await load.cleanUp?.();
    const { sentCount, latenciesMs, cpuSeconds, wallSeconds } = result;
    return {
      cpu_us: ((server.cpuSeconds + kernelSeconds) * 1e6) / sentCount,
      sdk_cpu_us: (cpuSeconds * 1e6) / sentCount,
      ...(/\d\d in flight/.test(caseName) ? { calls_per_s: sentCount / wallSeconds } : { p50_ms: percentile(latenciesMs, 0.5) }),
    };
  };
}

const onCluster = (systemOn: (cluster: Cluster) => Promise<System>, caseName: string) => async (build: Build) => {
  const { pid, prepare } = await systemOn(await startCluster(build));
  return service(build, pid, caseName, prepare);
};

/** The topic is not synced, so that the drive's latency hides nothing. */
async function write(build: Build): Promise<Run> {
  const node = await startNode(build);
  await createTopic(node.kafka, { name: 'plain', partitions: 8, configs: unsynced });
  return service(build, node.pid, '1 in flight', writesTo(node.address, 'plain'));
}

async function requestReply(build: Build): Promise<Run> {
  const node = await startNode(build);
  return service(build, node.pid, '1 in flight', async (...args) => (await requestsOn(node, randomUUID())).prepare(...args));
}

async function jobs(build: Build): Promise<Run> {
  const node = await startNode(build);
  return service(build, node.pid, '100 in flight', jobsOn('ours', node, node.address).prepare);
}

const commits = (groupsCount: number) => async (build: Build) => {
  const node = await startNode(build);
  return async (seconds: number) => {
    const groups = await Groups.open(node.kafka, 'idle', groupsCount);
    await groups.join(Array.from({ length: groupsCount }, () => randomUUID()));
    const { result, server, kernelSeconds } = await meterUntilFlushed(node.pid, context.directory, async () => {
      let [count, startMs] = [0, performance.now()];
      for (; performance.now() < startMs + seconds * 1000; count += 10 * groupsCount) await groups.commit(10 * groupsCount);
      return { count, rate: (count * 1000) / (performance.now() - startMs) };
    });
    groups.close();
    return { cpu_us: ((server.cpuSeconds + kernelSeconds) * 1e6) / result.count, commits_per_s: result.rate };
  };
};

async function fanOut(build: Build): Promise<Run> {
  const { pid, port, kafka } = await startNode(build, ...fanOutLimits);
  return async (seconds) => {
    const topic = randomUUID();
    await createTopic(kafka, { name: topic, partitions: 1, configs: unsynced });
    const { args } = millraceWire({ directory: `${build.directory}-wire`, port, subscribers: 1000, topic, recordSize: 100 });
    const load = await LoadGenerator.start(context.native, args);
    await load.deliver(50, leadInSeconds);
    const { server, expected, delivered, drained, p50_ms } = await meterRun(pid, load, () => load.deliver(50, seconds));
    await load.end();
    assert.equal(delivered + drained, expected, 'deliveries are missing');
    return { cpu_us: (server.cpuSeconds * 1e6) / expected, p50_ms };
  };
}

const threads = new Threads(1);

/**
 * Runs this build's `millrace load` over the Kafka protocol. It takes a sample every 0.5 s, and the first ends the lead-in. Without
 * a live subscription, it reads all records twice after the last write, which gives the cost of consuming.
 */
function millraceLoad(pid: Pids, target: Target, workload: Partial<Workload>, payloads?: readonly string[]): Run {
  return async (seconds) => {
    const [server, kernel] = [meter(pid), kernelMeter()];
    const samples: (RunProgress & { readonly cpuUs: number; readonly count: number })[] = [];
    const onProgress = (progress: RunProgress) => {
      const { seconds: before = 0, count = 0 } = samples.at(-1) ?? {};
      const cpuUs = (server().cpuSeconds + kernel()) * 1e6;
      samples.push({ ...progress, cpuUs, count: count + progress.acknowledgedRate * (progress.seconds - before) });
    };
    const changes = { rate: 0, subscriptions: 0, warmupSeconds: 0.5, durationSeconds: seconds, ...workload };
    const { rate, records, backlog, readBack } = await measureLoad(target, threads, changes, { onProgress, payloads });
    const [first, written, last] = [samples[0], samples.find(({ phase }) => phase === 'draining'), samples.at(-1)];
    assert(first && written && last);
    const cpuUs = (written.cpuUs - first.cpuUs) / (written.count - first.count);
    if (backlog === undefined) return { cpu_us: cpuUs };
    return {
      ...{ produce_cpu_us: cpuUs, produced_per_s: rate },
      ...{ consume_cpu_us: (last.cpuUs - written.cpuUs) / (records.delivered + readBack.found), consumed_per_s: backlog.rate },
    };
  };
}

const produceAndConsume = (start: typeof startNode | typeof startCluster, recordSize: number) => async (build: Build) => {
  const nodes = await start(build);
  return millraceLoad(nodes.pid, kafkaTarget('kafka' in nodes ? nodes.kafka : nodes.address), { recordSize });
};

async function likeProduction(build: Build): Promise<Run> {
  const [{ certificate, key }, address] = [required(selfSigned(`${build.directory}-tls`)), `127.0.0.1:${await freePort()}`];
  const tls = ['--kafka', `127.0.0.1:0,SSL://${address}`, '--ssl-certificate-location', certificate, '--ssl-key-location', key];
  const target = { ...kafkaTarget(address), ssl: { ca: readFileSync(certificate, 'utf8') } };
  const workload = { ...production, keys: 10_000, subscriptions: 1, delivery: 'group', payloadFile: 'orders' } as const;
  return millraceLoad((await startNode(build, ...tls)).pid, target, workload, orders());
}

async function kill(build: Build): Promise<Run> {
  const cluster = await startCluster(build);
  const programs = { sdk: [process.execPath, ...sdkOf(build.checkout), sdkWorkload] } as const;
  return async () => {
    const numbers = await killControllers(cluster, { programs, clients: ['sdk'], rounds: 1 });
    assert.equal(numbers['sends_failed'], 0, 'a send failed');
    return { gap_ms: Number(numbers['sdk_worst_gap_ms']) };
  };
}

/** Each run has a new drive and node. Both builds share the producer. The drive takes 50,000 records a second. */
function limitedDrive(partitions: number, batchKib: number) {
  let producer: ReturnType<typeof startProducer> | undefined;
  return async ({ checkout }: Build): Promise<Run> => {
    const jars = required(kafkaJars(context.cache));
    producer ??= startProducer(jars);
    const work = {
      ...{ context, jars, filesystem: 'ext4', bytesPerSecond: 60e6, payloads: writePayloads(context.directory, 1024) },
      producer: await producer,
      startNode: (directory: string) => startNode({ checkout, directory }),
    };
    return async (seconds) => {
      const run = required(await runOnNewDrive(work, { partitions, batchSize: batchKib << 10, count: 50_000 * seconds }));
      return { device_bytes_per_byte: run.device.bytes / run.storedSize, stored_mb_per_s: run.storedSize / run.seconds / 1e6 };
    };
  };
}

/** Each run has new nodes, because a process keeps the memory of visitors that have left. 1,000 visitors arrive in a second. */
async function visitors({ checkout, directory }: Build): Promise<Run> {
  return async (seconds) => {
    const [site, count] = [await MillraceSite.start(directory, 3, nodeOptions, checkout), seconds * 1000];
    await site.admin.admin.createTopic('idle', { partitions: idlePartitions, replicationFactor: 3 });
    const crowd = await Crowd.prepare(site, count, context);
    const [emptyKib, used] = [sum(site.servers.pid.map(residentKibOf)), meter(site.servers.pid)];
    await crowd.connect();
    const { cpuSeconds } = used();
    await Promise.all([crowd.whenCurrent(), sleep(1000)]);
    const { residentKib } = used();
    crowd.end();
    await site.end();
    removeScratch(directory);
    return { cpu_us: (cpuSeconds * 1e6) / count, memory_kib: (residentKib - emptyKib) / count };
  };
}

const requests: Schedule = { warmUpSeconds: 4, pairs: 6, seconds: 1 };
/** With one partition or one group, the choice of threads spreads the runs. */
const onePartition: Schedule = { ...requests, pairs: 8 };
/** These runs end just before a sample of `millrace load`. */
const streams: Schedule = { warmUpSeconds: 0.9, pairs: 6, seconds: 1.4 };
const newNodes: Schedule = { warmUpSeconds: 0, pairs: 2, seconds: 5 };

const workloads: Readonly<Record<string, readonly [Schedule, (build: Build) => Promise<Run>]>> = {
  write: [requests, write],
  'commit 1 group': [onePartition, commits(1)],
  'commit 32 groups': [requests, commits(32)],
  'request-reply': [onePartition, requestReply],
  jobs: [requests, jobs],
  'fan-out': [requests, fanOut],
  '100 B': [streams, produceAndConsume(startNode, 100)],
  '1 KiB': [streams, produceAndConsume(startNode, 1024)],
  production: [streams, likeProduction],
  'three replicas': [streams, produceAndConsume(startCluster, 1024)],
  'send-to-arrival': [onePartition, onCluster(arrivalOn, '1000 fsync follower')],
  'get 1 in flight': [requests, onCluster(stateOn, context.case)],
  'get 32 in flight': [requests, onCluster(stateOn, context.case)],
  'update 32 in flight': [requests, onCluster(stateOn, context.case)],
  kill: [{ ...newNodes, pairs: 6 }, kill],
  'drive 64 KiB': [{ ...newNodes, warmUpSeconds: 1 }, limitedDrive(16, 64)],
  'drive 128 KiB': [{ ...newNodes, warmUpSeconds: 1 }, limitedDrive(100, 128)],
  visitors: [newNodes, visitors],
};

const [schedule, start] = workloads[context.case] ?? assert.fail(`unknown case "${context.case}"`);
const { warmUpSeconds, pairs, seconds } = context.isQuick ? { warmUpSeconds: 0, pairs: 2, seconds: 0.4 } : schedule;
const checkouts = { ours: root, other: context.against ?? assert.fail('--against is required') };
const builds = await Promise.all(
  Object.entries(checkouts).map(async ([name, checkout]) => {
    return { name, run: await start({ checkout, directory: join(context.directory, name) }) };
  }),
);
if (warmUpSeconds > 0) for (const { run } of builds) await run(warmUpSeconds);
const figures: Record<string, number[]> = {};
await interleave(builds, pairs, async ({ name, run }) => {
  for (const [figure, value] of Object.entries(await run(seconds)))
    figures[`${name}_${figure}`] = [...(figures[`${name}_${figure}`] ?? []), value];
});
printMeasurement('builds', context.case, { peer: `the build in ${checkouts.other}`, runs: pairs, ...figures });
await killAll();
process.exit(0);
