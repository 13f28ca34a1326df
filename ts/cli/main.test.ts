import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdtempSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';

const main = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url));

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

test('an offline command resolves the data directory the same way as a node', () => {
  const folder = mkdtempSync(join(tmpdir(), 'millrace-'));
  writeFileSync(join(folder, 'millrace.config.json'), '{ "data": "./of-file" }');
  const examined = (env: NodeJS.ProcessEnv, ...options: readonly string[]) => {
    const args = [main, 'doctor', '--json', ...options];
    const { stdout } = spawnSync(process.execPath, args, { cwd: folder, env: { ...process.env, ...env }, encoding: 'utf8' });
    return basename(JSON.parse(stdout).facts.dataDirectory);
  };
  const environment = { MILLRACE_DATA: 'of-environment' };
  const named = [examined({}), examined(environment), examined(environment, '--data', 'of-option')];
  rmSync(folder, { recursive: true });
  expect(named).toEqual(['of-file', 'of-environment', 'of-option']);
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
