import type { RuleSet } from '@millrace/protocol/admin/generated/api';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { type Claims, fillRules, ruleSetProblem } from './rule-sets.js';

const setOf = (keys: readonly string[], keyPrefixes: readonly string[]): RuleSet => ({
  name: 'shop',
  readTopics: [{ topic: 't', keys, keyPrefixes }],
});

function granted(set: RuleSet, claims: Claims) {
  const filled = fillRules(set, claims);
  const { keys = [], keyPrefixes = [] } = (filled.ok ? filled.value.scope[0] : undefined) ?? expect.unreachable();
  return { keys, keyPrefixes };
}

/** Compares what the node compares, which is UTF-8. */
function overlap(one: ReturnType<typeof granted>, other: ReturnType<typeof granted>): boolean {
  const bytes = (texts: readonly string[]) => texts.map((text) => Buffer.from(text).toString('latin1'));
  const reaches = (from: typeof one, to: typeof one) =>
    bytes([...to.keys, ...to.keyPrefixes]).some((key) => bytes(from.keyPrefixes).some((prefix) => key.startsWith(prefix)));
  return bytes(one.keys).some((key) => bytes(other.keys).includes(key)) || reaches(one, other) || reaches(other, one);
}

const pieces = ['a', 'b', '/', '%', '2F', '25', '{sub}', '\0', '\ud800', '\udc00', '\ufffd', '$&'];
const hostileText = fc.array(fc.constantFrom(...pieces), { maxLength: 3 }).map((each) => each.join(''));
const hostile = fc.oneof(hostileText, fc.array(fc.oneof(hostileText, fc.jsonValue({ maxDepth: 1 })), { maxLength: 3 }));
const segments = fc.array(fc.constantFrom('a', 'b', 'ab', '{sub}', '{teams}', ''), { minLength: 1, maxLength: 3 });
const templates = fc.array(
  segments.filter((each) => each.some((segment) => segment.startsWith('{'))).map((each) => each.join('/')),
  { maxLength: 2 },
);

test('two subjects share a key only if they share a team, whatever their claims and whichever set is accepted', () => {
  const user = fc.record({ sub: hostileText, teams: hostile });
  let comparedCount = 0;
  const property = fc.property(templates, templates, fc.array(user, { minLength: 8, maxLength: 8 }), (keys, prefixes, users) => {
    const set = setOf(
      keys,
      prefixes.map((prefix) => `${prefix}/`),
    );
    if (ruleSetProblem(set, []) !== undefined) return;
    const grants = users.map((claims) => ({ ...claims, ...granted(set, claims) }));
    for (const one of grants)
      for (const other of grants) {
        if (one.sub === other.sub || [one.teams].flat().some((team) => [other.teams].flat().includes(team))) continue;
        comparedCount++;
        if (overlap(one, other)) expect.fail(JSON.stringify({ set, one, other }));
      }
  });
  fc.assert(property, { numRuns: 3000 });
  expect(comparedCount).toBeGreaterThan(10_000);
});

test.each<[unknown, string[]]>([
  [undefined, []],
  [null, []],
  ['', []],
  [7, []],
  [true, []],
  [{ red: true }, []],
  [[['red']], []],
  [
    ['red', '', 7, 'a/b', 'a%2Fb'],
    ['a%252Fb/', 'a%2Fb/', 'red/'],
  ],
])('the claim %j grants %j', (teams, keyPrefixes) => {
  expect(granted(setOf([], ['{teams}/']), { teams })).toEqual({ keys: [], keyPrefixes });
});

test('a claim is found by its whole name or by a path, and never on a prototype', () => {
  const set = setOf(['a/{https://shop.example/team}', 'b/{app.team}', 'c/{constructor.name}'], []);
  expect(granted(set, { 'https://shop.example/team': 'red', app: { team: 'blue' } }).keys).toEqual(['a/red', 'b/blue']);
});

test('a rule with a condition applies only if the claim is or contains its value', () => {
  const set = { name: 'shop', readTopics: [{ topic: 't', when: { roles: 'support' } }] };
  const countFor = (roles: unknown) => Object(fillRules(set, { roles })).value.scope.length;
  expect(['support', ['a', 'support'], 'supporter', [['support']], undefined].map(countFor)).toEqual([1, 1, 0, 0, 0]);
});

test('claims that multiply to too many keys fail, without listing them', () => {
  const many = Array.from({ length: 900 }, (_, index) => `${index}`);
  expect(fillRules(setOf(['{a}/{a}/{a}/{a}'], []), { a: many }).ok).toBe(false);
});

test.each<[string, Partial<RuleSet>, string]>([
  ['an open prefix', setOf([], ['{sub}']), 'whole part'],
  ['a claim within a part', setOf(['user-{sub}'], []), 'whole part'],
  ['users and teams in one place', setOf([], ['{sub}/', '{teams}/']), 'its own word'],
  ['a word that could be a subject', setOf([], ['{sub}/', 'public/']), 'its own word'],
  ['a topic whose keys are undefined', { readTopics: [{ topic: 't' }] }, 'needs keys'],
  ['an internal topic', { readTopics: ['__consumer_offsets'] }, 'not internal'],
  ['a provider without audiences', { issuer: 'https://id.example' }, 'needs audiences'],
  ['a provider without TLS', { issuer: 'http://id.example', audiences: ['shop'] }, 'https:'],
  ["a file on the node as a provider's keys", { issuer: 'a', audiences: ['shop'], jwksUrl: 'file:///keys' }, 'https:'],
  ['the tokens of another set', { issuer: 'https://taken.example', audiences: ['a', 'b'] }, "'first' already"],
])('a set with %s is rejected', (_, fields, message) => {
  const others = [{ name: 'first', issuer: 'https://taken.example', audiences: ['b'] }];
  expect(ruleSetProblem({ name: 'shop', ...fields }, others)).toContain(message);
});
