import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { version } from '#ts/broker/version';
import { installedNpmPackages } from '../../bench/peers/installed.js';
import { freePort, root } from '../support/cli/command-wrapper.js';
import { releaseFile } from './release.js';

// The rehearsal of a release: the workflow's own script publishes dist/release to Verdaccio on loopback, and a user without a
// compiler installs from there. The tests run in order.

const execute = promisify(execFile);
const names = ['@millrace/client', '@millrace/streams', '@millrace/connect', 'millrace'];
const patience = { timeout: 240_000, interval: 200 };
/** Outside the clone, because Node would find the clone's packages in a parent folder. */
const scratch = mkdtempSync(join(tmpdir(), 'millrace-registry-'));
const newFolder = () => mkdtempSync(join(scratch, 'folder-'));
/** The test's environment, without the settings that `npm run` passes to its scripts. */
const inherited = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^npm_/i.test(name)));
let verdaccio: ChildProcess;
let registry: string;
let token: string;

beforeAll(async () => {
  const home = await installedNpmPackages(join(root, 'test/packages/verdaccio'));
  const { stdout: upstream } = await execute('npm', ['config', 'get', 'registry'], { cwd: scratch });
  // Our own names never go to the upstream registry, where they could belong to a stranger.
  const own = { access: '$all', publish: '$authenticated' };
  const config = {
    storage: 'storage',
    auth: { htpasswd: { file: 'htpasswd' } },
    uplinks: { upstream: { url: upstream.trim() } },
    packages: { millrace: own, '@millrace/*': own, '**': { access: '$all', proxy: 'upstream' } },
    max_body_size: '50mb',
    web: { enable: false },
  };
  writeFileSync(join(scratch, 'verdaccio.yaml'), JSON.stringify(config));
  registry = `http://127.0.0.1:${await freePort()}/`;
  const args = ['--config', join(scratch, 'verdaccio.yaml'), '--listen', registry];
  verdaccio = spawn(join(home, 'node_modules/.bin/verdaccio'), args, { stdio: ['ignore', 'ignore', 'inherit'] });
  await vi.waitFor(() => fetch(`${registry}-/ping`), patience);
  const body = JSON.stringify({ name: 'owner', password: 'owner-password' });
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(`${registry}-/user/org.couchdb.user:owner`, { method: 'PUT', headers, body });
  ({ token } = (await response.json()) as { token: string });
});

afterAll(async () => {
  if (verdaccio?.kill()) await once(verdaccio, 'exit');
  rmSync(scratch, { recursive: true });
});

function publish(variables: NodeJS.ProcessEnv, ...folder: string[]) {
  const env = { ...inherited, NPM_REGISTRY: registry, NPM_TOKEN: token, DRY_RUN: 'false', ...variables };
  return execute(join(root, '.ci/release'), ['publish-npm', ...folder], { env });
}

async function distTagsOf(name: string): Promise<Record<string, string> | undefined> {
  const response = await fetch(`${registry}${name}`);
  return ((await response.json()) as { 'dist-tags'?: Record<string, string> })['dist-tags'];
}

/** Packs our four names with no content but a manifest. */
async function emptyRelease(manifest: object): Promise<string> {
  const folder = newFolder();
  const sources = names.map((name) => {
    const source = newFolder();
    writeFileSync(join(source, 'package.json'), JSON.stringify({ name, ...manifest }));
    return source;
  });
  await execute('npm', ['pack', ...sources], { cwd: folder, env: inherited });
  return folder;
}

describe('publishing', () => {
  test('a dry run publishes nothing, and a run without a token says what to set up', async () => {
    expect((await publish({ DRY_RUN: 'true' })).stdout).toContain(`+ millrace@${version}`);
    await expect(publish({ NPM_TOKEN: '' })).rejects.toThrow(/npm refused @millrace\/client.*releasing\.md/);
    expect(await Promise.all(names.map(distTagsOf))).toEqual(names.map(() => undefined));
  });

  test('a run that has failed halfway is completed by the next', async () => {
    const partial = newFolder();
    cpSync(releaseFile(/^millrace-client/), join(partial, 'millrace-client-1.tgz'));
    await expect(publish({}, partial)).rejects.toThrow(/millrace-streams/);
    const { stdout } = await publish({});
    expect(stdout.trim().split('\n')).toEqual([
      `@millrace/client@${version} is already published`,
      ...names.slice(1).map((name) => `+ ${name}@${version}`),
    ]);
  });

  test("a version that another repository has published does not count as this one's", async () => {
    const other = await emptyRelease({ version, repository: { url: 'git+https://example.com/other.git' } });
    await expect(publish({}, other)).rejects.toThrow('was published from another repository');
  });
});

describe('a user with only Node.js', () => {
  const project = newFolder();
  let env: NodeJS.ProcessEnv;
  const run = async (command: string, ...args: string[]) => (await execute(command, args, { cwd: project, env })).stdout;

  beforeAll(async () => {
    const bin = join(scratch, 'bin');
    mkdirSync(bin);
    for (const name of ['node', 'npm', 'npx', 'sh', 'rm']) {
      const { stdout } = await execute('sh', ['-c', `command -v ${name}`]);
      symlinkSync(realpathSync(stdout.trim()), join(bin, name));
    }
    env = { PATH: bin, HOME: newFolder(), npm_config_registry: registry, npm_config_audit: 'false' };
  });

  test('starts a node with npx in an empty folder, which returns a record and serves the console', async () => {
    const cwd = newFolder();
    const ports = { MILLRACE_KAFKA: '127.0.0.1:0', MILLRACE_GATEWAY: '127.0.0.1:0' };
    const npx = spawn('npx', ['--yes', 'millrace', 'start'], { cwd, env: { ...env, ...ports }, detached: true });
    const closed = once(npx, 'close');
    // Ctrl-C signals the whole process group.
    onTestFinished(async () => {
      if (npx.pid !== undefined && npx.exitCode === null) process.kill(-npx.pid, 'SIGINT');
      await closed;
    });
    let [output, log] = ['', ''];
    npx.stdout.on('data', (chunk) => (output += chunk));
    npx.stderr.on('data', (chunk) => (log += chunk));
    await vi.waitUntil(() => output.includes('\n') || npx.exitCode !== null, patience);
    expect(output, log).toContain('"ready":true');
    const { gateway } = JSON.parse(output);

    const script = 'echo hello | npx millrace produce greetings && npx millrace consume greetings --from beginning --max 1';
    const { stdout } = await execute('sh', ['-c', script], { cwd, env: { ...env, MILLRACE_BOOTSTRAP: new URL(gateway).host } });
    expect(stdout).toMatch(/^hello$/m);
    const [, consoleScript = ''] = /<script[^>]* src="([^"]+)"/.exec(await (await fetch(gateway)).text()) ?? [];
    for (const path of [consoleScript, '/sdk.js']) {
      expect((await fetch(new URL(path, gateway))).headers.get('content-type')).toContain('javascript');
    }
  });

  test('installs the SDK and the broker, with no install script and no repackaging of uWebSockets.js', async () => {
    writeFileSync(join(project, 'package.json'), '{"type":"module"}');
    await run('npm', 'install', '@millrace/client', 'millrace');
    expect(readFileSync(join(project, 'package-lock.json'), 'utf8')).not.toMatch(/hasInstallScript|@uwsjs/);
    expect(await run('npx', 'millrace', '--version')).toContain(version);
  });

  /** Valid as JavaScript and as TypeScript. */
  const applicationTest = `
    import assert from 'node:assert/strict';
    import { test } from 'node:test';
    import { connect, defineTopic } from '@millrace/client';
    import { startBroker } from '@millrace/client/testing';

    test('an order comes back', async () => {
      const orders = defineTopic('orders');
      const broker = await startBroker({ topics: [orders] });
      const client = await connect(broker.gateway);
      await client.producer({ compression: 'zstd' }).send({ topic: orders, value: { pears: 3 } });
      for await (const { value } of client.consumer({ topics: [orders], from: 'beginning' })) {
        assert.deepEqual(value, { pears: 3 });
        break;
      }
      await client.close();
      await broker.stop();
    });`;

  test('runs a test with startBroker, which also type-checks', async () => {
    for (const file of ['orders.js', 'orders.ts']) writeFileSync(join(project, file), applicationTest);
    expect(await run('node', '--test', '--test-reporter=tap', 'orders.js')).toContain('# pass 1');
    const options = ['--noEmit', '--strict', '--target', 'es2023', '--module', 'nodenext', '--types', 'node'];
    const types = ['--typeRoots', join(root, 'node_modules/@types')];
    expect(await run('node', join(root, 'node_modules/.bin/tsc'), ...options, ...types, 'orders.ts')).toBe('');
  });

  const command = 'node_modules/.bin/millrace';

  test.each([
    ['darwin', 'arm64'],
    ['win32', 'x64'],
  ])('can install both for %s %s, and is told to use containers where Node.js reports that system', async (platform, arch) => {
    await run('npm', 'ci', `--os=${platform}`, `--cpu=${arch}`);
    const preload = join(scratch, 'system.cjs');
    writeFileSync(
      preload,
      `Object.defineProperties(process, { platform: { value: '${platform}' }, arch: { value: '${arch}' } });`,
    );
    const advice = new RegExp(`needs Linux on .* this system is ${platform} ${arch}\\.\n.*docker compose up`);
    await expect(run('node', '--require', preload, command, 'start')).rejects.toThrow(advice);
    const status = `const broker = await (await import('@millrace/client/testing')).startBroker();
      const args = ['--require', '${preload}', '${command}', 'cluster', 'status', '--wait', '--bootstrap', broker.gateway];
      process.stdout.write((await import('node:child_process')).execFileSync(process.execPath, args));
      await broker.stop();`;
    expect(await run('node', '--input-type=module', '--eval', status)).toContain('health: healthy');
    const script = "await (await import('@millrace/client/testing')).startBroker()";
    await expect(run('node', '--require', preload, '--input-type=module', '--eval', script)).rejects.toThrow(
      /needs Linux.*WSL 2/,
    );
  });

  test('is told which glibc the broker needs, if the addon asks for a newer one than the system has', async () => {
    const addon = join(project, 'node_modules/millrace/dist/millrace.node');
    writeFileSync(addon, readFileSync(addon, 'latin1').replace('GLIBC_2.34', 'GLIBC_9.34'), 'latin1');
    await expect(run(command, 'start')).rejects.toThrow(/glibc 2\.\d+ or later.*GLIBC_9\.34.*docker compose up/s);
  });
});

test('a release becomes latest, a pre-release only next, and a patch of an older release neither', async () => {
  const tags = { latest: '998.0.0', next: '999.0.0-rc.1', 'release-997.4': '997.4.1' };
  for (const version of Object.values(tags)) await publish({}, await emptyRelease({ version }));
  expect(await Promise.all(names.map(distTagsOf))).toEqual(names.map(() => tags));
});
