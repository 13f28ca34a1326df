// kcat reads a partition that is only in the bucket, and rclone downloads the same objects. The case is the delay
// that is added to every request. The partition is four times the size of the node's cache, so every run is cold.
// ```
// node dist/bench/scenarios/tiered-read.js --directory DIR --case "30 ms" [--quick]
// ```
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import * as sdk from '@millrace/client';
import { startServer } from '../harness/child-server.js';
import { meter } from '../harness/meters/processes.js';
import { metricOf, startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, sleep } from '../harness/scenario.js';
import { interleave, perRun, ratiosPerRun } from '../harness/statistics.js';
import { installedCondaProgram } from '../peers/installed.js';
import { startSeaweedFs } from '../peers/seaweedfs.js';

const topic = 'tiered';
const recordSize = 64 << 10;
const uploadSecondsMax = 200;

const context = parseScenarioContext();
const delayMs = Number.parseInt(context.case, 10);
if (Number.isNaN(delayMs)) throw new Error(`unknown case "${context.case}": expected a delay, such as "30 ms"`);
const totalSize = context.isQuick ? 96 << 20 : 1 << 30;
const recordsCount = totalSize / recordSize;
const downloads = join(context.directory, 'downloads');

/** Writes incompressible records, and waits until all of them have left the disk. */
async function fill(): Promise<void> {
  const client = await sdk.connect(node.address);
  const configs = { 'remote.storage.enable': 'true', 'segment.bytes': String(256 << 20) };
  await client.admin.createTopic(topic, { partitions: 1, configs });
  const producer = client.producer();
  for (let count = 0; count < recordsCount; count += 64)
    await Promise.all(Array.from({ length: 64 }, () => producer.send({ topic, value: randomBytes(recordSize) })));
  await client.admin.alterTopicConfigs(topic, { 'local.retention.ms': '1' });
  const waited = meter(process.pid);
  while ((await client.admin.describeTopic(topic)).usage[0]?.tiering?.localStartOffset !== recordsCount) {
    if (waited().wallSeconds > uploadSecondsMax) throw new Error(`${topic} was not uploaded within ${uploadSecondsMax} s`);
    await sleep(100);
  }
  await client.close();
}

/** Reads every record with librdkafka's default limits, and prints only the offsets. */
async function consume(): Promise<void> {
  const args = ['-C', '-b', node.kafka, '-t', topic, '-p', '0', '-o', '0', '-c', String(recordsCount), '-f', '%o,'];
  const { stdout } = await promisify(execFile)('kcat', args);
  if (!stdout.endsWith(`,${recordsCount - 1},`)) throw new Error(`kcat did not reach offset ${recordsCount - 1}`);
}

function rclone(...args: string[]): Promise<unknown> {
  const remote = ['--config', '', '--s3-provider', 'SeaweedFS', '--s3-env-auth', '--s3-endpoint', endpoint];
  return promisify(execFile)(rcloneProgram, [...args, ...remote], { env: s3.env });
}

function startDelayProxy() {
  const program = fileURLToPath(new URL('../load/delay-proxy.js', import.meta.url));
  return startServer({
    file: process.execPath,
    args: [program, s3.endpoint, String(delayMs)],
    isReady: (line) => /^\d+$/.test(line),
  });
}

const rcloneProgram = await installedCondaProgram('rclone', 'rclone');
const s3 = await startSeaweedFs(join(context.directory, 's3'));
const proxy = delayMs === 0 ? undefined : await startDelayProxy();
const endpoint = proxy === undefined ? s3.endpoint : `http://127.0.0.1:${proxy.ready}`;
Object.assign(process.env, s3.env);
const bucket = ['--remote-storage', `s3://${s3.bucket}`, '--remote-storage-endpoint', endpoint];
const node = await startMillrace(join(context.directory, 'data'), ...bucket);
await fill();

type Run = ReturnType<ReturnType<typeof meter>>;
const variantOf = (run: () => Promise<unknown>) => ({ run, runs: [] as Run[] });
const ours = variantOf(consume);
const copying = variantOf(() => rclone('copy', `:s3:${s3.bucket}`, downloads));
const discarding = variantOf(() => rclone('hashsum', 'crc32', '--download', `:s3:${s3.bucket}`));
await interleave([ours, copying, discarding], runCountOf(context), async ({ run, runs }) => {
  const spent = meter(node.pid);
  await run();
  runs.push(spent());
  rmSync(downloads, { recursive: true, force: true });
});

const readSize = totalSize * ours.runs.length;
if ((await metricOf(node, 'millrace_tier_downloaded_bytes_total')) < readSize) throw new Error('some reads were not cold');
const rate = ({ wallSeconds }: Run) => totalSize / 1e6 / wallSeconds;
printMeasurement('tiered-read', context.case, {
  peer: 'rclone copy with its defaults, into the page cache',
  runs: ours.runs.length,
  ours_mb_per_s: perRun(ours.runs, rate),
  rclone_mb_per_s: perRun(copying.runs, rate),
  rclone_discarding_mb_per_s: perRun(discarding.runs, rate),
  rate_ratio: ratiosPerRun(ours.runs, copying.runs, rate),
  ours_cpu_per_gb: perRun(ours.runs, ({ cpuSeconds }) => cpuSeconds / (totalSize / 1e9)),
  ours_gets_per_8_mib: (await metricOf(node, 'millrace_tier_requests_total', 'GET')) / (readSize / (8 << 20)),
});
await node.end();
await Promise.all([proxy?.end(), s3.stop()]);
