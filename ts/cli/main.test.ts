import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdtempSync, openSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';

const main = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url));

test('a usage error exits with 2 and writes only to stderr', () => {
  const { status, stdout, stderr } = spawnSync(process.execPath, [main, 'docter'], { encoding: 'utf8' });
  expect({ status, stdout }).toEqual({ status: 2, stdout: '' });
  expect(stderr).toContain('did you mean doctor?');
});

test('a closed stdout pipe is not an error', async () => {
  const child = spawn(process.execPath, [main, '--help'], { stdio: ['ignore', 'pipe', 'pipe'] });
  child.stdout.destroy();
  let stderrText = '';
  child.stderr.setEncoding('utf8').on('data', (chunk: string) => {
    stderrText += chunk;
  });
  const [code] = await once(child, 'close');
  expect({ code, complaint: stderrText }).toEqual({ code: 0, complaint: '' });
});

test('reports a full stdout device and exits with 1', () => {
  const full = openSync('/dev/full', 'w');
  const { status, stderr } = spawnSync(process.execPath, [main, '--help'], { encoding: 'utf8', stdio: ['ignore', full, 'pipe'] });
  expect({ status, stderr }).toEqual({ status: 1, stderr: 'millrace: stdout: ENOSPC: no space left on device, write\n' });
  // The exit code is still correct when stderr cannot be written.
  expect(spawnSync(process.execPath, [main, 'docter'], { stdio: ['ignore', 'ignore', full] }).status).toBe(2);
  closeSync(full);
});

test('reports unreadable stdin and exits with 1', () => {
  const data = mkdtempSync(join(tmpdir(), 'millrace-'));
  const unreadable = openSync(join(data, 'input'), 'w');
  const args = [main, 'log', 'append', '--data', join(data, 'data')];
  const { status, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8', stdio: [unreadable, 'pipe', 'pipe'] });
  closeSync(unreadable);
  rmSync(data, { recursive: true });
  expect({ status, stderr }).toEqual({ status: 1, stderr: 'millrace: stdin: EBADF: bad file descriptor, read\n' });
});

test('an offline command resolves the data directory the same way as a node', () => {
  const folder = mkdtempSync(join(tmpdir(), 'millrace-'));
  writeFileSync(join(folder, 'millrace.config.json'), '{ "data": "./of-file" }');
  const append = (env: NodeJS.ProcessEnv, ...options: readonly string[]) => {
    const args = [main, 'log', 'append', '--journal', '1MiB', ...options];
    expect(spawnSync(process.execPath, args, { cwd: folder, env: { ...process.env, ...env }, input: 'a line\n' }).status).toBe(0);
  };
  append({});
  append({ MILLRACE_DATA: 'of-environment' });
  append({ MILLRACE_DATA: 'of-environment' }, '--data', 'of-option');
  const created = readdirSync(folder);
  rmSync(folder, { recursive: true });
  expect(created.sort()).toEqual(['millrace.config.json', 'of-environment', 'of-file', 'of-option']);
});

test('a broken invariant exits with 13 and prints a stack trace', () => {
  const data = mkdtempSync(join(tmpdir(), 'millrace-'));
  // Set the clock to before year 0, which is not a valid record timestamp.
  const clock = ['--import', 'data:text/javascript,Date.now = () => -1e14'];
  const args = [...clock, main, 'log', 'append', '--journal', '1MiB', '--data', join(data, 'data')];
  const { status, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8', input: 'a line\n' });
  rmSync(data, { recursive: true });
  expect({ status, stderr }).toEqual({ status: 13, stderr: expect.stringMatching(/BrokenInvariant: a timestamp .*\n +at /) });
});

test('Ctrl-C exits with 130', async () => {
  const script = `
    process.argv = [process.execPath, ${JSON.stringify(main)}, 'doctor'];
    process.on('newListener', (name) => { if (name === 'SIGINT') console.log('listening'); });
    await import(${JSON.stringify(main)});`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', script], { stdio: ['ignore', 'pipe', 'inherit'] });
  await once(child.stdout, 'data');
  child.kill('SIGINT');
  const [code] = await once(child, 'exit');
  expect(code).toBe(130);
});
