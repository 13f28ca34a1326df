import { readFileSync, writeFileSync } from 'node:fs';
import { request } from 'node:https';
import { join } from 'node:path';
import { connect, type NewAcl } from '@millrace/client';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { TestAuthority } from '../../support/certificates.js';
import { commandsAt } from '../../support/cli/command.js';
import { killWorkers, startWorker } from '../../support/connect.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { password, startSecuredNode } from '../../support/security/secured-node.js';

removeDirectoriesAfterwards();
afterAll(killAll);
afterAll(killWorkers);

const basic = (user: string, secret = password) => `Basic ${btoa(`${user}:${secret}`)}`;

function allow(user: string, operation: NewAcl['operation'], resourceType: NewAcl['resourceType'], prefix: string): NewAcl {
  return { principal: `User:${user}`, operation, resourceType, resourceName: prefix, patternType: 'prefixed' };
}

test("with TLS, logins and ACLs, a worker runs with the documented permissions and enforces its callers'", {
  timeout: 180_000,
}, async () => {
  const directory = await newDirectory();
  const at = (name: string) => join(directory, name);
  const authority = new TestAuthority();
  const { ca } = authority;
  const node = await startSecuredNode(['--gateway', 'https://127.0.0.1:0', ...authority.writeFiles(directory)]);
  const client = await connect(node.url, { ssl: { ca }, auth: { username: 'admin', password } });
  onTestFinished(() => client.destroy());
  await client.admin.createAcls([
    ...(['topic', 'group', 'transactional-id'] as const).map((type) => allow('alice', 'all', type, 'millrace-connect')),
    ...(['create', 'write', 'read'] as const).map((operation) => allow('alice', operation, 'topic', 'logs')),
  ]);
  writeFileSync(at('password'), password);
  const loginAs = (user: string) => ['--ssl-ca', at('ca.pem'), '--user', user, '--password-file', at('password')];
  const worker = await startWorker(node.url, {
    args: [...loginAs('alice'), '--allow-path', directory, '--listen-cert', at('cert.pem'), '--listen-key', at('key.pem')],
  });
  const statusOf = (authorization: string, method: string, path: string, body?: object) =>
    new Promise((resolve, reject) => {
      const sent = request(worker.url + path, { method, ca, agent: false, headers: { authorization } }, (response) =>
        resolve(response.resume().statusCode),
      );
      sent.on('error', reject).end(JSON.stringify(body));
    });

  expect(await statusOf('', 'GET', '/health')).toBe(200);
  for (const path of ['/', '/connectors', '/metrics']) expect(await statusOf('', 'GET', path)).toBe(401);
  expect(await statusOf(basic('admin', 'wrong'), 'GET', '/connectors')).toBe(401);
  expect(await statusOf('Bearer wrong', 'GET', '/connectors')).toBe(401);
  expect(await statusOf(basic('bob'), 'GET', '/connectors')).toBe(403);

  await client.admin.createAcls([
    allow('bob', 'read', 'topic', 'millrace-connect-status'),
    allow('bob', 'describe', 'group', 'millrace-connect'),
  ]);
  const source = { 'connector.class': 'file-source', file: at('in'), topic: 'logs', 'value.converter': 'avro' };
  const { token } = await client.admin.issueToken();
  expect(await statusOf(basic('bob'), 'GET', '/connectors')).toBe(200);
  expect(await statusOf(basic('bob'), 'PUT', '/connectors/in/config', source)).toBe(403);
  expect(await statusOf(basic('bob'), 'PUT', '/connector-plugins/file-source/config/validate', source)).toBe(403);
  expect(await statusOf(basic('admin'), 'PUT', '/connectors/in/config', { ...source, file: at('password') })).toBe(400);
  expect(await statusOf(`Bearer ${token}`, 'PUT', '/connectors/in/config', source)).toBe(201);

  const { run, out } = commandsAt(node.url);
  const create = [
    'connector',
    'create',
    'out',
    '--class',
    'file-sink',
    '-c',
    'topics=logs',
    '-c',
    `file=${at('out')}`,
    '-c',
    'value.converter=avro',
  ];
  expect(await run([...create, ...loginAs('bob')])).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('millrace-connect-control'),
  });
  await client.admin.createAcls([
    allow('bob', 'write', 'topic', 'millrace-connect-control'),
    allow('bob', 'read', 'topic', 'logs'),
  ]);
  await out([...create, ...loginAs('bob')]);

  writeFileSync(at('in'), 'secured\n');

  await expect.poll(() => readFileSync(at('out'), 'utf8'), { timeout: 60_000 }).toBe('secured\n');

  const withoutPaths = await startWorker(node.url, { args: loginAs('alice') });
  const { body } = await withoutPaths.request('PUT', '/connectors/other/config', source, { authorization: basic('admin') });
  expect(body.errors).toEqual([{ name: 'file', message: expect.stringContaining('--allow-path') }]);
});
