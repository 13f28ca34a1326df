import { type Admin, type Client, connect } from '@millrace/client';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { eventually } from '../../support/kafka/cluster.js';
import { killAll } from '../../support/node-process.mjs';
import { securityOptions } from '../../support/security/secured-node.js';
import { rest, type StaticAuth, tokenFor, userAuth } from '../../support/security/web-clients.js';

// Manages users and ACLs with the SDK and REST through node 2, which is not the controller, and checks the effect on node 1.

let cluster: ProcessCluster;
let client: Client;
let admin: Admin;
const urlOf = (nodeId: number) => `http://${cluster.addressesOf(nodeId).gateway}`;
const asAdmin = (request: string, json?: object) => rest(urlOf(2), userAuth('admin'), request, json);
const statusAs = async (auth: StaticAuth, path = 'topics') => (await rest(urlOf(1), auth, `GET /api/v1/${path}`)).status;
const expectStatus = (auth: StaticAuth, status: number) => eventually(async () => expect(await statusAs(auth)).toBe(status));
const defaults = { patternType: 'literal', host: '*', permission: 'allow' };

removeDirectoriesAfterwards();
afterAll(async () => {
  await client.close();
  await killAll();
});
beforeAll(async () => {
  const options = [...(await securityOptions()), '--connection-failed-authentication-delay-ms', '0'];
  cluster = await ProcessCluster.start(await newDirectory(), { size: 2, votersCount: 1, options });
  client = await connect(urlOf(2), { auth: userAuth('admin') });
  admin = client.admin;
});

test('the SDK creates a user, changes its password and deletes it', async () => {
  await admin.createUser('carol', 'the first');
  await expectStatus({ username: 'carol', password: 'the first' }, 200);
  await expect(admin.createUser('carol', 'the other')).rejects.toMatchObject({ code: 'user-exists' });
  await expect(admin.createUser('ANONYMOUS', 'the other')).rejects.toMatchObject({ code: 'unacceptable-credential' });
  await expect(admin.createUser('dave', 123456 as never)).rejects.toThrow(
    /^createUser: the name and the password must be strings$/,
  );
  const credentials = ['SCRAM-SHA-256', 'SCRAM-SHA-512'].map((mechanism) => ({ mechanism, iterations: 4096 }));
  expect(await admin.listUsers()).toEqual(['admin', 'alice', 'bob', 'carol'].map((name) => ({ name, credentials })));
  await admin.setUserPassword('carol', 'the second');
  await expectStatus({ username: 'carol', password: 'the second' }, 200);
  expect(await statusAs({ username: 'carol', password: 'the first' })).toBe(401);
  await admin.deleteUser('carol');
  await expectStatus({ username: 'carol', password: 'the second' }, 401);
  await expect(admin.deleteUser('carol')).rejects.toMatchObject({ code: 'unknown-user' });
});

test('a new password ends the tokens and connections of its user on the other node, and REST logins are audited', async () => {
  const auth = { username: 'erin', password: 'the first' };
  await admin.createUser(auth.username, auth.password);
  await expectStatus(auth, 200);
  const { token } = (await rest(urlOf(1), auth, 'POST /api/v1/tokens', {})).body as { token: string };
  const clients = await Promise.all([auth, { token }].map((each) => connect(urlOf(1), { auth: each })));
  for (let count = 0; count < 20; count++) expect(await statusAs({ token })).toBe(200);
  await admin.setUserPassword(auth.username, 'the second');
  await expectStatus({ token }, 401);
  for (const each of clients) await eventually(() => expect(each.admin.listTopics()).rejects.toThrow());
  await Promise.all(clients.map((each) => each.close()));
  const login = { type: 'login', principal: 'User:erin', protocol: 'http', host: expect.any(String) };
  const mechanisms = new Set<string>();
  for await (const { value } of client.consumer({ topics: ['__audit_log'], from: 'beginning' })) {
    const event = JSON.parse(new TextDecoder().decode(value ?? undefined));
    if (expect.objectContaining(login).asymmetricMatch(event) && event.error === undefined) mechanisms.add(event.mechanism);
    if (mechanisms.size === 2) break;
  }
  expect([...mechanisms].sort()).toEqual(['password', 'token']);
  await admin.deleteUser(auth.username);
});

test('a user that changes its own password gets the response before its connection ends', async () => {
  const auth = { username: 'frank', password: 'the first' };
  const acl = { principal: 'User:frank', operation: 'alter', resourceType: 'cluster' } as const;
  await admin.createUser(auth.username, auth.password);
  await admin.createAcls([acl]);
  const own = await connect(urlOf(2), { auth });
  await own.admin.setUserPassword(auth.username, 'the second');
  await eventually(() => expect(own.admin.listTopics()).rejects.toThrow());
  await own.close();
  await admin.deleteAcls({ principal: acl.principal });
  await admin.deleteUser(auth.username);
});

test('REST does the same, for a name that needs escaping', async () => {
  const [username, path] = ['a/b c', '/api/v1/users/a%2Fb%20c'];
  const create = (fields: object) => asAdmin('POST /api/v1/users', { name: username, ...fields });
  for (const fields of [{}, { password: 1 }, { password: '' }, { password: 'seven-7' }, { password: 'x', other: 1 }])
    expect((await create(fields)).status).toBe(400);
  expect(await create({ password: 'the first' })).toEqual({ status: 201, body: { name: username } });
  expect((await create({ password: 'the other' })).status).toBe(409);
  expect((await asAdmin(`PUT ${path}/password`, { password: 'the second' })).status).toBe(200);
  await expectStatus({ username, password: 'the second' }, 200);
  expect((await asAdmin('GET /api/v1/users')).body).toEqual({ users: await admin.listUsers() });
  expect([(await asAdmin(`DELETE ${path}`)).status, (await asAdmin(`DELETE ${path}`)).status]).toEqual([200, 404]);
});

test('an ACL gets its defaults, is explained, and applies on the other node until it is deleted', async () => {
  const question = { principal: 'User:alice', operation: 'describe', resourceType: 'cluster' } as const;
  const acl = { ...question, ...defaults, resourceName: 'kafka-cluster' };
  expect(await admin.explainAccess(question)).toMatchObject({ isAllowed: false, reason: 'no-allowing-acl' });
  expect(await admin.createAcls([question])).toEqual([acl]);
  expect(await statusAs(userAuth('alice'), 'users')).toBe(200);
  const explanation = await admin.explainAccess(question);
  expect(explanation).toMatchObject({ isAllowed: true, reason: 'allowing-acl', acl });
  expect((await asAdmin(`GET /api/v1/acls/explain?${new URLSearchParams(question)}`)).body).toEqual(explanation);
  expect(await admin.deleteAcls({ principal: 'User:alice' })).toEqual([acl]);
  expect(await statusAs(userAuth('alice'), 'users')).toBe(403);
});

test('an explanation takes the host into account, and that create on the cluster allows creating any topic', async () => {
  await admin.createAcls([{ principal: 'User:ops', operation: 'create', resourceType: 'cluster', host: '192.0.2.1' }]);
  const question = { principal: 'User:ops', operation: 'create', resourceType: 'topic', resourceName: 'any' } as const;
  expect((await admin.explainAccess(question)).isAllowed).toBe(false);
  expect((await admin.explainAccess({ ...question, host: '192.0.2.1' })).isAllowed).toBe(true);
  for (const wrong of [{ host: 'example.com' }, { principal: 'ops' }, { operation: 'all' }, { resourceType: undefined }])
    await expect(admin.explainAccess({ ...question, ...wrong } as never)).rejects.toMatchObject({ code: 'invalid-request' });
});

test('one invalid ACL creates none, and an empty or misspelled filter deletes none', async () => {
  const acl = { principal: 'User:bob', operation: 'read', resourceType: 'topic', resourceName: 'orders' } as const;
  expect(await asAdmin('POST /api/v1/acls', { acls: [acl] })).toEqual({ status: 201, body: { acls: [{ ...acl, ...defaults }] } });
  const before = await admin.listAcls();
  const other = { ...acl, resourceName: 'the other' };
  for (const wrong of [
    { host: 'example.com' },
    { operation: 'reed' },
    { resourceName: undefined },
    { permision: 'deny' },
    { host: 1 },
  ]) {
    const acls = [other, { ...other, ...wrong }];
    await expect(admin.createAcls(acls as never)).rejects.toThrow(/host|operation|name|permision/);
    expect((await asAdmin('POST /api/v1/acls', { acls })).status).toBe(400);
  }
  await expect(admin.deleteAcls({})).rejects.toThrow('would delete every ACL');
  await expect(admin.deleteAcls({ resourceType: 'topic', name: 'the other' } as never)).rejects.toThrow("unknown option 'name'");
  expect(await admin.deleteAcls({ principal: '' })).toEqual([]);
  for (const query of ['', '?resourceType=topic&name=other', '?principal=User:x&principal=User:bob'])
    expect((await asAdmin(`DELETE /api/v1/acls${query}`)).status).toBe(400);
  expect((await asAdmin('GET /api/v1/acls')).body).toEqual({ acls: before });
  expect((await asAdmin('DELETE /api/v1/acls?resourceName=orders')).body).toEqual({ acls: [{ ...acl, ...defaults }] });
});

test('alter on the cluster allows revoking all tokens, with the SDK and with REST', async () => {
  await admin.createAcls([{ principal: 'User:bob', operation: 'alter', resourceType: 'cluster' }]);
  const bob = await connect(urlOf(2), { auth: userAuth('bob') });
  for (const revoke of [() => bob.admin.revokeTokens(), () => rest(urlOf(2), userAuth('bob'), 'DELETE /api/v1/tokens')]) {
    const token = await tokenFor(urlOf(1), userAuth('alice'));
    expect(await statusAs(token)).toBe(200);
    await revoke();
    await expectStatus(token, 401);
  }
  await bob.close();
});
