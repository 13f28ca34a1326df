import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, renameSync, statSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { connect, createServer } from 'node:tls';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { readAuthority } from '../../../ts/cli/init/directory.js';
import { reserveHost } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { adminOf, connectAsAdmin, initSecure, millrace, startInitialized } from '../../support/security/init.js';

removeDirectoriesAfterwards();
afterAll(killAll);

let root: string;
let printed: string;
const at = (...names: readonly string[]) => join(root, ...names);
const read = (...names: readonly string[]) => readFileSync(at(...names), 'utf8');
const settingsOf = (name: string): unknown => JSON.parse(read(name, 'millrace.config.json'));
const certificateOf = (...names: readonly string[]) => new X509Certificate(read(...names));
const quorum = '1@127.0.0.1:7001,2@127.0.0.2:7002,3@127.0.0.3:7003';

beforeAll(async () => {
  root = await newDirectory();
  printed = await initSecure(at('first'), '--quorum', quorum);
});

test('a node starts from its directory after that has been moved, and the admin can log in', async () => {
  const host = await reserveHost();
  await initSecure(at('before'), '--host', host, '--kafka-port', '19101', '--gateway-port', '19201');
  renameSync(at('before', 'node-1'), at('moved'));
  const node = await startInitialized(at('moved'), '--shards', '1');
  expect(node.url).toBe(`https://${host}:19201`);
  const admin = await connectAsAdmin(node, at('before'));
  expect((await admin.request(metadata, 9, { topics: [] })).brokers).toMatchObject([{ host, port: 19101 }]);
  admin.close();
  expect(node.log.filter((line) => /"level":(40|"warn")/.test(line) && /TLS|certificate/.test(line))).toEqual([]);
});

test('only ca.pem is readable by other users, and only the admin files hold the password', () => {
  const names = readdirSync(at('first'), { recursive: true, encoding: 'utf8' }).sort();
  expect(['.', ...names].filter((name) => (statSync(at('first', name)).mode & 0o077) !== 0)).toEqual(['ca.pem', 'node-1/ca.pem']);
  const { secret } = adminOf(at('first'));
  expect(secret).toMatch(/^[0-9a-f]{32}$/);
  expect(printed).not.toContain(secret);
  const holders = names.filter((name) => statSync(at('first', name)).isFile() && read('first', name).includes(secret));
  expect(holders).toEqual(['admin.env', 'admin.kcat.conf', 'admin.properties']);
  expect(read('first', 'ca.pem')).not.toContain('KEY');
});

test("the first node's directory for its server has neither the authority's key nor the admin's password", () => {
  const names = ['ca.pem', 'data', 'initial-users.json', 'millrace.config.json', 'node.pem', 'peer.pem'];
  expect(readdirSync(at('first', 'node-1'))).toEqual(names);
  const key = /PRIVATE KEY-----\n(.+\n.+)/.exec(read('first', 'ca.key'))?.[1] ?? '';
  for (const name of names.filter((each) => each !== 'data')) expect(read('first', 'node-1', name)).not.toContain(key);
  expect(printed).toContain(`copy ${at('first', 'node-1')} to its server`);
});

/** Why a client that trusts `ca` rejects a server with this certificate and key, or `undefined` if it accepts it. */
async function rejectionOf(pem: string, ca: string): Promise<string | undefined> {
  const server = createServer({ cert: pem, key: pem }, (socket) => socket.on('error', () => undefined)).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const client = connect({
    port: (server.address() as AddressInfo).port,
    host: '127.0.0.1',
    ca,
    checkServerIdentity: () => undefined,
  });
  const rejection = await once(client, 'secureConnect').then(
    () => undefined,
    (error: Error) => error.message,
  );
  client.destroy();
  server.close();
  return rejection;
}

test.each(['bank.example.com', '203.0.113.7', '2001:db8::1'])("a stolen authority's key cannot certify %s", async (host) => {
  const authority = readAuthority(at('first'));
  const forged = authority.issue({ commonName: 'site', hosts: [host], usages: ['server'] }, Date.now());
  expect(await rejectionOf(forged, read('first', 'ca.pem'))).toMatch(/permitted subtree|unspecified certificate verification/);
});

test('a later host outside the constraints is rejected until it is allowed, and earlier certificates stay valid', async () => {
  await initSecure(at('grown'), '--host', 'a.corp.com', '--peer-port', '9192');
  const [oldCa, oldNode] = [read('grown', 'ca.pem'), read('grown', 'node.pem')];
  const add = (id: string, host: string) => initSecure(at(`grown-${id}`), '--from', at('grown'), '--node-id', id, '--host', host);
  await add('2', 'b.corp.com,10.1.2.3');
  expect(await rejectionOf(read('grown-2', 'node.pem'), oldCa)).toBeUndefined();
  await expect(add('3', 'c.other.org')).rejects.toThrow(`millrace certificate allow --dir ${at('grown')} --host c.other.org`);
  await millrace('certificate', 'allow', '--dir', at('grown'), '--host', 'other.org');
  await add('3', 'c.other.org');
  for (const pem of [oldNode, read('grown-3', 'node.pem')])
    expect(await rejectionOf(pem, read('grown', 'ca.pem'))).toBeUndefined();
  expect(await rejectionOf(read('grown-3', 'peer.pem'), oldCa)).toBeUndefined();
  await millrace('certificate', 'renew', '--dir', at('grown-2'), '--from', at('grown'));
});

test("a further node votes or joins, and gets neither the authority's key nor the admin's password", async () => {
  await initSecure(at('voter'), '--from', at('first'), '--node-id', '2');
  expect(settingsOf('voter')).toMatchObject({ quorum, peer: '127.0.0.2:7002', kafka: 'SASL_SSL://127.0.0.2:9092' });
  await initSecure(at('learner'), '--from', at('first'), '--node-id', '4');
  expect(settingsOf('learner')).toMatchObject({ join: '127.0.0.1:7001', peer: '127.0.0.1:9192', 'super.users': 'User:admin' });
  expect(readdirSync(at('voter'))).toEqual(['ca.pem', 'data', 'millrace.config.json', 'node.pem', 'peer.pem']);
  expect(certificateOf('voter', 'peer.pem').verify(certificateOf('first', 'ca.pem').publicKey)).toBe(true);
});

test("the admin's files name every voter, unless clients use other names than the quorum", async () => {
  expect(read('first', 'admin.env')).toContain(
    'BOOTSTRAP=https://127.0.0.1:9080,https://127.0.0.2:9080,https://127.0.0.3:9080\n',
  );
  expect(read('first', 'admin.properties')).toContain('servers=127.0.0.1:9092,127.0.0.2:9092,127.0.0.3:9092\n');
  await initSecure(at('named'), '--quorum', quorum, '--host', 'a.example');
  expect(read('named', 'admin.env')).toContain('BOOTSTRAP=https://a.example:9080\n');
});

test('the command for a further node is printed only if a node can join', async () => {
  expect(printed).toContain('For a further node');
  expect(await initSecure(at('alone'))).toMatch(/^(?!.*--from).*--peer-port 9192/s);
});

test('a node for other machines binds the wildcard address, advertises its name and needs no --insecure', async () => {
  await initSecure(at('public'), '--host', 'a.example,10.0.0.1', '--peer-port', '9192');
  expect(settingsOf('public')).toMatchObject({
    kafka: 'SASL_SSL://0.0.0.0:9092',
    'kafka-advertised': 'a.example:0',
    'gateway-advertised': 'a.example:0,10.0.0.1:0',
    'peer-advertised': 'a.example:0',
  });
  expect(settingsOf('public')).not.toHaveProperty('insecure');
  await expect(initSecure(at('local'), '--from', at('public'), '--node-id', '2')).rejects.toThrow('cannot reach 127.0.0.1');
});

test('a renewal replaces the keys, keeps the hosts and adds new ones', async () => {
  await initSecure(at('renewed'), '--host', '127.0.0.9');
  const before = certificateOf('renewed', 'node.pem');
  await millrace('certificate', 'allow', '--dir', at('renewed'), '--host', 'new.example,2001:db8::/32');
  await millrace('certificate', 'renew', '--dir', at('renewed'), '--host', 'new.example,2001:db8::a:1.2.3.4');
  const after = certificateOf('renewed', 'node.pem');
  for (const name of ['ca.pem', 'node.pem', 'peer.pem']) expect(read('renewed', 'node-1', name)).toBe(read('renewed', name));
  expect(after.publicKey.equals(before.publicKey)).toBe(false);
  expect(after.subjectAltName).toBe(`${before.subjectAltName}, DNS:new.example, IP Address:2001:DB8:0:0:0:A:102:304`);
  await expect(millrace('certificate', 'renew', '--dir', at('renewed'), '--from', at('first'))).rejects.toThrow(
    'lacks this authority',
  );
});

test('a second init leaves the first one’s files alone', async () => {
  const key = read('first', 'ca.key');
  await expect(initSecure(at('first'))).rejects.toThrow('already exists');
  expect(read('first', 'ca.key')).toBe(key);
});

test.each([
  [['--host', '0.0.0.0'], /not a host name or IP address/],
  [['--host', '*.example'], /not a host name or IP address/],
  [['--quorum', '2@127.0.0.1:1'], /quorum must include this node/],
  [['--join', '127.0.0.1:1'], /--join requires --from/],
  [['--from', 'first'], /choose another --node-id/],
  [['--from', 'nowhere', '--node-id', '2'], /has no ca.key/],
])('init rejects %s and writes nothing', async (options, message) => {
  const args = options.map((text, index) => (options[index - 1] === '--from' ? at(text) : text));
  await expect(initSecure(at('rejected'), ...args)).rejects.toThrow(message);
  expect(existsSync(at('rejected'))).toBe(false);
});
