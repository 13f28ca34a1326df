import { type Admin, type Client, connect, type MillraceError } from '@millrace/client';
import { adminClient } from '@millrace/client/admin';
import { adminOperations } from '@millrace/protocol/admin/operations/index';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { adminMessage } from '../../support/gateway/admin-message.js';
import type { RunningNode } from '../../support/node-process.mjs';
import { startSecuredNode } from '../../support/security/secured-node.js';
import { errorNamesIn, logIn, userAuth } from '../../support/security/web-clients.js';

const login = { auth: userAuth('admin') };
const patience = { timeout: 60_000 };
let node: RunningNode;
let client: Client;

beforeAll(async () => {
  node = await startSecuredNode(['--offsets-topic-num-partitions', '1', '--transaction-state-log-num-partitions', '1']);
  client = await connect(node.gateway, login);
  await client.admin.createTopic('held', { partitions: 1 });
  await client.admin.commitOffsets('other', [{ topic: 'held', partition: 0, offset: 0 }]);
});
afterAll(async () => {
  await client.destroy();
  await node.kill('SIGKILL');
});

const acl = { principal: 'User:carol', operation: 'read', resourceType: 'topic', resourceName: 't' } as const;
const group = 'a/b ü';

type Step = { [Name in keyof Admin]: readonly [Name, ...Parameters<Admin[Name]>] }[keyof Admin];

/** These undo their own changes, so they can be repeated. A string is the error code of the step before it. */
const steps: readonly (Step | string)[] = [
  ['createTopic', 't', { partitions: 0, validateOnly: true }],
  ['createTopic', 't', { partitions: 2, configs: { 'retention.ms': '600000' } }],
  ['createTopic', 't'],
  'topic-exists',
  ['ensureTopic', 't', { partitions: 9 }],
  ['createPartitions', 't', 4, { validateOnly: true }],
  ['createPartitions', 't', 3],
  ['createPartitions', 't', 1],
  'invalid-partitions',
  ['alterTopicConfigs', 't', { 'retention.ms': null, 'retention.bytes': '1000000' }],
  ['alterTopicConfigs', 't', { unknown: '1' }],
  'invalid-config',
  ['listTopics', ['t', 'missing', 'held']],
  ['listTopics'],
  ['listOffsets', 't', 'end'],
  ['describeTopic', 't'],
  ['describeTopic', 'missing'],
  'unknown-topic',
  ['deleteRecords', 't', 0, 0],
  ['deleteRecords', 't', 0, 5],
  'offset-out-of-range',
  ['describeCluster'],
  ['describeNode'],
  ['describeVersions'],
  ['electLeaders'],
  ['electLeaders', { partitions: [0, 7].map((partition) => ({ topic: 't', partition })) }],
  ['resetGroupOffsets', group, { to: 'earliest', topics: [{ topic: 't' }] }],
  ['resetGroupOffsets', group, { to: { shift: -1 }, dryRun: true }],
  ['resetGroupOffsets', group, { to: 'latest', topics: [{ topic: 't', partitions: [] }] }],
  'invalid-argument',
  ['listGroups'],
  ['describeGroup', group],
  ['describeGroup', ''],
  'invalid-argument',
  ['alterGroupConfigs', group, { 'share.delivery.count.limit': '3' }],
  ['describeGroupConfigs', group],
  ['deleteGroup', group],
  ['deleteGroup', group],
  'group-id-not-found',
  ['listTransactions'],
  ['describeTransaction', 'open'],
  ['abortTransaction', 'open'],
  ['abortTransaction', 'missing'],
  'transactional-id-not-found',
  ['createUser', 'carol', 'the first password'],
  ['setUserPassword', 'carol', 'the second password'],
  ['listUsers'],
  ['issueToken', { subject: 'ann', readTopics: [{ topic: 't', keys: ['ann'] }] }],
  ['setVisitorRules', { name: 'shop', readTopics: [{ topic: 't', keyPrefixes: ['{sub}/'] }] }],
  ['setVisitorRules', { name: 'shop', readTopics: [{ topic: 't', keyPrefixes: ['{sub}'] }] }],
  'invalid-request',
  ['listVisitorRules'],
  ['explainToken', 'none'],
  ['deleteVisitorRules', 'shop'],
  ['deleteVisitorRules', 'shop'],
  'invalid-request',
  ['revokeSubject', 'ann'],
  ['revokeIssuer', 'carol'],
  ['revokeTokens'],
  ['createAcls', [acl]],
  ['listAcls', { principal: acl.principal }],
  ['explainAccess', acl],
  ['deleteAcls', {}],
  'invalid-request',
  ['deleteAcls', acl],
  ['setQuotas', { user: 'carol', clientId: null }, { producer_byte_rate: 1024 }],
  ['setQuotas', { user: 'carol', clientId: null }, { producer_byte_rate: Number.NaN }],
  'invalid-request',
  ['listQuotas'],
  ['deleteUser', 'carol'],
  ['deleteTopic', 't'],
  ['deleteTopic', 't'],
  'unknown-topic',
];

const varying = /^(topicId|token|producerEpoch|firstOffset|commitIndex|connections|dataSize|diskFree|reasons|\w+Ms)$/;

async function outcomesOf(admin: Admin): Promise<readonly unknown[]> {
  await new Promise((resolve, reject) =>
    client
      .producer({ transactionalId: 'open' })
      .transaction(async (open) => {
        resolve(await open.send({ topic: 'held', value: 'a' }));
        // One of the steps aborts it.
        await new Promise(() => undefined);
      })
      .catch(reject),
  );
  const outcomes: unknown[] = [];
  for (const [index, step] of steps.entries()) {
    if (typeof step === 'string') continue;
    const [method, ...values] = step;
    const outcome = await Reflect.apply(admin[method], admin, values).then(
      (result: unknown) => ({ result }),
      ({ name, code, message, retriable }: MillraceError) => ({ name, code, message, retriable }),
    );
    const next = steps[index + 1];
    expect(outcome.code, `${method}: ${outcome.message}`).toBe(typeof next === 'string' ? next : undefined);
    outcomes.push(JSON.parse(JSON.stringify({ method, ...outcome }, (key, value) => (varying.test(key) ? typeof value : value))));
  }
  return outcomes;
}

test('both entries have the same methods, including one for each operation', () => {
  const names = Object.keys(client.admin).sort();
  expect(Object.keys(adminClient(node.url)).sort()).toEqual(names);
  expect(names).toEqual(expect.arrayContaining(Object.keys(adminOperations)));
});

test('client.admin and adminClient return the same results and errors', async () => {
  const expected = await outcomesOf(client.admin);
  expect(await outcomesOf(adminClient(node.url, login))).toEqual(expected);
});

test('a list of topics that is undefined permits nothing, although JSON omits it', async () => {
  const { token } = await client.admin.issueToken({ readTopics: undefined as never });
  expect(await adminClient(node.url, { auth: { token } }).describeIdentity()).toMatchObject({ scope: [] });
});

test('a search on a WebSocket counts against the read quota', async () => {
  await client.admin.createTopic('large', { partitions: 1 });
  await client.producer().send({ topic: 'large', value: 'x'.repeat(500_000) });
  await client.admin.createAcls([{ ...acl, principal: 'User:alice', resourceName: 'large' }]);
  await client.admin.setQuotas({ user: 'alice' }, { consumer_byte_rate: 1024 });
  const alice = await connect(node.gateway, { auth: userAuth('alice'), requestTimeoutMs: 1000 });
  const search = () => alice.admin.searchRecords({ topic: 'large' }).catch(({ code }) => code);
  await expect.poll(search, patience).toBe('quota-exceeded');
  await alice.close();
});

test("an admin message has the limits of a REST body on its JSON's size, depth and items", async () => {
  const socket = await logIn(node.gateway, userAuth('bob'));
  const send = (scope: unknown) => socket.request(adminMessage('issueToken', { scope }));
  expect(errorNamesIn(await send('x'.repeat(1 << 20)))).toEqual(['limit-exceeded']);
  const deep = JSON.parse('['.repeat(300) + ']'.repeat(300));
  expect(await send(deep)).toMatchObject({ error: { text: expect.stringContaining('levels of nested JSON') } });
  void send(Array(500_000).fill(0));
  await expect.poll(() => socket.closed?.reason, patience).toBe('limit-exceeded');
});
