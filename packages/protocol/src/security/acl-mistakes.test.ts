import { expect, test } from 'vitest';
import type { Acl } from './acl.js';
import { aclWarnings, whyAclNeverMatches } from './acl-mistakes.js';

const acl: Acl = {
  principal: 'User:shipping',
  host: '*',
  permission: 'deny',
  operation: 'read',
  resourceType: 'topic',
  patternType: 'literal',
  resourceName: 'secrets',
};

test.each<[Partial<Acl>, RegExp]>([
  [{ principal: 'user:weak' }, /use User:weak$/],
  [{ principal: 'system:app' }, /use User:system:app$/],
  [{ resourceName: 'sec*' }, /use "sec" and a prefix$/],
  [{ resourceName: '*', patternType: 'prefixed' }, /whole literal name$/],
])('an ACL with %o can never match', (fields, reason) => {
  expect(whyAclNeverMatches({ ...acl, ...fields }, 'a prefix')).toMatch(reason);
});

test.each<[Partial<Acl>, readonly RegExp[]]>([
  [{}, []],
  [{ resourceName: '*', principal: 'User:*' }, []],
  [{ principal: 'User:ANONYMOUS' }, []],
  [{ principal: 'User:shiping' }, [/no user shiping.*shipping/]],
  [{ resourceType: 'group', resourceName: 'app-*' }, [/use "app-" and a prefix$/]],
])('an ACL with %o can match, and gets the warnings %s once', (fields, warnings) => {
  const given = { ...acl, ...fields };
  expect(whyAclNeverMatches(given, 'a prefix')).toBeUndefined();
  expect(aclWarnings([given, given], { users: [{ name: 'shipping' }], nodes: [{ kafka: ['a:9092'] }] }, 'a prefix')).toEqual(
    warnings.map((each) => expect.stringMatching(each)),
  );
});

test.each<[readonly string[] | undefined, readonly RegExp[]]>([
  [['SASL_SSL://a:1', 'SASL_PLAINTEXT://a:2'], []],
  [['SASL_SSL://a:1', 'a:2'], [/includes clients without a login on the Kafka listener a:2;/]],
  [['SSL://a:1'], [/SSL:..a:1, unless it requires a client certificate/]],
  [undefined, [/without SASL, if there is one/]],
])('with the Kafka listeners %j, an ACL that allows User:* gets the warnings %s', (kafka, warnings) => {
  const forAll: Acl = { ...acl, principal: 'User:*', permission: 'allow' };
  const given = aclWarnings([forAll], { users: [], nodes: kafka && [{ kafka }] }, 'a prefix');
  expect(given).toEqual(warnings.map((each) => expect.stringMatching(each)));
});
