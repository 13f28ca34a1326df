import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';

const runner = fileURLToPath(new URL('../../dist/bench/runner.js', import.meta.url));

test('SIGHUP during compilation kills the compiler and removes the scratch directory', { timeout: 60_000 }, async () => {
  const folder = mkdtempSync(join(tmpdir(), 'millrace-runner-'));
  const [scratch, started] = [join(folder, 'scratch'), join(folder, 'started')];
  writeFileSync(join(folder, 'cargo'), `#!/bin/sh\necho $$ > ${started}\nexec sleep 600\n`, { mode: 0o755 });
  const env = { ...process.env, PATH: `${folder}:${process.env['PATH']}` };
  const child = spawn(process.execPath, [runner, '--scenario', 'cold-start', '--directory', scratch], { env, stdio: 'ignore' });
  const compiler = () => (existsSync(started) ? readFileSync(started, 'utf8').trim() : '');
  await expect.poll(compiler, { timeout: 20_000 }).not.toBe('');
  child.kill('SIGHUP');
  expect(await once(child, 'exit')).toEqual([130, null]);
  expect(readdirSync(scratch)).toEqual([]);
  await expect.poll(() => existsSync(`/proc/${compiler()}/cwd`)).toBe(false);
  rmSync(folder, { recursive: true });
});
