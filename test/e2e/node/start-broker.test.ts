import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync } from 'node:fs';
import { connect as connectSocket } from 'node:net';
import { connect } from '@millrace/client';
import { firstLine } from '@millrace/client/internal/testing/temporary-node';
import { startBroker } from '@millrace/client/testing';
import { afterEach, expect, test, vi } from 'vitest';
import { root } from '../../support/cli/command-wrapper.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';

// start-broker.long.test.ts runs the guide under vitest, and test/packages/libraries.test.ts uses the released packages.

removeDirectoriesAfterwards();
afterEach(() => vi.unstubAllEnvs());

async function useTemporaryDirectory(): Promise<string> {
  const directory = await newDirectory();
  vi.stubEnv('TMPDIR', directory);
  return directory;
}

const isRunning = (pid: number) => existsSync(`/proc/${pid}`);

test('a broker has its topics and settings, ignores the environment, and is gone after stop', async () => {
  const temporary = await useTemporaryDirectory();
  vi.stubEnv('MILLRACE_SHARDS', 'invalid');
  const broker = await startBroker({ topics: ['a', { topic: 'b', partitions: 3 }], settings: { 'num.partitions': 2 } });
  const client = await connect(broker.gateway);
  expect((await client.admin.listTopics(['a', 'b'])).map(({ partitions }) => partitions.length)).toEqual([2, 3]);
  await client.close();
  const [host, port] = broker.kafka.split(':');
  const socket = connectSocket(Number(port), host);
  await once(socket, 'connect');
  socket.destroy();
  expect(readdirSync(temporary)).toHaveLength(1);
  await broker[Symbol.asyncDispose]();
  expect([isRunning(broker.pid), readdirSync(temporary)]).toEqual([false, []]);
  await broker.stop();
});

test('a broker that cannot start says why, and leaves nothing behind', async () => {
  const temporary = await useTemporaryDirectory();
  await expect(startBroker({ settings: { 'num.partition': 2 } })).rejects.toThrow(/did not start.*num-partitions/s);
  await expect(startBroker({ command: '/missing/millrace' })).rejects.toThrow('/missing/millrace does not exist');
  expect(readdirSync(temporary)).toEqual([]);
});

test("a script in the clone's root imports the package by name, and its broker is removed when its process group is killed", async () => {
  const temporary = await useTemporaryDirectory();
  const script = `
    import { startBroker } from '@millrace/client/testing';
    console.log((await startBroker()).pid);
    setInterval(() => undefined, 1000);`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', script], { cwd: root, detached: true });
  child.stderr.pipe(process.stderr);
  const pid = Number(await firstLine(child));
  const before = [isRunning(pid), readdirSync(temporary).length];
  process.kill(-Number(child.pid), 'SIGKILL');
  expect(before).toEqual([true, 1]);
  await expect.poll(() => [isRunning(pid), readdirSync(temporary)], { timeout: 30_000 }).toEqual([false, []]);
});
