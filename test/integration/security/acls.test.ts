import type { TopicId } from '@millrace/protocol/ids';
import { actions } from '@millrace/protocol/security/actions';
import { expect, test } from 'vitest';
import { Access } from '../../../ts/gateway/authorization/access.js';
import { auditedCommands } from '../../../ts/gateway/authorization/audited-commands.js';
import { VisibleAssignment } from '../../../ts/gateway/authorization/visible-assignment.js';
import { createAuthorization } from '../../../ts/gateway/operations/authorization.js';
import type { AuditEvent } from '../../../ts/model/security/audit.js';
import { MemoryCluster } from '../../support/gateway/memory-cluster.js';
import { aclOf } from '../../support/security/kafka-acls.js';

// Tests the protocol-independent parts of authorization together, on an in-memory cluster.

function setUp() {
  const cluster = new MemoryCluster();
  const events: AuditEvent[] = [];
  const settings = { superUsers: ['User:admin'], allowsEveryoneWithoutAcl: false };
  const ignore = () => undefined;
  const ports = { security: cluster.security, commands: cluster, log: { debug: ignore }, countDenied: ignore };
  const parts = createAuthorization(settings, { ...ports, audit: { record: (event) => void events.push(event) } });
  const as = (name: string) => new Access(parts, { principal: { name, host: '::1' }, protocol: 'http', request: 'test' });
  return { ...parts, cluster, events, admin: as('User:admin'), alice: as('User:alice') };
}

const read = aclOf('topic', 'a', 'read');

test('every ACL operation is denied without a permission on the cluster, and each denial is audited', async () => {
  const { acls, alice, events, cluster } = setUp();
  const results = [
    await acls.create(alice, [read]),
    await acls.delete(alice, [{}]),
    acls.list(alice, {}),
    acls.explain(alice, alice.requester.principal, actions.consume('a')),
  ];
  expect(results).toMatchObject(results.map(() => ({ error: { error: 'cluster-authorization-failed' } })));
  expect(events).toMatchObject(
    ['alter', 'alter', 'describe', 'describe'].map((operation) => ({ type: 'denial', action: { operation } })),
  );
  expect(cluster.security.tables.acls.size).toBe(0);
});

test('valid ACLs are created beside invalid ones, and each change is audited with only its known fields', async () => {
  const { acls, admin, alice, events } = setUp();
  const created = await acls.create(admin, [aclOf('topic', '', 'read'), { ...read, password: 'x' } as typeof read]);
  expect(created).toMatchObject({ value: [{ error: 'invalid-request' }, undefined] });
  expect(acls.list(admin, { principal: 'User:alice' })).toEqual({ ok: true, value: [read] });
  expect(acls.explain(admin, alice.requester.principal, actions.consume('a'))).toMatchObject({
    value: { isAllowed: true, acl: read },
  });
  expect(acls.explain(admin, alice.requester.principal, { ...actions.consume('a'), resourceType: 'x' as 'topic' }).ok).toBe(
    false,
  );
  expect(await acls.delete(admin, [{}])).toEqual({ ok: true, value: [[read]] });
  const { requester } = admin;
  expect(events).toEqual(['create-acl', 'delete-acl'].map((change) => ({ type: 'change', requester, change, details: read })));
});

test('a command is audited with its outcome, without rejected configs, and not if it only validates', async () => {
  const { cluster, admin, events } = setUp();
  const commands = auditedCommands(cluster, admin);
  for (const validateOnly of [true, false])
    await commands.createTopic({ name: 'a', configs: { 'retention.ms': '1' } }, validateOnly);
  await commands.alterNodeConfigs(0, { set: { 'ssl.key.password': 'hunter2' }, reset: [] }, false);
  expect(events).toMatchObject([
    { change: 'create-topic', details: { topic: 'a', configs: { 'retention.ms': '1' } }, error: undefined },
    { change: 'alter-cluster-configs', error: 'invalid-config' },
  ]);
  expect(JSON.stringify(events)).not.toContain('hunter2');
});

test('a watch reports only changes that deny one of its actions, until it is ended', async () => {
  const { cluster, alice } = setUp();
  await cluster.createAcls([read]);
  let count = 0;
  const stop = alice.watch(
    () => [actions.consume('a')],
    () => count++,
  );
  await cluster.createAcls([aclOf('topic', 'b', 'read')]);
  expect(count).toBe(0);
  await cluster.deleteAcls([read]);
  stop();
  await cluster.deleteAcls([{}]);
  expect(count).toBe(1);
});

test('an assignment shows matched topics only while they may be described, and is sent again when that changes', async () => {
  const { cluster, alice } = setUp();
  const assigned = ['a', 'b', 'named'].map((topic) => ({ topic, topicId: topic as TopicId, partitions: [0] }));
  const member = { groupId: 'g', memberId: 'm' };
  const visible = new VisibleAssignment();
  const next = () => visible.filter(alice, member, undefined)?.map(({ topic }) => topic);
  await cluster.createAcls([read]);
  expect(visible.filter(alice, { ...member, topics: ['named'] }, assigned)).toEqual([assigned[0], assigned[2]]);
  expect(next()).toBeUndefined();
  await cluster.deleteAcls([read]);
  await cluster.createAcls([aclOf('topic', 'b', 'describe')]);
  expect([next(), next()]).toEqual([['b', 'named'], undefined]);
  expect(visible.filter(alice, { ...member, memberId: 'other' }, undefined)).toBeUndefined();
});
