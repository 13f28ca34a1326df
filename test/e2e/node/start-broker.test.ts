import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync } from 'node:fs';
import { connect as connectSocket } from 'node:net';
import { AuthenticationError, AuthorizationError, connect } from '@millrace/client';
import { firstLine } from '@millrace/client/internal/testing/temporary-node';
import { startBroker } from '@millrace/client/testing';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { root } from '../../support/cli/command-wrapper.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { connectWith } from '../../support/kafka/sasl.js';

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

test('a secure broker requires logins and enforces ACLs, without certificates', async () => {
  const broker = await startBroker({ secure: true, topics: ['carts'] });
  onTestFinished(broker.stop);
  await expect(connect(broker.gateway)).rejects.toThrow(AuthenticationError);
  const client = await connect(broker.gateway, { auth: broker.adminAuth });
  await client.admin.createUser('shop', 'shop-password');
  const { token } = await client.admin.issueToken({ subject: 'ann', readTopics: ['carts'] });
  await client.close();

  const shop = await connect(broker.gateway, { auth: { username: 'shop', password: 'shop-password' } });
  await expect(shop.producer().send({ topic: 'carts', value: 'pears' })).rejects.toThrow(AuthorizationError);
  shop.destroy();

  const statusOf = async (path: string, headers = {}) =>
    (await fetch(`http://${broker.gateway}/api/v1/${path}`, { headers })).status;
  const visitor = { authorization: `Bearer ${token}` };
  expect([await statusOf('topics'), await statusOf('topics', visitor), await statusOf('acls', visitor)]).toEqual([401, 200, 403]);

  expect(broker.kafka).toMatch(/^127\.0\.0\.1:\d+$/);
  for (const mechanism of ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'] as const)
    (await connectWith(broker.kafka, { mechanism, name: 'admin', secret: String(broker.adminAuth?.password) })).close();
  await expect(connectWith(broker.kafka, { mechanism: 'PLAIN', name: 'shop', secret: 'wrong' })).rejects.toThrow();
});
