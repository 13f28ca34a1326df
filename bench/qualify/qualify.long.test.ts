import { spawn, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import {
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { hostname, networkInterfaces, userInfo } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { dist, root } from '#paths';
import { createTopic, startMillrace } from '../harness/node.js';
import { readResults } from '../report/results-file.js';
import { processesIn } from './workspace.js';

let home: string;
let drives: readonly [string, string];
let before: readonly string[];

/** Lists everything on the drives, with each file's hash and modification time. */
function contents(): readonly string[] {
  const paths = drives.flatMap((drive) => readdirSync(drive, { recursive: true }).map((name) => join(drive, String(name))));
  return paths.toSorted().map((path) => {
    const status = lstatSync(path);
    return `${path} ${status.mtimeMs} ${status.isFile() ? createHash('sha256').update(readFileSync(path)).digest('hex') : ''}`;
  });
}

// The first drive is itself a stopped node's data directory. Both have what looks like the leftovers of earlier runs.
beforeAll(async () => {
  mkdirSync(join(root, 'target/scratch'), { recursive: true });
  home = mkdtempSync(join(root, 'target/scratch/drives-'));
  drives = [join(home, 'first-drive'), join(home, 'second drive')];
  const node = await startMillrace(drives[0], '--shards', '1');
  await createTopic(node, 'orders', 'fsync');
  await node.end();
  const deadPid = spawnSync('true').pid;
  for (const drive of drives) {
    for (const name of [`millrace-bench-${deadPid}`, 'millrace-qualify-AbC123', '.millrace-tune-AbC123', 'brokers', 'data']) {
      mkdirSync(join(drive, name), { recursive: true });
      writeFileSync(join(drive, name, 'file'), name);
    }
    symlinkSync('data', join(drive, 'millrace-qualify-link'));
    writeFileSync(join(drive, 'millrace.config.json'), 'a node that reads this does not start');
  }
  before = contents();
});
afterAll(() => rmSync(home, { recursive: true, force: true }));

function start(...options: string[]) {
  const args = [join(dist, 'bench/qualify/qualify.js'), '--data', drives.join(), ...options];
  // A node that inherits this variable does not start either.
  const child = spawn(process.execPath, args, { cwd: drives[0], env: { ...process.env, MILLRACE_NODE_ID: 'none' } });
  const command = { child, output: '', status: once(child, 'close').then(([status]) => status as number) };
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (command.output += text));
  return command;
}

function expectNothingLeft(): void {
  expect(processesIn(drives)).toEqual([]);
  expect(contents()).toEqual(before);
}

/** Returns the entries of the command's own directory on the second drive, or of a folder in it. */
function entriesOf(folder: string): readonly string[] {
  const own = readdirSync(drives[1]).find((name) => /^millrace-qualify-(?!AbC123|link)/.test(name)) ?? 'none';
  const path = join(drives[1], own, folder);
  return existsSync(path) ? readdirSync(path) : [];
}

test('a quick run compares both brokers, changes no existing file, and writes files that do not identify the host', async () => {
  const command = start('--quick', '--name', 'box');
  const status = await command.status;
  const files = [...command.output.matchAll(/^Wrote (.*)$/gm)].map(([, path = '']) => path);
  const [report = '', results = '', profile = ''] = files;
  try {
    expect(status, command.output).toBe(0);
    expectNothingLeft();
    expect(readFileSync(report, 'utf8')).toMatch(/Not verified.*quick run.*\| Produce 1 KiB \| [\d.]+ \| [\d.]+ \| [\d.]+ \|/s);
    expect(readFileSync(report, 'utf8')).not.toMatch(/\| - \| - \|$|NaN|undefined/m);
    expect(readResults(results)).toMatchObject({ isQuick: true, measurements: Array(5).fill({ verdict: 'no goal' }) });

    const addresses = Object.values(networkInterfaces()).flatMap((each = []) => each.map(({ address }) => address));
    const text = files.map((file) => readFileSync(file, 'utf8').replace(/"histogram": ".*"/g, '')).join('\n');
    const names = [hostname(), userInfo().username, ...addresses, basename(home), 'millrace-qualify', 'relatime'];
    expect(names.filter((name) => new RegExp(`\\b${RegExp.escape(name)}\\b`).test(text))).toEqual([]);
    expect([root, '/dev/'].filter((path) => text.includes(path))).toEqual([]);

    const node = await startMillrace([join(home, 'one'), join(home, 'two')].join(), '--profile', profile);
    await createTopic(node, 'orders', 'fsync').finally(() => node.end());
  } finally {
    if (profile !== '') rmSync(dirname(dirname(profile)), { recursive: true });
  }
}, 900_000);

test.each([
  ['SIGTERM', 'millrace qualify has a node', () => entriesOf('').some((name) => entriesOf(name).includes('data'))],
  [
    'SIGINT',
    'both brokers use the second drive',
    () => entriesOf('brokers/data').length > 0 && entriesOf('brokers/kafka-logs').some((name) => name.startsWith('produced-')),
  ],
] as const)('%s while %s leaves no file and no process', async (signal, _, isReached) => {
  const command = start('--quick');
  try {
    await expect.poll(isReached, { timeout: 240_000 }).toBe(true);
  } finally {
    command.child.kill(signal);
  }
  expect(await command.status).toBe(130);
  expectNothingLeft();
});

test('refuses the name of an existing profile, a missing directory, the directory of a broker, and tmpfs', async () => {
  const kafka = join(home, 'kafka');
  mkdirSync(kafka);
  writeFileSync(join(kafka, 'meta.properties'), '');
  const node = await startMillrace(join(home, 'live'), '--shards', '1');
  const named = start('--name', 'laptop');
  const misplaced = start('--data', [...['missing', 'live', 'kafka'].map((name) => join(home, name)), '/dev/shm'].join());
  expect(await Promise.all([named.status, misplaced.status]).finally(() => node.end())).toEqual([2, 2]);
  expect(named.output).toContain('hardware-profiles/laptop.json exists');
  expect(misplaced.output).toMatch(/missing does not exist.*\n.*live is the data directory of a running node.*\n.*of Kafka/);
  expect(misplaced.output).toContain('/dev/shm is in memory');
  expectNothingLeft();
});
