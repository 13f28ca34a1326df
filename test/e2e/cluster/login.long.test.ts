import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { alterUserScramCredentials, describeUserScramCredentials } from '@millrace/protocol/kafka/schema/users';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { TestAuthority } from '../../support/certificates.js';
import { ProcessCluster, reserveHost } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { eventually } from '../../support/kafka/cluster.js';
import { connectWith, writeInitialUsers } from '../../support/kafka/sasl.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { metricsOf, valuesBy } from '../../support/metrics.js';
import { killAll, startFailingNode, startNode } from '../../support/node-process.mjs';
import { upsertion } from '../../support/scram-client.js';
import { connectWithTls } from '../../support/tls-clients.js';

// Users and logins on two real nodes with two shards each. The tests share the cluster and run in order.

let cluster: ProcessCluster;
let host: string;
const ports = { SASL_PLAINTEXT: 19400, SSL: 19500 };
const addressOf = (nodeId: number, base = ports.SASL_PLAINTEXT) => `${host}:${base + nodeId}`;
const authority = new TestAuthority();
const connect = (nodeId: number, name: string, secret: string) =>
  connectWith(addressOf(nodeId), { mechanism: 'SCRAM-SHA-256', name, secret });
const code = (name: keyof typeof kafkaErrors) => kafkaErrors[name].code;

removeDirectoriesAfterwards();
afterAll(killAll);
beforeAll(async () => {
  const directory = await newDirectory();
  host = await reserveHost();
  cluster = await ProcessCluster.start(directory, {
    size: 2,
    votersCount: 1,
    options: [
      ...['--initial-users', await writeInitialUsers(directory, { admin: 'hunter2', spare: 'hunter3' })],
      ...['--security-enable', '--super-users', 'User:admin;User:ANONYMOUS', '--login-failures-max', '3'],
      ...['--connection-failed-authentication-delay-ms', '0'],
      ...authority.writeFiles(directory, authority.issue({ hosts: [host] })),
      ...['--ssl-client-auth', 'requested'],
      ...['--ssl-principal-mapping-rules', 'RULE:CN=(\\w+)/$1/L'],
    ],
    optionsOf: (nodeId) => [
      '--kafka',
      Object.entries(ports)
        .map(([protocol, base]) => `${protocol}://${addressOf(nodeId, base)}`)
        .join(),
    ],
  });
});

async function alter(
  deletions: readonly { name: string; mechanism: number }[],
  upsertions: readonly ReturnType<typeof upsertion>[] = [],
) {
  const admin = await connect(2, 'admin', 'hunter2');
  const { results } = await admin.request(alterUserScramCredentials, 0, { deletions, upsertions });
  admin.close();
  return Object.fromEntries(results.map(({ user, errorCode }) => [user, errorCode]));
}

test('changes the valid users of a request, and gives Kafka’s error for each of the others', async () => {
  const valid = upsertion('bob', 'hunter4');
  const outcomes = await alter(
    [
      { name: 'missing', mechanism: 1 },
      { name: 'twice', mechanism: 2 },
    ],
    [
      valid,
      { ...valid, name: 'twice' },
      { ...valid, name: '' },
      { ...valid, name: 'weak', iterations: 4095 },
      { ...valid, name: 'slow', iterations: 16_385 },
      { ...valid, name: 'unsalted', salt: Buffer.alloc(0) },
      { ...valid, name: 'short', mechanism: 2 },
      { ...valid, name: 'md5', mechanism: 0 },
    ],
  );
  const unacceptable = ['', 'weak', 'slow', 'unsalted', 'short'].map((name) => [name, code('UNACCEPTABLE_CREDENTIAL')]);
  expect(outcomes).toEqual({
    bob: 0,
    missing: code('RESOURCE_NOT_FOUND'),
    twice: code('DUPLICATE_RESOURCE'),
    md5: code('UNSUPPORTED_SASL_MECHANISM'),
    ...Object.fromEntries(unacceptable),
  });
  const admin = await connect(1, 'admin', 'hunter2');
  const describe = async (names: readonly string[] | null) =>
    (await admin.request(describeUserScramCredentials, 0, { users: names?.map((name) => ({ name })) ?? null })).results;
  await eventually(async () => expect((await describe(null)).map(({ user }) => user)).toEqual(['admin', 'bob', 'spare']));
  expect(await describe(['bob', 'weak', 'admin', 'admin'])).toMatchObject([
    { user: 'bob', errorCode: 0, credentialInfos: [{ mechanism: 1, iterations: 4096 }] },
    { user: 'weak', errorCode: code('RESOURCE_NOT_FOUND') },
    { user: 'admin', errorCode: code('DUPLICATE_RESOURCE') },
  ]);
  admin.close();
});

test('deleting a user closes its idle connections on every node and thread', async () => {
  const clients = await Promise.all(
    [1, 2].flatMap((nodeId) => Array.from({ length: 6 }, () => connect(nodeId, 'bob', 'hunter4'))),
  );
  const other = await connect(1, 'admin', 'hunter2');
  expect(await alter([{ name: 'bob', mechanism: 1 }])).toEqual({ bob: 0 });
  await eventually(async () => expect(clients.filter(({ isClosed }) => !isClosed)).toEqual([]));
  await expect(connect(1, 'bob', 'hunter4')).rejects.toThrow('Invalid username or password');
  expect((await other.request(metadata, 9, { topics: [] })).brokers).toHaveLength(2);
  other.close();
  const metrics = await metricsOf(cluster.node(1).url);
  expect(valuesBy('reason', 'millrace_gateway_sessions_ended_total', metrics)).toEqual({ 'user-deleted': 6 });
});

test('a certificate is named by the mapping rules, and its connection is closed if none matches', async () => {
  const listUsers = async (subject: string) => {
    const client = new KafkaSocket(
      await connectWithTls(addressOf(2, ports.SSL), { ca: authority.ca, ...authority.issue({ subject }) }),
    );
    const response = client.request(describeUserScramCredentials, 0, { users: null }).finally(() => client.close());
    return response.then(
      ({ errorCode }) => errorCode,
      () => 'closed',
    );
  };
  const outcomes = await Promise.all(['Admin', 'Other', 'no rule matches'].map(listUsers));
  expect(outcomes).toEqual([0, code('CLUSTER_AUTHORIZATION_FAILED'), 'closed']);
});

test('the threads of a node share the limit on failed logins', async () => {
  const messages: string[] = [];
  for (let count = 0; count < 10; count++) await connect(1, 'guessed', 'hunter5').catch(({ message }) => messages.push(message));
  // One failure is forgiven every 20 s, so a stalled machine may allow a fourth.
  expect(messages.filter((message) => message.includes('Invalid username')).length).toBeOneOf([3, 4]);
  expect(messages.at(-1)).toContain('too many failed logins');
});

test('a restart keeps the users, does not bring back a deleted initial user, and no password is logged', async () => {
  await alter([{ name: 'spare', mechanism: 1 }], [upsertion('carol', 'hunter6')]);
  expect(await alter([{ name: 'spare', mechanism: 2 }])).toEqual({ spare: 0 });
  const logs = cluster.nodeIds.map((nodeId) => cluster.node(nodeId).log);
  await cluster.node(1).kill('SIGKILL');
  await cluster.start(1);
  (await connect(1, 'carol', 'hunter6')).close();
  await expect(connect(1, 'spare', 'hunter3')).rejects.toThrow('Invalid username or password');
  expect(logs.flat().join('\n')).toContain('login failed');
  expect(logs.flat().join('\n')).not.toMatch(/hunter|storedKey/);
});

test('closes a connection that does not log in in time', async () => {
  const options = ['--kafka', 'SASL_PLAINTEXT://127.0.0.1:0', '--login-timeout-ms', '100', '--shards', '1'];
  const node = await startNode(join(await newDirectory(), 'data'), options);
  const client = await KafkaSocket.open(node.kafka);
  await eventually(async () =>
    expect([client.isClosed, node.log.join()]).toEqual([true, expect.stringContaining('did not log in within 100 ms')]),
  );
});

test('a node does not start with an unusable initial-users file', async () => {
  const directory = await newDirectory();
  await writeFile(join(directory, 'users.json'), '{"admin": "hunter2"}');
  const { code, log } = await startFailingNode(join(directory, 'data'), ['--initial-users', join(directory, 'users.json')]);
  expect([code, log]).toEqual([2, expect.stringContaining('cannot use the initial-users file')]);
});
