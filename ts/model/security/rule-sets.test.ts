import type { RuleSet } from '@millrace/protocol/admin/generated/api';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { keyLimitsProblem } from './key-limits.js';
import { type Claims, fillRules, ruleSetProblem } from './rule-sets.js';

const setOf = (keys: readonly string[], keyPrefixes: readonly string[]): RuleSet => ({
  name: 'shop',
  readTopics: [{ topic: 't', keys, keyPrefixes }],
});

function granted(set: RuleSet, claims: Claims) {
  const { keys = [], keyPrefixes = [] } = fillRules(set, claims).scope[0] ?? expect.unreachable();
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

test('two subjects share a key only if they share a team, whatever their claims and whichever set is accepted', async () => {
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
  await fc.assert(property, { numRuns: 3000 });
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
  const countFor = (roles: unknown) => fillRules(set, { roles }).scope.length;
  expect(['support', ['a', 'support'], 'supporter', [['support']], undefined].map(countFor)).toEqual([1, 1, 0, 0, 0]);
});

test('claims that multiply to too many keys grant the first ones, without listing all', () => {
  const many = Array.from({ length: 900 }, (_, index) => `${index}`);
  expect(granted(setOf(['{a}/{a}/{a}/{a}'], []), { a: many }).keys).toHaveLength(1000);
});

test.each<[string, string[], string | undefined]>([
  ['an overlong name', ['x'.repeat(300)], 'longer than 256 bytes'],
  ['a name that is overlong once it is encoded', ['/é'.repeat(60)], 'longer than 256 bytes'],
  ['too many names', Array.from({ length: 2000 }, (_, index) => `${index}`), 'at most 1000 keys'],
  ['names that are too long together', Array.from({ length: 400 }, (_, index) => `${index}`.padEnd(240)), '65536 bytes'],
  ['control characters', ['\0\n\u001b'], undefined],
])('a user in teams with %s keeps its own keys and its earlier teams', (_, names, note) => {
  const set = setOf([], ['teams/{teams}/', 'users/{sub}/']);
  const claims = { sub: 'ann', teams: ['red', ...names] };
  const { scope, notes } = fillRules(set, claims);
  expect(scope[0]?.keyPrefixes).toEqual(expect.arrayContaining(['teams/red/', 'users/ann/']));
  expect(keyLimitsProblem(scope)).toBeUndefined();
  expect(notes).toEqual(note === undefined ? [] : [expect.stringContaining(note)]);
});

test('the users of two issuers never share a key, whatever their claims and separators, if both sets are accepted', async () => {
  const separator = fc.constantFrom('/', ':');
  const side = fc.record({ keys: templates, prefixes: templates, separator });
  const value = fc.array(fc.constantFrom('a', 'b', '/', ':'), { minLength: 1, maxLength: 3 }).map((each) => each.join(''));
  const users = fc.array(fc.record({ sub: value, teams: value }), { minLength: 6, maxLength: 6 });
  let comparedCount = 0;
  const property = fc.property(fc.tuple(side, side), users, (sides, claims) => {
    const [one, other] = sides.map(({ keys, prefixes, separator }, index): RuleSet => {
      const separated = (texts: readonly string[], end = '') => texts.map((text) => (text + end).replaceAll('/', separator));
      return { ...setOf(separated(keys), separated(prefixes, '/')), name: `${index}`, separator };
    }) as [RuleSet, RuleSet];
    if ((ruleSetProblem(one, []) ?? ruleSetProblem(other, [one])) !== undefined) return;
    comparedCount++;
    expect(ruleSetProblem(one, [other])).toBeUndefined();
    for (const a of claims)
      for (const b of claims) if (overlap(granted(one, a), granted(other, b))) expect.fail(JSON.stringify({ one, other, a, b }));
  });
  await fc.assert(property, { numRuns: 3000 });
  expect(comparedCount).toBeGreaterThan(500);
});

describe('a second rule set', () => {
  const under = (prefix: string, topic = 'carts') => [{ topic, keyPrefixes: [prefix] }];
  const first = { name: 'first', issuer: 'https://one.example', audiences: ['a'], writeTopics: under('u/{sub}/') };
  const second = { name: 'second', issuer: 'https://two.example', audiences: ['b'] };
  const problemsOf = (fields: Partial<RuleSet>) => {
    const set = { ...second, ...fields };
    return [ruleSetProblem(set, [first]), ruleSetProblem(first, [set])];
  };

  test.each<[string, Partial<RuleSet>]>([
    ["another issuer's users", { readTopics: under('u/{sub}/') }],
    ["another issuer's teams", { historyTopics: under('u/{teams}/') }],
    ["the cluster's own subjects", { issuer: undefined, audiences: [], readTopics: under('u/{sub}/') }],
    ['another separator', { separator: ':', readTopics: under('{sub}:') }],
    ['a word that could be a subject', { readTopics: under('u/public/') }],
    [
      'the same iss and other keys',
      { issuer: first.issuer, jwksUrl: 'https://other.example/keys', readTopics: under('u/{sub}/') },
    ],
    ["the same issuer's teams", { issuer: first.issuer, readTopics: under('u/{teams}/') }],
  ])('with %s in the same place is rejected in either order, unless one set says that it is meant', (_, fields) => {
    const problem = expect.stringMatching(/its own word.*sharesKeysWith/);
    expect(problemsOf(fields)).toEqual([problem, problem]);
    expect(problemsOf({ ...fields, sharesKeysWith: ['third'] })).toEqual([problem, problem]);
    expect(problemsOf({ ...fields, sharesKeysWith: ['first'] })).toEqual([undefined, undefined]);
  });

  test('that shares one claim is still rejected for any other', () => {
    const sharing = (claim: string) => problemsOf({ readTopics: under('u/{sub}/'), sharesKeysWith: [`first:${claim}`] });
    expect([...sharing('sub'), ...sharing('teams')]).toEqual([undefined, undefined, expect.any(String), expect.any(String)]);
  });

  test.each<[string, Partial<RuleSet>]>([
    ["the same issuer's users", { issuer: first.issuer, readTopics: under('u/{sub}/') }],
    ['its own word', { readTopics: under('v/{sub}/') }],
    ['its own word and separator', { separator: ':', readTopics: under('v:{sub}:') }],
    ['another topic', { readTopics: under('u/{sub}/', 'orders') }],
    ['the whole topic', { readTopics: ['carts'] }],
    ['a prefix that covers all users', { readTopics: under('u/') }],
  ])('with %s is accepted', (_, fields) => {
    expect(problemsOf(fields)).toEqual([undefined, undefined]);
  });
});

test.each<[string, Partial<RuleSet>, string]>([
  ['an open prefix', setOf([], ['{sub}']), 'whole part'],
  ['a claim within a part', setOf(['user-{sub}'], []), 'whole part'],
  ['users and teams in one place', setOf([], ['{sub}/', '{teams}/']), 'its own word'],
  ['a word that could be a subject', setOf([], ['{sub}/', 'public/']), 'its own word'],
  ['a prefix that no filter can have', setOf([], ['x'.repeat(300)]), 'at most 256 bytes'],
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
