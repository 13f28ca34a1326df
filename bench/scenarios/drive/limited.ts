// Kafka's producer tool writes 1 KiB records as fast as it can to a drive of limited bandwidth. Each run has a new drive, node
// and topic, so the cost of growing the journal and of starting segments is counted. A run ends when the node has stopped and the
// filesystem is synced, so every deferred write is counted too.

import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { LoopDrive } from '../../harness/loop-drive.js';
import { kernelMeter, meter } from '../../harness/meters/processes.js';
import { guarantees } from '../../harness/node.js';
import { printMeasurement, runCountOf } from '../../harness/scenario.js';
import { perRun } from '../../harness/statistics.js';
import { syncFilesystem } from '../../harness/sync-filesystem.js';
import type { PersistentTool } from '../../load/kafka/java.js';
import { perfProduce, startProducer, writePayloads } from '../../load/kafka/perf-tools.js';
import { createTopic, storedSizeOf } from '../../load/kafka/topics.js';
import { isAvailable, type Peer } from '../../peers/outcome.js';
import { type DriveRun, numbersOf, type Setup } from './setup.js';

const recordSize = 1024;
/** Ten seconds of a drive of 60 MB/s, if a node writes 1.15 bytes for each byte. */
const recordCount = 500_000;
const warmUpCount = 100_000;
const topic = 'drive';

interface Workload {
  readonly partitions: number;
  readonly batchSize: number;
  readonly count: number;
}

interface Work extends Setup {
  readonly producer: PersistentTool;
  readonly payloads: string;
  readonly bytesPerSecond: number;
}

interface LimitedRun extends DriveRun {
  /** Time from the start of the producer until everything is on the drive. */
  readonly seconds: number;
  /** Bytes by which the journals grew. A node fills them with zeros, once in its life. */
  readonly journalGrowth: number;
}

export async function measureLimited(setup: Setup, cases: readonly string[], bytesPerSecond: number): Promise<void> {
  const workloads = new Map(cases.map((name) => [name, parseCase(name)]));
  const payloads = writePayloads(setup.context.directory, recordSize);
  const work = { ...setup, bytesPerSecond, payloads, producer: await startProducer(setup.jars) };
  // This run warms up the producer's JIT compiler, and shows whether this machine can provide the drive.
  const warmUp = await runOnNewDrive(work, { partitions: 1, batchSize: 128 << 10, count: warmUpCount });
  for (const [name, workload] of workloads) {
    if (isAvailable(warmUp)) await measureCase(work, name, workload);
    else printMeasurement('drive', name, warmUp);
  }
  work.producer.stop();
}

function parseCase(name: string): Workload {
  const [, partitions, batchKib] = /^(\d+) partitions (\d+) KiB$/.exec(name) ?? [];
  if (partitions === undefined) throw new Error(`unknown case "${name}": expected "N partitions N KiB" or "production CODEC"`);
  return { partitions: Number(partitions), batchSize: Number(batchKib) << 10, count: recordCount };
}

async function measureCase(work: Work, name: string, workload: Workload): Promise<void> {
  const { context, filesystem, bytesPerSecond } = work;
  const runs: LimitedRun[] = [];
  while (runs.length < runCountOf(context)) {
    const run = await runOnNewDrive(work, workload);
    if (!isAvailable(run)) throw new Error(run.unavailable);
    runs.push(run.value);
  }
  printMeasurement('drive', name, {
    ack: guarantees.fsync,
    drive: `${filesystem}, ${bytesPerSecond / 1e6} MB/s`,
    runs: runs.length,
    bandwidth_ratio: perRun(runs, ({ storedSize, seconds }) => storedSize / seconds / bytesPerSecond),
    device_busy_ratio: perRun(runs, ({ device, seconds }) => device.bytes / seconds / bytesPerSecond),
    ours_journal_growth_per_byte: perRun(runs, ({ journalGrowth, storedSize }) => journalGrowth / storedSize),
    ...numbersOf('ours', runs),
  });
}

export async function runOnNewDrive(work: Work, workload: Workload): Promise<Peer<LimitedRun>> {
  const drive = await LoopDrive.mount(join(work.context.directory, 'limited'), work);
  return isAvailable(drive) ? { value: await runOn(drive.value, work, workload).finally(drive.value.remove) } : drive;
}

async function runOn(drive: LoopDrive, work: Work, { partitions, batchSize, count }: Workload): Promise<LimitedRun> {
  const { context, producer, payloads } = work;
  const data = join(drive.path, 'data');
  const node = await work.startNode(data);
  const address = node.kafka;
  await createTopic(address, { name: topic, partitions, configs: context.topicConfigs });
  syncFilesystem(drive.path);
  const journalSizeBefore = journalSizeIn(data);
  const [startTime, written, spent, kernel] = [performance.now(), drive.meter(), meter(node.pid), kernelMeter()];
  const properties = { 'batch.size': String(batchSize) };
  const client = await perfProduce(producer, { address, topic, count, payloads, properties });
  const storedSize = await storedSizeOf(address, topic, partitions);
  const server = spent();
  await node.end();
  syncFilesystem(drive.path);
  const seconds = (performance.now() - startTime) / 1000;
  if (storedSize < count * recordSize)
    throw new Error(`${count} records were acknowledged, but only ${storedSize} bytes are stored`);
  const journalGrowth = journalSizeIn(data) - journalSizeBefore;
  return { client, server, kernelSeconds: kernel(), device: written(), storedSize, seconds, journalGrowth };
}

function journalSizeIn(data: string): number {
  const folder = join(data, 'journal');
  return readdirSync(folder).reduce((sum, name) => sum + statSync(join(folder, name)).size, 0);
}
