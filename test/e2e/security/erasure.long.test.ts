// Follows "Erase a user's data" in docs/state.md, with shorter times.

import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { promisify } from 'node:util';
import { connect, defineTopic } from '@millrace/client';
import { afterAll, expect, onTestFinished, test, vi } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { password, securityOptions } from '../../support/security/secured-node.js';
import { userAuth } from '../../support/security/web-clients.js';

removeDirectoriesAfterwards();
afterAll(killAll);

const run = promisify(execFile);
const patience = { timeout: 60_000, interval: 500 };

test('the documented steps remove the keys and values of a user from every file of three nodes', async () => {
  const cluster = await ProcessCluster.start(await newDirectory(), {
    options: [...(await securityOptions()), '--log-cleaner-backoff-ms', '200'],
  });
  const backend = await connect(cluster.gateways, { auth: userAuth('admin') });
  onTestFinished(() => backend.destroy());
  vi.stubEnv('MILLRACE_PASSWORD', password);
  const millrace = (command: string) => commandsAt(cluster.gateways.join(), ['--user', 'admin']).out(command.split(' '));
  // The key index stores only the part of a key that differs from the one before.
  const [keyPart, value] = [randomUUID(), randomUUID()];
  async function filesWith(...texts: readonly string[]): Promise<string[]> {
    const patterns = texts.flatMap((text) => ['-e', text]);
    // grep fails if it finds nothing, or if a file is deleted meanwhile.
    const { stdout } = await run('grep', ['-rlsF', ...patterns, ...cluster.nodeIds.map((id) => cluster.dataOf(id))]).catch(
      Object,
    );
    return stdout.split('\n').filter(Boolean);
  }
  const kindsOf = (files: readonly string[]) => [...new Set(files.map((file) => file.split('.').at(-1)))].sort();

  const carts = defineTopic<string>('carts', { kind: 'state', partitions: 3, replicationFactor: 3 });
  await backend.admin.ensureTopic(carts);
  const own = [{ topic: carts, keyPrefixes: ['ann/'] }];
  const { token } = await backend.admin.issueToken({ subject: 'ann', readTopics: own, writeTopics: own });
  const ann = await connect(cluster.gateways, { auth: { token } });
  const keys = Array.from({ length: 8 }, (_, index) => `ann/${index}/${keyPart}`);
  for (const key of [...keys, ...keys]) await ann.update(carts, key, (old = '') => old + value);
  await ann.close();
  const producer = backend.producer();
  // The key index leaves out a short log.
  await Promise.all(
    Array.from({ length: 300 }, (_, at) => producer.send({ topic: carts, key: `bob/${at}`, value: 'b'.repeat(2000) })),
  );
  await expect.poll(async () => kindsOf(await filesWith(keyPart)), patience).toEqual(['journal', 'keys', 'log']);

  const settings = [
    'max.compaction.lag.ms=2000',
    'delete.retention.ms=2000',
    'min.compaction.lag.ms=0',
    'file.delete.delay.ms=100',
  ];
  await millrace(`topic alter carts -c ${settings.join(' -c ')}`);
  await backend.admin.revokeSubject('ann');
  for (const key of keys) await backend.producer().send({ topic: carts, key, value: null });
  // The topic gets no further writes, so its active segments must roll by themselves.
  await expect.poll(async () => kindsOf(await filesWith(keyPart, value)), patience).toEqual(['journal']);

  for (let round = 0; round < 20 && (await filesWith(keyPart, value)).length > 0; round++)
    await millrace('load --partitions 64 --rate 4000 --record-size 1024 --duration 10');
  expect(await filesWith(keyPart, value)).toEqual([]);
  expect((await backend.get(carts, 'bob/0'))?.value).toHaveLength(2000);
}, 400_000);
