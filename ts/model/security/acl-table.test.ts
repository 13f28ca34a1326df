import type { Acl, AclFilter } from '@millrace/protocol/security/acl';
import { canonicalHost } from '@millrace/protocol/security/host';
import { expect, test } from 'vitest';
import { aclFilterProblem, aclKey, aclOfKey, aclProblem, matchesFilter } from './acl-table.js';

const acl: Acl = {
  resourceType: 'topic',
  patternType: 'prefixed',
  resourceName: 'ab',
  principal: 'User:alice',
  host: '*',
  operation: 'read',
  permission: 'allow',
};

test('the stored key of an ACL keeps its format', () => {
  const key = '["topic","prefixed","ab","User:alice","*","read","allow"]';
  expect([aclKey(acl), aclOfKey(key), aclProblem(acl)]).toEqual([key, acl, undefined]);
});

test.each<[object, RegExp]>([
  [{ resourceType: 'any' }, /resource type is invalid/],
  [{ patternType: 'match' }, /pattern type is invalid/],
  [{ operation: 3 }, /operation is invalid/],
  [{ permission: undefined }, /permission is invalid/],
  [{ resourceName: '' }, /resource name must have 1 to 1000/],
  [{ resourceName: ['a'] }, /resource name must have/],
  [{ resourceName: 'a\ud800' }, /not valid Unicode/],
  [{ principal: `User:${'a'.repeat(996)}` }, /principal must have 1 to 1000/],
  [{ principal: 'alice' }, /User:NAME/],
  [{ host: '10.0.0.0/8' }, /use an IP address/],
  [{ host: 'localhost' }, /use an IP address/],
  [{ resourceType: 'cluster' }, /kafka-cluster/],
])('an ACL with %j is invalid', (change, message) => {
  expect(aclProblem({ ...acl, ...change })).toMatch(message);
});

test.each([{ resourceType: 'unknown' }, { patternType: 'any' }, { operation: null }, { permission: 1 }, { principal: null }])(
  'the filter %j is invalid',
  (filter) => {
    expect(aclFilterProblem(filter as AclFilter)).toBeDefined();
  },
);

test.each<[AclFilter, readonly string[]]>([
  [{}, ['prefixed ab', 'literal ab', 'literal abc', 'literal *']],
  [{ resourceName: 'ab' }, ['prefixed ab', 'literal ab']],
  [{ patternType: 'literal', resourceName: '*' }, ['literal *']],
  [{ patternType: 'match', resourceName: 'abc' }, ['prefixed ab', 'literal abc', 'literal *']],
  [{ patternType: 'match', resourceName: 'a' }, ['literal *']],
  [{ operation: 'describe' }, []],
  [{ principal: 'User:*' }, []],
])('the filter %j selects %j', (filter, expected) => {
  const acls = [acl, ...['ab', 'abc', '*'].map((resourceName): Acl => ({ ...acl, patternType: 'literal', resourceName }))];
  expect(acls.filter((each) => matchesFilter(each, filter)).map((each) => `${each.patternType} ${each.resourceName}`)).toEqual(
    expected,
  );
});

test.each([
  ['10.0.0.1', ['10.0.0.1', '::ffff:10.0.0.1', '[::FFFF:a00:1]']],
  ['::1', ['::1', '0:0:0:0:0:0:0:1', '[::1]']],
  ['fe80::a', ['fe80::A%eth0', 'fe80:0:0:0:0:0:0:a%2']],
  [undefined, ['', '*', '10.0.0', '10.0.0.256', '010.0.0.1', '10.0.0.1.', 'abc', '1::2::3', '::1]/x']],
])('the host %s has the spellings %j', (expected, spellings) => {
  expect(spellings.map(canonicalHost)).toEqual(spellings.map(() => expected));
});
