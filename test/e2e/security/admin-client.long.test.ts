import { AuthenticationError, AuthorizationError } from '@millrace/client';
import { type Admin, adminClient } from '@millrace/client/admin';
import { restTransport } from '@millrace/client/internal/admin/client';
import { createAdmin } from '@millrace/client/internal/admin/methods';
import { nodeSender } from '@millrace/client/internal/http/node';
import { adminOperations } from '@millrace/protocol/admin/operations/index';
import { Ajv2020 } from 'ajv/dist/2020.js';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { RunningNode } from '../../support/node-process.mjs';
import { startSecuredNode } from '../../support/security/secured-node.js';
import { rest, userAuth } from '../../support/security/web-clients.js';

type Responses = Record<string, { content: Record<string, { schema: object }> }>;

let node: RunningNode;
/** A super user's client, which checks each response against the node's OpenAPI document. */
let admin: Admin;

beforeAll(async () => {
  node = await startSecuredNode(['--offsets-topic-num-partitions', '1']);
  const { body } = await rest(node.url, undefined, 'GET /openapi.json');
  const { paths } = body as { paths: Record<string, Record<string, { responses: Responses }>> };
  const ajv = new Ajv2020({ allowUnionTypes: true, validateFormats: false });
  // The first address is dead.
  const transport = restTransport(['127.0.0.1:1', node.url], { auth: userAuth('admin') }, nodeSender({}));
  const call: typeof transport.call = async (name, request) => {
    const { route = '', status = 200 } = adminOperations[name] ?? {};
    const [method = '', path = ''] = route.split(' ');
    const schema = paths[path]?.[method.toLowerCase()]?.responses[status]?.content['application/json']?.schema ?? false;
    const response = await transport.call(name, request);
    expect(ajv.validate(schema, response ?? {}), `${name}: ${ajv.errorsText()}`).toBe(true);
    return response;
  };
  admin = createAdmin({ call }, {} as never);
  await admin.createTopic('orders', { partitions: 2, configs: { 'retention.ms': '60000' } });
});
afterAll(() => node.kill('SIGKILL'));

test('describes the cluster and the node, and changes the log level', async () => {
  expect(await admin.describeCluster()).toMatchObject({ controllerId: 1, nodes: [{ nodeId: 1, state: 'active' }] });
  expect(await admin.describeVersions()).toMatchObject({ metadataVersion: expect.any(Number) });
  expect(await admin.describeUsage()).toMatchObject({ nodes: [{ nodeId: 1 }] });
  await admin.setLogLevel({ level: 'warn' });
  expect(await admin.describeNode()).toMatchObject({ nodeId: 1, logLevel: 'warn' });
  expect(await admin.describeTopic('orders')).toMatchObject({ usage: [{ highWatermark: 0 }, {}] });
});

test('a single node may not stop, and cannot have three voters', async () => {
  const check = await admin.checkStop({ nodes: '1' });
  expect(check).toMatchObject({ isOk: false, quorum: { voters: [1], remaining: [], required: 1 } });
  expect(check.partitions).toContainEqual(expect.objectContaining({ topic: 'orders', partition: 1, required: 1 }));
  await expect(admin.checkStop({ nodes: '1,x' })).rejects.toThrow('nodes must be node IDs');
  await expect(admin.chooseVoters({ count: 3 })).rejects.toThrow('fewer than 3 nodes can vote');
});

test('reassigns, rebalances, drains, moves between shards and scrubs', async () => {
  const partitions = [0, 9].map((partition) => ({ topic: 'orders', partition, replicas: [1] }));
  const { results } = await admin.startReassignments({ partitions, throttle: 1024 });
  expect(results.map(({ error }) => error?.name)).toEqual([undefined, 'unknown-partition']);
  expect(await admin.listReassignments({ topic: 'orders' })).toMatchObject({ count: 0 });
  expect(await admin.cancelReassignments()).toEqual({ results: [] });
  expect(await admin.planRebalance()).toMatchObject({ movesCount: 0 });
  expect(await admin.startRebalance({ throttle: 0 })).toEqual({ isRunning: true });
  expect(await admin.stopRebalance()).toEqual({ isRunning: false });
  await expect(admin.drainNode({ node: 99 })).rejects.toThrow('99');

  const { replicas } = await admin.describeShards({ topic: 'orders' });
  const moves = replicas.slice(0, 1).map((replica) => ({ ...replica, shard: (replica.shard + 1) % 3 }));
  expect(await admin.moveToShards({ moves })).toEqual({ moves });
  expect(await admin.startScrub()).toMatchObject({ nodes: [{ nodeId: 1, status: { damagedCount: 0 } }] });
});

test('reaches the mirror and backup services', async () => {
  expect(await admin.listMirrors()).toEqual({ mirrors: [] });
  await expect(admin.pauseMirror({ mirror: 'east' })).rejects.toMatchObject({ code: 'unknown-mirror' });
  expect(await admin.describeBackups()).toMatchObject({ runs: [] });
  expect((await admin.exportMetadata()).users.map(({ name }) => name)).toContain('alice');
});

test('a user may call what its ACLs allow, with a password or a token', async () => {
  const alice = adminClient(node.url, { auth: userAuth('alice') });
  await expect(alice.describeRebalance()).rejects.toBeInstanceOf(AuthorizationError);
  await admin.createAcls([{ resourceType: 'cluster', principal: 'User:alice', operation: 'describe' }]);
  const withToken = adminClient(node.url, { auth: { token: async () => (await alice.issueToken()).token } });
  await expect.poll(() => withToken.describeRebalance()).toMatchObject({ isRunning: false });
  await expect(withToken.startScrub()).rejects.toBeInstanceOf(AuthorizationError);
  await expect(adminClient(node.url).describeCluster()).rejects.toBeInstanceOf(AuthenticationError);
  await admin.setQuotas({ user: 'bob' }, { producer_byte_rate: 1024 });
  expect(await admin.listQuotas()).toContainEqual({ entity: { user: 'bob' }, values: { producer_byte_rate: 1024 } });
});

test("an invalid request throws the node's message, which names the field", async () => {
  await expect(admin.drainNode({ node: 'one' as never })).rejects.toThrow('node must be an integer');
  await expect(admin.startRebalance({ throtle: 1 } as never)).rejects.toMatchObject({
    name: 'InvalidArgumentError',
    message: 'unknown field throtle; the fields are throttle, movesPerNodeMax',
  });
});
