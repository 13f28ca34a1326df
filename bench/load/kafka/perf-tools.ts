import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { benchFolder } from '../../harness/bench-folder.js';
import { median } from '../../harness/statistics.js';
import { runTool } from '../../peers/tool.js';
import { PersistentTool, runJava, type ToolRun } from './java.js';

// Wrappers for Kafka's own performance tools, which drive both brokers.

export interface PerfProduce {
  readonly address: string;
  readonly topic: string;
  readonly count: number;
  /** Records per second. Without it, the tool sends as fast as it can. */
  readonly rate?: number | undefined;
  /** Initial records excluded from the rate and latencies, while the producer connects and partitions get their first files. */
  readonly warmUpCount?: number;
  /** Path of a file from which the tool picks a random line for each record. */
  readonly payloads: string;
  readonly properties?: Readonly<Record<string, string>>;
  /** A file with further client settings. The tool rejects a value with "=" on its command line. */
  readonly configFile?: string | undefined;
}

export interface PerfProduced extends ToolRun {
  readonly recordsPerSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

const secondsMax = 600;
/** Producer settings of the kafka-produce workloads (100 B and 1 KiB records). Idempotence is left at the client's default. */
const defaultProperties = { acks: 'all', 'batch.size': String(64 << 10), 'linger.ms': '5' } as const;

/** The producer setting that gives each record a key. */
export const randomKeys = { 'interceptor.classes': 'RandomKeys' } as const;
const consumerProgram = 'org.apache.kafka.tools.ConsumerPerformance';

/** Starts the producer tool. The caller must stop it. `randomKeys` needs a directory `classes`, into which it is compiled. */
export function startProducer(jars: string, classes?: string): Promise<PersistentTool> {
  if (classes !== undefined) {
    const source = join(benchFolder, 'load/kafka/RandomKeys.java');
    const failure = runTool('javac', ['-proc:none', '-cp', `${jars}/*`, '-d', classes, source], { secondsMax });
    if (failure !== undefined) throw new Error(failure);
  }
  return PersistentTool.start(jars, 'org.apache.kafka.tools.ProducerPerformance', classes);
}

/** Starts the consumer tool. The caller must stop it. */
export const startConsumer = (jars: string) => PersistentTool.start(jars, consumerProgram);

export async function perfProduce(producer: PersistentTool, options: PerfProduce): Promise<PerfProduced> {
  const { address, topic, count, rate = -1, warmUpCount = 0, payloads, properties, configFile } = options;
  const settings = Object.entries({ 'bootstrap.servers': address, ...defaultProperties, ...properties });
  const args = ['--topic', topic, '--num-records', String(count), '--throughput', String(rate), '--payload-file', payloads];
  if (warmUpCount > 0) args.push('--warmup-records', String(warmUpCount));
  if (configFile !== undefined) args.push('--command-config', configFile);
  const run = await producer.run(
    [...args, '--command-property', ...settings.map(([key, value]) => `${key}=${value}`)],
    secondsMax,
  );
  // The summary reads "600000 records sent, 241255.7 records/sec (23.01 MB/sec), 15.40 ms avg latency, 331.00 ms max
  // latency, 9 ms 50th, …". With a warm-up, a second summary follows for the "400000 steady state records sent".
  const summary = run.lines.findLast((line) => line.includes('ms 99th')) ?? '';
  const [sent = 0, recordsPerSecond = Number.NaN, p50Ms = Number.NaN, p99Ms = Number.NaN] = [
    /^(\d+) (?:steady state )?records sent/,
    / ([\d.]+) records\/sec/,
    / (\d+) ms 50th/,
    / (\d+) ms 99th/,
  ].map((pattern) => Number(pattern.exec(summary)?.[1]));
  const failures = run.lines.filter((line) => line.includes('Exception'));
  if (sent !== count - warmUpCount || failures.length > 0)
    throw new Error(`not all records were sent: ${failures[0] ?? summary}`);
  return { ...run, recordsPerSecond, p50Ms, p99Ms };
}

/**
 * Runs `kafka-e2e-latency`, which sends each record after the previous one has arrived, and returns its median in milliseconds.
 * The tool's summary rounds percentiles down to whole milliseconds, so this uses the exact latency that it prints for every
 * thousandth record. The first half of those is the warm-up.
 */
export async function perfEndToEnd(
  jars: string,
  address: string,
  topic: string,
  count: number,
  recordSize: number,
): Promise<number> {
  const options = { 'bootstrap-server': address, topic, 'num-records': count, 'producer-acks': 'all', 'record-size': recordSize };
  const args = Object.entries(options).flatMap(([name, value]) => [`--${name}`, String(value)]);
  const { lines } = await runJava(jars, 'org.apache.kafka.tools.EndToEndLatency', args, secondsMax);
  const samplesMs = lines.flatMap((line) => /^\d+\t([\d.]+)$/.exec(line)?.[1] ?? []).map(Number);
  if (samplesMs.length === 0) throw new Error(`kafka-e2e-latency printed no result: ${lines.slice(-5).join('\n')}`);
  return median(samplesMs.slice(samplesMs.length / 2));
}

export interface PerfConsumed extends ToolRun {
  readonly megabytesPerSecond: number;
}

/**
 * Consumes `count` records from the beginning, in a new group. The time to join it is excluded. `consumer` is a running tool, or
 * the directory of the jars for a fresh JVM.
 */
export async function perfConsume(
  consumer: PersistentTool | string,
  address: string,
  topic: string,
  count: number,
  configFile?: string,
): Promise<PerfConsumed> {
  const args = ['--bootstrap-server', address, '--topic', topic, '--num-records', String(count), '--hide-header'];
  // By default the tool gives up after 10 s without a record, and a first group join can take that long on a busy machine.
  args.push('--timeout', '60000');
  if (configFile !== undefined) args.push('--command-config', configFile);
  const run = await (typeof consumer === 'string'
    ? runJava(consumer, consumerProgram, args, secondsMax)
    : consumer.run(args, secondsMax));
  // The columns are: start, end, MB, MB/s, records, records/s, rebalance ms, fetch ms, fetch MB/s and fetch records/s.
  const cells = (run.lines.findLast((line) => line.split(', ').length === 10) ?? '').split(', ');
  const [records = Number.NaN, megabytesPerSecond = Number.NaN] = [cells[4], cells[8]].map(Number);
  if (!(records >= count)) throw new Error(`consumed only ${records} of ${count} records: ${run.lines.slice(-3).join('\n')}`);
  return { ...run, megabytesPerSecond: megabytesPerSecond * 1.048576 };
}

const letters = 'abcdefghijklmnopqrstuvwxyz0123456789';

/** Writes a deterministic file of `size`-byte lines and returns its path. */
export function writePayloads(directory: string, size: number): string {
  mkdirSync(directory, { recursive: true });
  const path = join(directory, `payloads-${size}`);
  // xorshift32: any uniform distribution will do.
  let random = 2463534242;
  const letter = () => {
    random ^= random << 13;
    random ^= random >>> 17;
    random ^= random << 5;
    return letters[(random >>> 0) % letters.length] ?? '';
  };
  const line = () => Array.from({ length: size }, letter).join('');
  writeFileSync(path, `${Array.from({ length: Math.ceil((1 << 20) / size) }, line).join('\n')}\n`);
  return path;
}
