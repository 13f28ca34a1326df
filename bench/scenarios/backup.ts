// The rate of `millrace backup create` and `restore`, compared with `rclone copy` of the same objects between a folder and the same
// SeaweedFS server. Each is timed from the start of its process. Both check checksums, and a download ends with its data on disk.
// ```
// node dist/bench/scenarios/backup.js --directory DIR --case upload [--quick]
// ```
import { execFile, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import * as sdk from '@millrace/client';
import { cliMain } from '#paths';
import { defaultEnvironment } from '../harness/child-server.js';
import { startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, printMissingDependency, runCountOf } from '../harness/scenario.js';
import { interleave, ratiosPerRun } from '../harness/statistics.js';
import { syncFilesystem } from '../harness/sync-filesystem.js';
import { installedCondaProgram } from '../peers/installed.js';
import { startSeaweedFs } from '../peers/seaweedfs.js';

interface Variant {
  /** MB per second, for each run. */
  readonly rates: number[];
  upload(prefix: string): Promise<unknown>;
  restore(): Promise<unknown>;
  /** Deletes what `restore` brings back. */
  clear(): unknown;
}

const context = parseScenarioContext();
if (context.case !== 'upload' && context.case !== 'restore')
  throw new Error(`unknown case "${context.case}": expected upload or restore`);
const topic = 'events';
const partitions = 4;
const valueSize = 1024;
const mebibytes = context.isQuick ? 64 : 1024;
const folder = join(context.directory, 'files');

if (spawnSync('micromamba', ['--version']).status !== 0) {
  printMissingDependency(context, 'backup', 'no S3 server: micromamba is needed to install SeaweedFS');
  process.exit(0);
}
const rcloneProgram = await installedCondaProgram('rclone', 'rclone');
const s3 = await startSeaweedFs(join(context.directory, 's3'));
const node = await startMillrace(join(context.directory, 'data'));
const client = await sdk.connect(node.address);
// rclone refuses to start with a CA bundle for the AWS SDK, and plain HTTP needs none.
const env = { ...defaultEnvironment(), ...s3.env, AWS_CA_BUNDLE: undefined };
const run = (file: string, args: readonly string[]) => promisify(execFile)(file, args, { env });

function backup(...args: readonly string[]) {
  const addresses = ['--endpoint', s3.endpoint, '--bootstrap', node.address];
  return run(process.execPath, [cliMain, 'backup', ...args, ...addresses, '--json']);
}

function copyWithRclone(from: string, to: string) {
  const server = ['--s3-provider', 'SeaweedFS', '--s3-endpoint', s3.endpoint, '--s3-env-auth', '--s3-no-check-bucket'];
  return run(rcloneProgram, ['copy', from, to, ...server]);
}

/** The values are random, so that the server cannot compress them. */
async function fill(): Promise<void> {
  await client.admin.createTopic(topic, { partitions });
  const producer = client.producer();
  for (let count = 0; count < mebibytes; count++) {
    const values = randomBytes(2 ** 20);
    for (let at = 0; at < values.length; at += valueSize) {
      await producer.write({ topic, partition: count % partitions, value: values.subarray(at, at + valueSize) });
    }
  }
  await producer.close();
}

const ours: Variant = {
  rates: [],
  upload: (prefix) => backup('create', '--to', `s3://${s3.bucket}/ours-${prefix}`),
  restore: () => backup('restore', '--from', `s3://${s3.bucket}/original`),
  clear: () => client.admin.deleteTopic(topic),
};

const rclone: Variant = {
  rates: [],
  upload: (prefix) => copyWithRclone(folder, `:s3:${s3.bucket}/rclone-${prefix}`),
  restore: () => copyWithRclone(`:s3:${s3.bucket}/original`, folder),
  clear: () => rmSync(folder, { recursive: true }),
};

async function measureSeconds(variant: Variant): Promise<number> {
  if (context.case === 'restore') await variant.clear();
  syncFilesystem(context.directory);
  const startMs = performance.now();
  if (context.case === 'upload') await variant.upload(String(variant.rates.length));
  else await variant.restore().then(() => syncFilesystem(context.directory));
  return (performance.now() - startMs) / 1000;
}

await fill();
const copiedMb = JSON.parse((await backup('create', '--to', `s3://${s3.bucket}/original`)).stdout).size / 1e6;
await rclone.restore();
await interleave([ours, rclone], runCountOf(context), async (variant) => {
  variant.rates.push(copiedMb / (await measureSeconds(variant)));
});
printMeasurement('backup', context.case, {
  peer: 'rclone: the same objects, between a folder and the same SeaweedFS server',
  runs: ours.rates.length,
  copied_mb: copiedMb,
  ours_mb_per_s: ours.rates,
  rclone_mb_per_s: rclone.rates,
  rate_ratio: ratiosPerRun(ours.rates, rclone.rates, (rate) => rate),
});
await client.close();
await node.end();
await s3.stop();
