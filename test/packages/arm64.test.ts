import { execFile, execFileSync, spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { connect } from '@millrace/client';
import { schemaRegistry } from '@millrace/client/registry';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from 'vitest';
import { launch } from '../e2e/browser/chromium.js';
import { freePort, root } from '../support/cli/command-wrapper.js';
import { blocksOf } from '../support/cli/readme.js';
import { ProcessCluster } from '../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll, startNode } from '../support/node-process.mjs';
import { password, securityOptions } from '../support/security/secured-node.js';
import { checkState, type Login, valuesOf, writeState } from '../support/stored-state.js';
import { smallInternalTopics } from '../support/transactions.js';
import { releaseFile } from './release.js';

// Runs the arm64 packages on an x64 machine, under qemu-user, beside the x64 ones. That emulator has no io_uring, so the nodes use
// the thread pool, as they do in Docker. It also keeps x64's strong memory ordering, so it cannot show a missing barrier.

const execute = promisify(execFile);
const patience = { timeout: 120_000 };
const tarball = /linux.*\.tar\.gz$/;
/** Outside the clone, because Node would find the clone's packages in a parent folder. */
const scratch = mkdtempSync(join(tmpdir(), 'millrace-arm64-'));
const emulator = ['qemu-aarch64-static', '-L', '/usr/aarch64-linux-gnu'];
const programIn = (name: string) => ({ runtime: join(scratch, name, 'bin/node'), main: join(scratch, name, 'dist/cli/main.js') });
const programs = { x64: { ...programIn('x64'), launcher: [] }, arm64: { ...programIn('arm64'), launcher: emulator } };
type Program = (typeof programs)[keyof typeof programs];

removeDirectoriesAfterwards();
afterEach(killAll);
afterAll(() => rmSync(scratch, { recursive: true }));

beforeAll(() => {
  const archives = { x64: releaseFile(tarball), arm64: releaseFile(tarball, 'arm64'), npm: releaseFile(/^millrace-\d.*\.tgz$/) };
  for (const [name, file] of Object.entries(archives)) {
    mkdirSync(join(scratch, name));
    execFileSync('tar', ['--extract', '--file', file, '--strip-components=1', '--directory', join(scratch, name)]);
  }
});

/** Runs a program's Node.js in the clone, where `@millrace/client` resolves. */
function runNode({ launcher, runtime }: Program, ...args: string[]) {
  const [command = '', ...rest] = [...launcher, runtime, ...args];
  return execute(command, rest, { cwd: root, maxBuffer: 256 << 20 });
}

test('the .deb is for arm64, depends on the libraries of its Node.js, and has the binaries of the tarball', async () => {
  const [deb, folder] = [releaseFile(/\.deb$/, 'arm64'), await newDirectory()];
  const { stdout } = await execute('dpkg-deb', ['--field', deb, 'Architecture', 'Depends']);
  expect(stdout).toMatch(/^Architecture: arm64\nDepends: libc6 \(>= 2\.\d+\), libatomic1, libgcc-s1, libstdc\+\+6, passwd\n$/);
  await execute('dpkg-deb', ['--extract', deb, folder]);
  for (const file of ['bin/node', 'dist/millrace.node'])
    await execute('cmp', [join(folder, 'usr/lib/millrace/package', file), join(scratch, 'arm64', file)]);
  const { components } = JSON.parse(readFileSync(join(folder, 'usr/share/doc/millrace/sbom.cdx.json'), 'utf8'));
  const { stdout: version } = await runNode(programs.arm64, '--print', 'process.arch + "@" + process.versions.node');
  expect(components).toContainEqual(expect.objectContaining({ purl: `pkg:npm/node-linux-${version.trim()}` }));
});

test('the release refuses a Node.js that differs from the official download', async () => {
  const { stdout } = await runNode(programs.arm64, '--version');
  const [downloads, name] = [await newDirectory(), `node-${stdout.trim()}-linux-arm64`];
  const check = async (official: Program) => {
    const script = 'mkdir -p $0 $1/bin; cp $2 $1/bin; tar -cf - $1 | gzip -1 >$0/$1.tar.gz';
    await execute('sh', ['-ec', script, stdout.trim(), name, official.runtime], { cwd: downloads });
    return execute(join(root, '.ci/release'), ['check-node'], { env: { ...process.env, NODE_DOWNLOADS: `file://${downloads}` } });
  };
  expect((await check(programs.arm64)).stdout).toMatch(/^ok: /);
  await expect(check(programs.x64)).rejects.toThrow('SHA-256 of the official one: expected');
});

test("the README's page and service work with the npm package on arm64, which also runs their scripts", async () => {
  const port = String(await freePort());
  const url = `http://127.0.0.1:${port}`;
  const fromNpm = { ...programs.arm64, main: join(scratch, 'npm/bin/millrace.js') };
  const node = await startNode(await newDirectory(), ['--origins', url, ...smallInternalTopics], fromNpm);
  const scriptOf = (heading: string) => {
    const [source = ''] = blocksOf(heading, 'README.md', 'js');
    return ['--input-type=module', '--eval', source.replace('8000', port).replaceAll('127.0.0.1:9080', node.gateway)];
  };
  expect(await runNode(programs.arm64, ...scriptOf('A service'))).toEqual({ stdout: '{ cents: 750 }\n', stderr: '' });

  const [command = '', ...args] = [...emulator, programs.arm64.runtime, ...scriptOf('A live page')];
  const backend = spawn(command, args, { cwd: root, stdio: 'inherit' });
  onTestFinished(() => void backend.kill());
  await expect.poll(async () => (await fetch(url)).status, patience).toBe(200);
  const browser = await launch();
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  await page.goto(url);
  const shown = () => page.locator('pre').textContent();
  await expect.poll(shown, patience).toMatch(/^S1,[\d.]+ S2,[\d.]+$/);
  await expect.poll(shown, patience).not.toBe(await shown());
});

test('an arm64 node that is killed during writes returns every acknowledged record, once and in order', async () => {
  const data = await newDirectory();
  const acknowledged: string[] = [];
  for (let run = 0; ; run++) {
    const node = await startNode(data, [], programs.arm64);
    const client = await connect(node.gateway);
    await client.admin.ensureTopic('orders', { partitions: 1, configs: { 'segment.bytes': '1048576' } });
    const stored = await valuesOf(client, 'orders', 0);
    const wanted = new Set<string | null>(acknowledged);
    expect(stored.filter((value) => wanted.has(value))).toEqual(acknowledged);
    if (run === 3) return client.close();
    const producer = client.producer();
    const target = acknowledged.length + 500;
    let count = 0;
    const write = async () => {
      for (;;) {
        const value = `${run}-${count++}`.padEnd(4000, '.');
        await producer.send({ topic: 'orders', value });
        acknowledged.push(value);
      }
    };
    const writers = Promise.allSettled(Array.from({ length: 32 }, write));
    await expect.poll(() => acknowledged.length, patience).toBeGreaterThan(target);
    await node.kill('SIGKILL');
    await client.destroy();
    await writers;
  }
});

test("each architecture opens the other's data directory, after a clean stop and after a kill", async () => {
  const [data, security] = [await newDirectory(), await securityOptions()];
  const admin = { username: 'admin', password };
  const runs = [
    ['x64', 'SIGTERM'],
    ['arm64', 'SIGTERM'],
    ['x64', 'SIGKILL'],
    ['arm64', 'SIGKILL'],
    ['x64', 'SIGTERM'],
  ] as const;
  const written: string[] = [];
  for (const [architecture, signal] of runs) {
    const options = ['--kafka', 'SASL_PLAINTEXT://127.0.0.1:0', ...security, ...smallInternalTopics];
    const node = await startNode(data, options, programs[architecture]);
    const connectAs = (auth: Login = admin) => connect(node.gateway, { auth });
    const [client, registry] = [await connectAs(), schemaRegistry(node.url, { auth: admin })];
    await checkState(connectAs, registry, written);
    const name = `run${written.length}`;
    await writeState(client, registry, name);
    written.push(name);
    expect(await node.kill(signal)).toBe(signal === 'SIGTERM' ? 0 : null);
    await client.destroy();
  }
});

test('a cluster of both replicates every codec, whether the producer or the leader has compressed', async () => {
  const cluster = await ProcessCluster.plan(await newDirectory(), { options: smallInternalTopics });
  await Promise.all([cluster.start(1, programs.x64), cluster.start(2, programs.arm64), cluster.start(3, programs.x64)]);
  const client = await connect(cluster.gateways);
  const values = Array.from({ length: 200 }, (_, index) => `record ${index} `.repeat(index));
  const topics = [];
  for (const compression of ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const) {
    const byLeader = compression === 'none' ? 'uncompressed' : compression;
    for (const [topic, type, producer] of [
      [`producer-${compression}`, 'producer', client.producer({ compression })],
      [`leader-${compression}`, byLeader, client.producer({ compression: compression === 'lz4' ? 'zstd' : 'lz4' })],
    ] as const) {
      topics.push(topic);
      const configs = { 'compression.type': type, 'min.insync.replicas': '3' };
      await client.admin.createTopic(topic, { partitions: 3, replicationFactor: 3, configs });
      await Promise.all([0, 1, 2].flatMap((partition) => values.map((value) => producer.send({ topic, partition, value }))));
      for (const partition of [0, 1, 2]) expect(await valuesOf(client, topic, partition)).toEqual(values);
      const { partitions } = await client.admin.describeTopic(topic);
      expect(partitions.map(({ leaderId }) => leaderId).sort()).toEqual([1, 2, 3]);
    }
  }
  await client.close();
  await Promise.all(cluster.nodeIds.map((nodeId) => cluster.node(nodeId).kill('SIGKILL')));

  // Each architecture decodes the replicas that the other has stored.
  const dump = async (program: Program, nodeId: number) => {
    const { stdout } = await runNode(program, program.main, 'log', 'dump', cluster.dataOf(nodeId), '--json', '--records');
    const batches = stdout.trim().split('\n');
    return batches.map((line) => JSON.parse(line)).filter(({ topic }) => /^(producer|leader)-/.test(topic));
  };
  const [ofX64, ofArm64] = [await dump(programs.arm64, 1), await dump(programs.x64, 2)];
  for (const topic of topics) {
    for (const partition of [0, 1, 2]) {
      const [one, other] = [ofX64, ofArm64].map((batches) =>
        batches
          .filter((batch) => batch.topic === topic && batch.partition === partition)
          .map(({ base, crc, records }) => ({ base, crc, records })),
      );
      expect(one).toEqual(other);
      expect(one?.flatMap(({ records }) => records).map(({ value }) => value)).toEqual(values);
    }
  }
});
