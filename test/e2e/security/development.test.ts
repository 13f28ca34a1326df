import { spawnSync } from 'node:child_process';
import { connect } from '@millrace/client';
import { afterAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterAll(killAll);

test('--dev requires logins on both ports and allows only local pages, and its data cannot be started without it', async () => {
  const data = await newDirectory();
  const node = await startNode(data, ['--dev']);
  const client = await connect(node.gateway, { auth: { username: 'dev', password: 'development' } });
  await client.producer().send({ topic: 'prices', value: 'secret' });
  await client.close();
  const statusOf = async (path: string, origin: string) => (await fetch(node.url + path, { headers: { origin } })).status;
  expect(await statusOf('/sdk.js', 'http://localhost:5173')).toBe(200);
  expect(await statusOf('/sdk.js', 'http://localhost.example')).toBe(403);
  expect(await statusOf('/api/v1/topics/prices', 'http://localhost:5173')).toBe(401);
  const login = ['security.protocol=SASL_PLAINTEXT', 'sasl.mechanism=PLAIN', 'sasl.username=dev', 'sasl.password=development'];
  const read = spawnSync('kcat', ['-b', node.kafka, '-C', '-t', 'prices', '-e', ...login.flatMap((each) => ['-X', each])]);
  expect(`${read.stdout}`).toBe('secret\n');
  await node.kill('SIGTERM');
  await expect(startNode(data, ['--security-enable', '--super-users', 'User:admin'])).rejects.toThrow('password is public');
  await (await startNode(data, ['--dev'])).kill('SIGKILL');
});

test('--dev does not add its user to a cluster that has others', async () => {
  const data = await newDirectory();
  const node = await startNode(data, []);
  const client = await connect(node.gateway);
  await client.admin.createUser('alice', 'a long password');
  await client.close();
  await node.kill('SIGTERM');
  await expect(startNode(data, ['--dev'])).rejects.toThrow('has its own users');
  await (await startNode(data, [])).kill('SIGKILL');
});
