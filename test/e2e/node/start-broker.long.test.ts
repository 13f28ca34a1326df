import { execFile } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { startBroker } from '@millrace/client/testing';
import { expect, test } from 'vitest';
import { root } from '../../support/cli/command-wrapper.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';

removeDirectoriesAfterwards();

const guide = readFileSync(join(root, 'docs/testing-an-application.md'), 'utf8');
const [application = '', tests = '', accessTests = '', ...others] = [...guide.matchAll(/```js\n([\s\S]*?)```/g)].map(
  ([, code]) => code,
);

/** Runs Node in a new project, which finds its packages in the clone. Returns its output once no broker's directory is left. */
async function runProject(files: Readonly<Record<string, string>>, ...args: readonly string[]): Promise<string> {
  const cwd = await newDirectory();
  const temporary = join(cwd, 'tmp');
  mkdirSync(temporary);
  for (const [name, text] of Object.entries({ ...files, 'package.json': '{"type":"module"}' }))
    writeFileSync(join(cwd, name), text);
  const env = { ...process.env, TMPDIR: temporary, NO_COLOR: '1' };
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd, env });
  const left = () => readdirSync(temporary).filter((name) => name.startsWith('millrace'));
  await expect.poll(left, { timeout: 30_000 }).toEqual([]);
  return stdout;
}

test.each(['forks', 'threads'])("the guide's tests pass in parallel files, with vitest's pool %s", async (pool) => {
  expect(others).toEqual([]);
  const files = {
    'vitest.config.js': 'export default {};',
    'billing.js': application,
    'billing.test.js': tests,
    'access.test.js': accessTests,
    // This copy never stops its brokers.
    'careless.test.js': tests.replace('await broker.stop();', ''),
  };
  const options = [`--pool=${pool}`, '--maxWorkers=2', '--testTimeout=30000', '--hookTimeout=30000'];
  const output = await runProject(files, join(root, 'node_modules/vitest/vitest.mjs'), 'run', ...options);
  expect(output).toMatch(/Tests +5 passed/);
});

test('a node:test file that never stops its broker ends, and so does the broker', async () => {
  const file = `
    import { test } from 'node:test';
    import { startBroker } from '@millrace/client/testing';
    test('stopped', async () => (await startBroker()).stop());
    test('forgotten', () => startBroker({ topics: ['orders'] }));`;
  expect(await runProject({ 'broker.test.js': file }, '--test', '--test-reporter=tap', 'broker.test.js')).toContain('# pass 2');
});

test('stop reports a broker that has died', async () => {
  const broker = await startBroker();
  process.kill(broker.pid, 'SIGTERM');
  await expect.poll(() => readdirSync('/proc').includes(String(broker.pid)), { timeout: 30_000 }).toBe(false);
  await expect(broker.stop()).rejects.toThrow('the node exited with code 0 before it was stopped');
});
