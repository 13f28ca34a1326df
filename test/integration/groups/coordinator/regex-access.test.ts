import type { TopicId } from '@millrace/protocol/ids';
import type { Acl } from '@millrace/protocol/security/acl';
import type { Principal } from '@millrace/protocol/security/principal';
import { expect, test } from 'vitest';
import { ClusterCatalog } from '../../../../ts/coordinator/groups/cluster/cluster-catalog.js';
import { AclAuthorizer } from '../../../../ts/gateway/authorization/acl-authorizer.js';
import { aclKey } from '../../../../ts/model/security/acl-table.js';
import { SecurityReplica } from '../../../../ts/model/security/tables.js';
import { ManualClock } from '../../../support/gateway/memory-cluster.js';
import { aclOf } from '../../../support/security/kafka-acls.js';
import { expectOk } from './scenario.js';
import { ScenarioConsumer, withOrders } from './scenario-consumer.js';

// A regular expression matches only the topics that its sender may describe.

const alice: Principal = { name: 'User:alice', host: '10.0.0.1' };
const admin: Principal = { name: 'User:admin', host: '10.0.0.1' };
const reads = (topic: string, changes?: Partial<Acl>) => aclOf('topic', topic, 'read', changes);

function authorizerWith(...initial: Acl[]) {
  const security = new SecurityReplica();
  const policy = { superUsers: [admin.name], allowsEveryoneWithoutAcl: false };
  const authorizer = new AclAuthorizer(policy, { security, onDenied: () => undefined });
  const setAcls = (...acls: Acl[]) =>
    security.apply([
      ...Array.from(security.tables.acls.keys(), (key) => ({ table: 'acls', key, value: undefined }) as const),
      ...acls.map((acl) => ({ table: 'acls', key: aclKey(acl), value: '' }) as const),
    ]);
  setAcls(...initial);
  return { authorizer, setAcls };
}

/** A group in a cluster with the topics `orders` and `salaries`. */
function groupWith(...acls: Acl[]) {
  const scenario = withOrders();
  const { authorizer, setAcls } = authorizerWith(...acls);
  scenario.cluster.authorizer = authorizer;
  scenario.cluster.setTopic('salaries', 4);
  authorizer.onChange(() => scenario.apply({ kind: 'cluster-changed' }));
  const join = (memberId: string, principal: Principal | undefined, fields = {}) =>
    new ScenarioConsumer(scenario, memberId, { topics: [], regex: '.*', principal, ...fields }).heartbeat();
  /** Lets the members reconcile, and returns the topics of each. */
  const settle = (...members: ScenarioConsumer[]) => {
    for (const member of [...members, ...members, ...members]) member.heartbeat();
    return members.map(({ owned }) => owned.map(({ topicId }) => scenario.cluster.topicById(topicId)?.name).sort());
  };
  return { scenario, setAcls, join, settle };
}

test('members that swap their permissions swap their topics', () => {
  const { setAcls, join, settle } = groupWith(reads('orders'), reads('salaries', { principal: 'User:bob' }));
  const members = [join('a', alice), join('b', { ...alice, name: 'User:bob' })];
  expect(settle(...members)).toEqual([['orders'], ['salaries']]);
  setAcls(reads('salaries'), reads('orders', { principal: 'User:bob' }));
  expect(settle(...members)).toEqual([['salaries'], ['orders']]);
});

test('a host and a scope limit what a member matches, and other hosts share one view', () => {
  const { scenario, setAcls, join, settle } = groupWith(reads('orders'));
  const scope = [{ resourceType: 'topic', patternType: 'prefixed', resourceName: 'sal', operation: 'read' } as const];
  const elsewhere = { ...alice, host: '::ffff:10.0.0.2' };
  expect(scenario.cluster.viewOf(elsewhere)?.key).toBe(scenario.cluster.viewOf(alice)?.key);
  const members = [join('a', alice), join('b', elsewhere), join('c', { ...admin, scope })];
  expect(settle(...members)).toEqual([['orders'], ['orders'], ['salaries']]);
  setAcls(reads('orders'), aclOf('topic', 'orders', 'describe', { host: '10.0.0.2', permission: 'deny' }));
  expect(settle(...members)).toEqual([['orders'], [], ['salaries']]);
});

test('an expression keeps the permissions of its sender, also under the ID of another member and after a failover', () => {
  const { scenario, join } = groupWith(reads('orders'));
  const victim = join('m', admin, { regex: 'nothing' }).heartbeat({ regex: 'sal.*', principal: alice });
  const { epoch } = victim;
  victim.heartbeat({ regex: undefined });
  scenario.crash();
  scenario.cluster.setTopic('salaries-2', 1);
  expect([victim.heartbeat({ regex: undefined }).epoch, victim.owned]).toEqual([epoch, []]);
});

test('a member that joined while security was off is limited from its next heartbeat', () => {
  const { join } = groupWith(reads('orders'));
  const member = join('m', undefined);
  expect(member.owned).toHaveLength(2);
  expect(member.heartbeat({ regex: undefined, principal: alice }).owned).toHaveLength(1);
});

test('a static member that returns from another host causes no rebalance', () => {
  const { scenario, join } = groupWith(reads('orders'));
  const first = join('first', alice, { instanceId: 'i' });
  expectOk(first.send({ memberEpoch: -2 }));
  const second = join('second', { ...alice, host: '10.0.0.2' }, { instanceId: 'i' });
  scenario.apply({ kind: 'cluster-changed' });
  expect([second.heartbeat().epoch, second.owned]).toEqual([first.epoch, first.owned]);
});

test('the catalog follows the ACLs, and hidden topics do not count towards its limit', () => {
  const clock = new ManualClock();
  const catalog = new ClusterCatalog(clock, undefined, { regexesMax: 10, matchesMax: 3 });
  const { authorizer, setAcls } = authorizerWith(reads('a'));
  const matches = () => catalog.matching('.*', catalog.viewOf(alice));
  catalog.follow(authorizer);
  catalog.onChange(matches);
  const changed = ['a', 'b', 'c', 'd'].map((name) => ({ name, topicId: name as TopicId, partitionsCount: 1 }));
  catalog.apply({ changed, removed: [] });
  const settled = () => {
    clock.advance(60_000);
    return [matches(), catalog.checkRegex('new', catalog.viewOf(alice)) === undefined];
  };
  expect(settled()).toEqual([['a'], true]);
  setAcls(reads('b'), reads('c'), reads('d'));
  expect(settled()).toEqual([['b', 'c', 'd'], false]);
  setAcls(reads('a', { host: alice.host }));
  expect(settled()).toEqual([['a'], true]);
});
