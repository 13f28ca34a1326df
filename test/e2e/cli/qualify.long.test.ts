import { spawn } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { hostname, networkInterfaces } from 'node:os';
import { basename, join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { findProfile } from '../../../ts/cli/hardware-profiles.js';
import { exitCodes } from '../../../ts/model/exit-codes.js';
import { diskOf } from '../../../ts/native/block-devices.js';
import { runCommand, startCommand, waitForOutput } from '../../support/cli/command.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';

vi.setConfig({ testTimeout: 300_000 });
removeDirectoriesAfterwards();

/**
 * Starts after tune's idle second. It then keeps a core busy, and writes without pauses: on a fast drive, a fixed rate can be within
 * the share of its own writes that tune allows for the filesystem.
 */
const otherProgram = `setTimeout(() => {
  new worker_threads.Worker('for (;;);', { eval: true });
  const [file, bytes] = [fs.openSync('other', 'w'), Buffer.alloc(16 << 20)];
  for (;;) {
    fs.writeSync(file, bytes, { position: 0 });
    fs.fdatasyncSync(file);
  }
}, 3000)`;

test('tune warns, also in the profile, if another program uses the cores and the drive while it measures', async () => {
  const data = await newDirectory();
  const other = spawn(process.execPath, ['-e', otherProgram], { cwd: data, timeout: 240_000 });
  const { status, stderr } = await runCommand(['tune', '--data', data]).finally(() => other.kill());
  expect(status).toBe(0);
  for (const text of [stderr, String(findProfile(undefined, [data])?.profile.measured?.['warnings'])]) {
    expect(text).toMatch(/Other programs used [\d.]+ cores/);
    if (existsSync(`/sys/block/${diskOf(data)}`)) expect(text).toMatch(/read and wrote \d+ MB\/s/);
  }
});

/** Starts the command on two drives that already have a profile. */
async function startQualify() {
  const [drives, output] = [[await newDirectory(), await newDirectory()], await newDirectory()];
  for (const drive of drives) writeFileSync(join(drive, 'hardware-profile.json'), 'kept');
  const expectUnchanged = () => {
    for (const drive of drives) {
      expect(readdirSync(drive)).toEqual(['hardware-profile.json']);
      expect(readFileSync(join(drive, 'hardware-profile.json'), 'utf8')).toBe('kept');
    }
  };
  const command = startCommand(['qualify', '--data', drives.join(), '--quick', '--output', join(output, 'box')]);
  return { ...command, drives, output, expectUnchanged };
}

test('qualify writes a page and a valid profile that do not identify the host, and leaves the drives unchanged', async () => {
  const { result, drives, output, expectUnchanged } = await startQualify();
  const { status, stdout, stderr } = await result;
  expect(status, stderr).toBe(0);
  expect(stderr).toContain('step 3 of 3');
  expect(stdout).toMatch(/journal writes .*thread pool.*\n +segment writes .*thread pool.*\n.*\n +I\/O backend/);
  expect(stdout).toMatch(/^ +This host sustains +[\d,]+ records\/s.*\n +It is limited by .*\n +What to change .*record check/s);
  expectUnchanged();
  expect(readdirSync(output)).toEqual(['box.html', 'box.json']);
  const loads = ['steady', 'ingest', 'throughput', 'services', 'dashboard'].map((label) => ({
    label,
    generators: [{ host: 'this host' }],
  }));
  expect(findProfile(join(output, 'box.json'), [])?.profile).toMatchObject({
    name: 'box',
    isVerified: false,
    measured: { answer: { limit: expect.any(String) }, loads, drives: [{ path: 'drive 1' }, { path: 'drive 2' }] },
  });
  const names = [hostname(), '127.0.0.1', ...Object.keys(networkInterfaces()), ...drives.map((drive) => basename(drive))];
  for (const file of readdirSync(output)) {
    const text = readFileSync(join(output, file), 'utf8').replace(/"histogram": ".*"/g, '');
    expect(text).toContain('write cache');
    expect(names.filter((name) => new RegExp(`\\b${name}\\b`).test(text))).toEqual([]);
  }
});

test.each([
  ['tune', /step 2 of 3/],
  ['a load', /1,000 records\/s/],
])('Ctrl-C during %s leaves nothing behind', async (_, progress) => {
  const { child, result, output, expectUnchanged } = await startQualify();
  await waitForOutput(child.stderr, progress);
  child.kill('SIGINT');
  expect((await result).status).toBe(exitCodes.interrupted.code);
  expectUnchanged();
  expect(readdirSync(output)).toEqual([]);
});
