import { join } from 'node:path';
import { AuthorizationError, connect } from '@millrace/client';
import { adminClient } from '@millrace/client/admin';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { alterConfigs, incrementalAlterConfigs } from '@millrace/protocol/kafka/schema/configs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { eventually } from '../../support/kafka/cluster.js';
import { killAll, type RunningNode } from '../../support/node-process.mjs';
import { aclOf, setAcls } from '../../support/security/kafka-acls.js';
import { connectAs, startSecuredNode } from '../../support/security/secured-node.js';
import { batchWith, errorNamesIn, logIn, rest, tokenFor, userAuth } from '../../support/security/web-clients.js';

// Changes super.users on a running node. It starts with the super user admin. Bob has every permission on the cluster.

removeDirectoriesAfterwards();
afterAll(killAll);

const twoShards = ['--shards', '2'];
let data: string;
let node: RunningNode;

const adminAs = (name: string) => adminClient(node.url, { auth: userAuth(name) });
const setSuperUsers = (sender: string, names: string) => adminAs(sender).alterSettings({ set: { 'super.users': names } });

beforeAll(async () => {
  data = join(await newDirectory(), 'data');
  node = await startSecuredNode(twoShards, data);
  await setAcls(await connectAs(node.kafka, 'admin'), [aclOf('cluster', 'kafka-cluster', 'all', { principal: 'User:bob' })]);
  await adminAs('admin').createTopic('prices');
});

test('neither permissions on the cluster nor a scoped token of a super user suffice to change the super users', async () => {
  await adminAs('bob').alterSettings({ set: { 'log.scrub.io.max.bytes.per.second': '1MiB' } });
  await expect(setSuperUsers('bob', 'User:admin;User:bob')).rejects.toThrow(AuthorizationError);
  const forged = { set: { 'super.users': 'User:admin;User:bob' }, superUser: 'User:admin' };
  expect(await rest(node.url, userAuth('bob'), 'PATCH /api/v1/cluster/settings', forged)).toMatchObject({ status: 400 });

  const scope = [{ resourceType: 'cluster', patternType: 'literal', resourceName: 'kafka-cluster', operation: 'all' }];
  const scoped = adminClient(node.url, { auth: await tokenFor(node.url, userAuth('admin'), { scope }) });
  await scoped.alterSettings({ reset: ['log.scrub.io.max.bytes.per.second'] });
  await expect(scoped.alterSettings({ set: forged.set })).rejects.toThrow('only a super user');

  await setSuperUsers('admin', 'User:admin;User:carol');
  const bob = await connectAs(node.kafka, 'bob');
  const configs = [{ name: 'super.users', configOperation: 0, value: 'User:bob' }];
  const responses = [
    await bob.request(incrementalAlterConfigs, 1, {
      resources: [{ resourceType: 4, resourceName: '1', configs }],
      validateOnly: false,
    }),
    await bob.request(alterConfigs, 2, { resources: [{ resourceType: 4, resourceName: '', configs }], validateOnly: false }),
  ];
  for (const each of responses)
    expect(each.responses).toMatchObject([{ errorCode: kafkaErrors.CLUSTER_AUTHORIZATION_FAILED.code }]);
});

test('removing a super user ends its live subscription and its writes on the fast path', async () => {
  await setSuperUsers('admin', 'User:admin;User:alice');
  const [reader, writer] = await Promise.all([logIn(node.gateway, userAuth('alice')), logIn(node.gateway, userAuth('alice'))]);
  await reader.request({ subscribe: { subscriptionId: 1, topic: 'prices', credit: 1 << 20 } });
  for (const value of ['1', '2', '3', '4']) await writer.produce('prices', batchWith(value));
  await reader.until(() => reader.values.length === 4);
  await eventually(async () => {
    const { body } = await rest(node.url, userAuth('admin'), 'GET /metrics');
    expect(body).toMatch(/^millrace_gateway_websocket_fast_path_requests_total\S* [1-9]/m);
  });

  await adminAs('admin').alterSettings({ reset: ['super.users'] });
  expect(errorNamesIn(await writer.produce('prices', batchWith('denied')))).toEqual(['topic-authorization-failed']);
  await rest(node.url, userAuth('admin'), 'POST /api/v1/topics/prices/records', { records: [{ value: 'secret' }] });
  await reader.request({ ping: {} });
  expect([reader.events(), reader.values]).toEqual([['failed'], ['1', '2', '3', '4']]);
});

test('a super user from the file can be removed by another one, and stays removed after a restart', async () => {
  await expect(setSuperUsers('admin', 'User:alice')).rejects.toThrow('would remove User:admin');
  await setSuperUsers('admin', 'User:admin;User:alice');
  await setSuperUsers('alice', 'User:alice');
  await node.kill('SIGTERM');
  node = await startSecuredNode(twoShards, data);
  await expect(adminAs('admin').describeSettings()).rejects.toThrow(AuthorizationError);
  const { settings } = await adminAs('alice').describeSettings();
  expect(settings.find(({ name }) => name === 'super.users')?.values).toMatchObject([
    { source: 'cluster', value: 'User:alice' },
    { source: 'static', value: 'User:admin' },
  ]);
});

test('the audit log has the changes with their values, and the denied attempts', async () => {
  const client = await connect(node.gateway, { auth: userAuth('alice') });
  const events: string[] = [];
  for await (const { value } of client.consumer({ topics: ['__audit_log'], from: 'beginning' })) {
    events.push(Buffer.from(value as Uint8Array).toString());
    if (events.at(-1)?.includes('{"super.users":"User:alice"}')) break;
  }
  await client.close();
  expect(events.at(-1)).toContain('alter-cluster-configs');
  expect(events.filter((event) => /alter-node-configs/.test(event))).toEqual([
    expect.stringMatching(/(?=.*User:bob).*cluster-authorization-failed/),
  ]);
});
