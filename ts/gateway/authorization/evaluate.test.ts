import type { Acl, Operation } from '@millrace/protocol/security/acl';
import { type Action, actions } from '@millrace/protocol/security/actions';
import type { Principal, ScopeEntry } from '@millrace/protocol/security/principal';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { aclKey } from '../../model/security/acl-table.js';
import { AclIndex } from './acl-index.js';
import { type AccessPolicy, evaluate, explain } from './evaluate.js';

const alice: Principal = { name: 'User:alice', host: '10.0.0.1' };
const aclOf = (changes: Partial<Acl>): Acl => ({
  resourceType: 'topic',
  patternType: 'literal',
  resourceName: 'ab',
  principal: alice.name,
  host: '*',
  operation: 'read',
  permission: 'allow',
  ...changes,
});

function policyOf(acls: readonly Acl[], allowsEveryoneWithoutAcl = false): AccessPolicy {
  const index = new AclIndex();
  for (const acl of acls) index.add(aclKey(acl));
  return { index, stateTopics: new Set(), superUsers: ['User:root'], allowsEveryoneWithoutAcl };
}

const allowedBy: Partial<Record<Operation, readonly string[]>> = {
  describe: ['read', 'write', 'delete', 'alter'],
  'describe-configs': ['alter-configs'],
};

/** Kafka's documented rules, by testing every ACL. */
function isAllowedByScan(acls: readonly Acl[], allowsEveryone: boolean, operation: Operation, name: string): boolean {
  const ofResource = acls.filter(
    ({ resourceType, patternType, resourceName }) =>
      resourceType === 'topic' &&
      (patternType === 'literal' ? [name, '*'].includes(resourceName) : name.startsWith(resourceName)),
  );
  if (ofResource.length === 0) return allowsEveryone;
  const own = ofResource.filter(
    ({ principal, host }) => [alice.name, 'User:*'].includes(principal) && [alice.host, '*'].includes(host),
  );
  const has = (permission: string, operations: readonly string[]) =>
    own.some((acl) => acl.permission === permission && operations.includes(acl.operation));
  return !has('deny', ['all', operation]) && has('allow', ['all', operation, ...(allowedBy[operation] ?? [])]);
}

const operations = ['read', 'write', 'alter', 'delete', 'describe', 'alter-configs', 'describe-configs'] as const;
const patterns = ['a', 'ab', 'abc', 'b', '*'];
const anyAcl: fc.Arbitrary<Acl> = fc.record({
  resourceType: fc.constantFrom('topic', 'topic', 'topic', 'group'),
  patternType: fc.constantFrom('literal', 'prefixed'),
  resourceName: fc.constantFrom(...patterns),
  principal: fc.constantFrom(alice.name, alice.name, 'User:*', 'User:bob'),
  host: fc.constantFrom('*', '*', alice.host, '10.0.0.2'),
  operation: fc.constantFrom('all', ...operations),
  permission: fc.constantFrom('allow', 'allow', 'deny'),
});

test('after any additions and deletions, the index decides as a scan of all ACLs does', async () => {
  // Every distinct way for the patterns to cover a name.
  const names = ['z', ...patterns.flatMap((name) => [name, `${name}z`])];
  const property = fc.property(
    fc.array(fc.tuple(anyAcl, fc.nat(2)), { maxLength: 30, size: 'max' }),
    fc.boolean(),
    (steps, allowsEveryone) => {
      const policy = policyOf(
        steps.map(([acl]) => acl),
        allowsEveryone,
      );
      const deleted = new Set(steps.filter(([, fate]) => fate === 0).map(([acl]) => aclKey(acl)));
      for (const key of deleted) policy.index.delete(key);
      const acls = steps.map(([acl]) => acl).filter((acl) => !deleted.has(aclKey(acl)));
      for (const operation of operations) {
        const expected = names.map((name) => isAllowedByScan(acls, allowsEveryone, operation, name));
        const found = [...names, undefined].map(
          (resourceName) => evaluate(policy, alice, { operation, resourceType: 'topic', resourceName }).isAllowed,
        );
        expect(found).toEqual([...expected, expected.includes(true)]);
      }
    },
  );
  await fc.assert(property, { numRuns: 200 });
});

test('a denial of a host applies in each of its spellings', () => {
  const policy = policyOf([aclOf({}), ...['10.0.0.1', '0:0:0:0:0:0:0:1'].map((host) => aclOf({ host, permission: 'deny' }))]);
  const isAllowed = (host: string) => evaluate(policy, { ...alice, host }, actions.consume('ab')).isAllowed;
  expect(['10.0.0.1', '::ffff:10.0.0.1', '::1', '::2'].map(isAllowed)).toEqual([false, false, false, true]);
});

test('a scope narrows what the ACLs allow, also for a super user, and never widens it', () => {
  const scope: readonly ScopeEntry[] = (['read', 'create'] as const).map((operation) => ({
    resourceType: 'topic',
    patternType: 'prefixed',
    resourceName: 'a',
    operation,
  }));
  const policy = policyOf([
    aclOf({ operation: 'all' }),
    aclOf({ resourceName: 'b' }),
    aclOf({ resourceType: 'cluster', resourceName: 'kafka-cluster', operation: 'create' }),
  ]);
  const tried: readonly Action[] = [
    ...[actions.consume('ab'), actions.describeTopic('ab'), actions.createTopic('ac'), actions.consume('ac')],
    ...[actions.produce('ab'), actions.consume('b'), actions.createTopic('c'), actions.joinGroup('ab'), actions.allocateProducer],
  ];
  const allowedCount = (principal: Principal) =>
    tried.map((action) => Number(evaluate(policy, principal, action).isAllowed)).join('');
  expect(allowedCount(alice)).toBe('111011101');
  expect(allowedCount({ ...alice, scope })).toBe('111000000');
  expect(allowedCount({ ...alice, name: 'User:root', scope })).toBe('111100000');
  expect(allowedCount({ ...alice, name: 'User:root', scope: [] })).toBe('000000000');
});

test('an explanation names the rule or the ACL that decided', () => {
  const denial = aclOf({ resourceName: 'abc', principal: 'User:*', operation: 'all', permission: 'deny' });
  const policy = policyOf([aclOf({ patternType: 'prefixed' }), denial], true);
  const messageOf = (action: Action, principal = alice) => explain(policy, principal, action).message;
  expect(explain(policy, alice, actions.consume('abc'))).toEqual({
    isAllowed: false,
    reason: 'denying-acl',
    acl: denial,
    message: 'User:alice from 10.0.0.1 lacks read on topic abc, because an ACL denies all to User:* from * on literal topic abc.',
  });
  expect(messageOf(actions.describeTopic('abd'))).toMatch(
    /has describe on topic abd, because an ACL allows read .* prefixed topic ab\.$/,
  );
  expect(messageOf(actions.produce('abd'))).toMatch(/lacks write .* no ACL allows it/);
  expect(messageOf(actions.produce('x'))).toMatch(/has write .*allow.everyone.if.no.acl.found/);
  expect(messageOf(actions.produce('abc'), { ...alice, name: 'User:root' })).toMatch(/has write .*super.users/);
  expect(messageOf(actions.consume('ab'), { ...alice, scope: [] })).toMatch(/lacks read .*scope/);
});

test('no ACL gives more than a description of a service topic', () => {
  const onCluster = aclOf({ resourceType: 'cluster', resourceName: 'kafka-cluster', operation: 'all' });
  const policy = policyOf([aclOf({ resourceName: '*', operation: 'all' }), onCluster], true);
  for (const action of [actions.consume, actions.produce, actions.alterTopicConfigs, actions.deleteTopic]) {
    expect(evaluate(policy, alice, action('__mirrors'))).toEqual({ isAllowed: false, reason: 'service-topic' });
    expect(evaluate(policy, { ...alice, name: 'User:root' }, action('__mirrors')).isAllowed).toBe(true);
  }
  expect(evaluate(policy, alice, actions.describeTopic('__mirrors')).isAllowed).toBe(true);
});
