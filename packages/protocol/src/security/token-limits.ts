// Validates the limits in a request for a token, as the SDK's options and the REST body give them. The *scope* lists what the
// token may do, and the *subject* names its holder. A *rule set* is stored in the cluster, and derives a scope from a token's
// claims.
//
// The lists of topics are shorthand for entries of the scope. `readTopics: [{ topic: 'orders', keyPrefixes: ['ann/'] }]` becomes
// one entry that allows reading the keys of `orders` that start with `ann/`.
//
// An unknown field is an error everywhere, because a misspelled limit would otherwise widen the token.

import { isObject } from '@millrace/common/json';
import { failed, ok, type Result } from '@millrace/common/result';
import type { RuleSet } from '../admin/generated/api.js';
import { aclOperations, patternTypes, resourceTypes, wildcard } from './acl.js';
import { type Principal, type ScopeEntry, scopeEntriesMax } from './principal.js';
import { type VisitorLimits, visitorLimitNames } from './visitor.js';

/**
 * A topic's name allows all of its records. An object allows those with one of `keys`, or a key that starts with one of
 * `keyPrefixes`.
 */
export type TopicLimit<Topic = string> = Topic | ({ readonly topic: Topic } & Pick<ScopeEntry, 'keys' | 'keyPrefixes'>);

export interface TokenLimits extends Pick<Principal, 'subject' | 'scope'> {
  readonly limits?: Partial<VisitorLimits> | undefined;
  /** The name of a rule set. What it grants for `claims` adds to the scope. */
  readonly rules?: string | undefined;
  readonly claims?: Fields | undefined;
}

type Texts = readonly string[] | undefined;
type Fields = Readonly<Record<string, unknown>>;

const subjectLengthMax = 255;

/**
 * The lists of topics in a token or a rule set, and what each grants. The past has a list of its own, because an entry such as
 * `{ topic, keys, history: true }` would cover all keys once JSON has left out `keys` for being undefined.
 */
export const topicLists = {
  readTopics: { operation: 'read' },
  historyTopics: { operation: 'read', history: true },
  writeTopics: { operation: 'write' },
} as const;
export const topicListNames = Object.keys(topicLists) as readonly (keyof typeof topicLists)[];

/**
 * Reads the limits among a request's fields. A list that is present but undefined permits nothing, so that a bug in a backend cannot widen a
 * token.
 */
export function parseTokenLimits(fields: Fields): Result<TokenLimits, string> {
  const { subject, scope = [], limits, rules, claims } = fields;
  const problem = ('subject' in fields ? subjectProblem(subject) : undefined) ?? limitsProblem(limits);
  if (problem !== undefined) return failed(problem);
  const hasRules = 'rules' in fields || 'claims' in fields;
  if (hasRules && !(isText(rules) && subject !== undefined && isObject(claims ?? {})))
    return failed('rules must name a rule set, and the token also needs a subject; claims must be an object');
  if (!(hasRules || topicListNames.some((list) => list in fields) || 'scope' in fields))
    return (subject ?? limits) === undefined
      ? ok({})
      : failed('a token with limits or a subject also needs rules, readTopics, writeTopics or scope');
  let listed: readonly Fields[] = [];
  for (const list of topicListNames) {
    const more = entriesFor(list, fields[list]);
    if (!more.ok) return more;
    listed = [...listed, ...more.value];
  }
  const entries = parseScope(Array.isArray(scope) ? [...listed, ...scope] : scope);
  return entries.ok ? ok({ subject, scope: entries.value, limits, ...(hasRules && { rules, claims }) } as TokenLimits) : entries;
}

function limitsProblem(limits: unknown = {}): string | undefined {
  const unknown = unknownFieldProblem(limits, visitorLimitNames);
  if (unknown !== undefined) return `limits has the ${unknown}`;
  const isValid = isObject(limits) && Object.values(limits).every((value) => Number.isSafeInteger(value) && Number(value) > 0);
  return isValid ? undefined : 'limits must be an object whose values are positive integers';
}

export function subjectProblem(subject: unknown): string | undefined {
  const isValid = isText(subject) && subject !== '' && subject.length <= subjectLengthMax && !/\p{Cc}/u.test(subject);
  return isValid ? undefined : `subject must be a string of 1 to ${subjectLengthMax} characters, without control characters`;
}

function entriesFor(list: keyof typeof topicLists, limits: unknown = []): Result<readonly Fields[], string> {
  // A backend may pass on a name that a page has chosen, and `*` would match every topic.
  const isName = (name: unknown) => typeof name === 'string' && name !== wildcard;
  // An object must limit the keys, because JSON leaves out a list that is undefined.
  const isLimit = (each: unknown) =>
    isObject(each) ? isName(each['topic']) && keyFields.some((name) => name in each) : isName(each);
  for (const each of Array.isArray(limits) ? limits : []) {
    const problem = unknownFieldProblem(each, ['topic', ...keyFields]);
    if (problem !== undefined) return failed(`an entry of ${list} has the ${problem}`);
  }
  if (!Array.isArray(limits) || !limits.every(isLimit))
    return failed(`${list} must be an array of topic names other than *, or of objects with a topic and its keys or keyPrefixes`);
  return ok(
    limits.map((each: TopicLimit) => {
      const { topic, ...keys } = typeof each === 'string' ? { topic: each } : each;
      return { resourceType: 'topic', patternType: 'literal', resourceName: topic, ...topicLists[list], ...keys };
    }),
  );
}

const entryFields = ['resourceType', 'patternType', 'resourceName', 'operation'];
const keyFields = ['keys', 'keyPrefixes'];

/** Validates and copies a scope that came as JSON. In the copy, an entry has both lists of keys or neither. */
export function parseScope(value: unknown): Result<readonly ScopeEntry[], string> {
  if (!Array.isArray(value) || value.length > scopeEntriesMax)
    return failed(`a scope must be an array of at most ${scopeEntriesMax} entries, including readTopics and writeTopics`);
  const entries: ScopeEntry[] = [];
  for (const each of value) {
    const entry = parseEntry(each);
    if (!entry.ok) return entry;
    entries.push(entry.value);
  }
  return ok(entries);
}

function parseEntry(value: unknown): Result<ScopeEntry, string> {
  const problem = unknownFieldProblem(value, [...entryFields, ...keyFields, 'history']);
  if (problem !== undefined) return failed(`an entry of the scope has the ${problem}`);
  const given = (isObject(value) ? value : {}) as object as ScopeEntry;
  const { resourceType, patternType, resourceName, operation, keys = [], keyPrefixes = [], history = false } = given;
  const hasName = typeof resourceName === 'string' && resourceName !== '';
  if (
    !(hasName && resourceTypes.includes(resourceType) && patternTypes.includes(patternType) && aclOperations.includes(operation))
  )
    return failed(`each entry of a scope must have a valid ${entryFields.join(', ')}`);
  if (history !== false && !(history === true && resourceType === 'topic' && operation === 'read'))
    return failed('history must be a boolean, and applies only to reading a topic');
  const entry = { resourceType, patternType, resourceName, operation, ...(history && { history }) };
  if (!keyFields.some((name) => name in given)) return ok(entry);
  if (resourceType !== 'topic' || (operation !== 'read' && operation !== 'write'))
    return failed('keys and keyPrefixes can limit only reading or writing a topic');
  if (![keys, keyPrefixes].every((list) => Array.isArray(list) && [...list].every(isText)))
    return failed('keys and keyPrefixes must be arrays of strings without unpaired surrogates');
  if (keyPrefixes.includes('')) return failed("a key prefix must not be empty; to allow all keys, give only the topic's name");
  return ok({ ...entry, keys: [...keys], keyPrefixes: [...keyPrefixes] });
}

/** UTF-8 turns every unpaired surrogate into the same character, so two different strings could name the same key. */
export function isText(value: unknown): value is string {
  return typeof value === 'string' && !/\p{Cs}/u.test(value);
}

/**
 * Describes the first field of an object that is not in `known`. Returns `undefined` if there is none, or the value is no object.
 */
function unknownFieldProblem(value: unknown, known: readonly string[]): string | undefined {
  const name = isObject(value) ? Object.keys(value).find((each) => !known.includes(each)) : undefined;
  return name === undefined
    ? undefined
    : `unknown field ${JSON.stringify(name.slice(0, 50))}; the fields are ${known.join(', ')}`;
}

export function describeKeys({ keys = [], keyPrefixes = [] }: Partial<Record<'keys' | 'keyPrefixes', Texts>>): string {
  return [...keys, ...keyPrefixes.map((prefix) => `${prefix}…`)].join(', ').replace(/\p{Cc}/gu, '\ufffd') || 'no keys';
}

/** One line for each rule, such as "read orders: {sub}/…". */
export function describeRules(set: RuleSet): readonly string[] {
  const { readTopics = [], historyTopics = [], writeTopics = [], sharesKeysWith = [] } = set;
  const describe = (rule: (typeof readTopics)[number]) => {
    if (typeof rule === 'string') return rule;
    const condition = Object.entries(rule.when ?? {}).map(([name, value]) => ` if ${name} is ${value}`);
    return `${rule.topic}${(rule.keys ?? rule.keyPrefixes) ? `: ${describeKeys(rule)}` : ''}${condition.join(' and')}`;
  };
  return [
    ...readTopics.map((rule) => `read ${describe(rule)}`),
    ...historyTopics.map((rule) => `read, with its past, ${describe(rule)}`),
    ...writeTopics.map((rule) => `write ${describe(rule)}`),
    ...sharesKeysWith.map((name) => `share keys with the set ${name}`),
  ];
}

export interface IssuedToken {
  /** A JWT. It is a secret. */
  readonly token: string;
  readonly expiresAtMs: number;
}
