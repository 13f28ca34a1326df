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
  expect(aclWarnings([given, given], ['shipping'], 'a prefix')).toEqual(warnings.map((each) => expect.stringMatching(each)));
});
