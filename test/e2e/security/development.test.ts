import { spawnSync } from 'node:child_process';
import { connect } from '@millrace/client';
import { adminClient } from '@millrace/client/admin';
import { afterEach, expect, test } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';

const auth = { username: 'dev', password: 'development' };
const secured = ['--security-enable', '--super-users', 'User:admin'];

removeDirectoriesAfterwards();
afterEach(killAll);

test('--dev requires logins on both ports and allows only local pages', async () => {
  const node = await startNode(await newDirectory(), ['--dev']);
  const client = await connect(node.gateway, { auth });
  await client.producer().send({ topic: 'prices', value: 'secret' });
  await client.close();
  const statusOf = async (path: string, origin: string) => (await fetch(node.url + path, { headers: { origin } })).status;
  expect(await statusOf('/sdk.js', 'http://localhost:5173')).toBe(200);
  expect(await statusOf('/sdk.js', 'http://localhost.example')).toBe(403);
  expect(await statusOf('/api/v1/topics/prices', 'http://localhost:5173')).toBe(401);
  const login = ['security.protocol=SASL_PLAINTEXT', 'sasl.mechanism=PLAIN', 'sasl.username=dev', 'sasl.password=development'];
  const read = spawnSync('kcat', ['-b', node.kafka, '-C', '-t', 'prices', '-e', ...login.flatMap((each) => ['-X', each])]);
  expect(`${read.stdout}`).toBe('secret\n');
});

test('a node without a quorum does not serve its status to the user of --dev either', async () => {
  const cluster = await ProcessCluster.plan(await newDirectory());
  const nodes = await Promise.all(cluster.nodeIds.map((nodeId) => cluster.start(nodeId, { options: ['--dev'] })));
  await adminClient(cluster.node(1).url, { auth }).createTopic('t');
  await Promise.all(nodes.map((node) => node.kill('SIGKILL')));
  cluster.start(1, { options: ['--security-enable', '--super-users', 'User:dev'] }).catch(() => undefined);
  const headers = { authorization: `Basic ${btoa(`${auth.username}:${auth.password}`)}` };
  const statusOf = async (path: string) => (await fetch(cluster.node(1).url + path, { headers })).status;
  await expect.poll(() => statusOf('/healthz'), { timeout: 50_000 }).toBeTypeOf('number');
  expect(await statusOf('/metrics')).toBeOneOf([401, 503]);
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

test('--dev does not add its user to a secured cluster that has no passwords', async () => {
  const data = await newDirectory();
  await (await startNode(data, secured)).kill('SIGTERM');
  await expect(startNode(data, ['--dev'])).rejects.toThrow('has its own users');
});

test('the data of --dev starts without it only once the password is a different one', async () => {
  const data = await newDirectory();
  const startAfterSetting = async (password: string) => {
    const node = await startNode(data, ['--dev']);
    await adminClient(node.url, { auth }).setUserPassword('dev', password);
    await node.kill('SIGTERM');
    await (await startNode(data, secured)).kill('SIGKILL');
  };
  await expect(startAfterSetting(auth.password)).rejects.toThrow('password is public');
  await startAfterSetting('a long password');
});

test('restoring the users of a --dev cluster leaves out the one with the public password', async () => {
  const source = adminClient((await startNode(await newDirectory(), ['--dev'])).url, { auth });
  await source.createUser('alice', 'a long password');
  const target = adminClient((await startNode(await newDirectory(), [])).url);
  const { users } = await source.exportMetadata();
  await target.restoreUsers({ users: users.filter(({ name }) => name === 'dev') });
  await target.restoreUsers({ users });
  expect((await target.listUsers()).map(({ name }) => name)).toEqual(['alice']);
});
