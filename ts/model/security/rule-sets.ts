// The `visitors` table (tables.ts). A key is the name of a rule set, and its value the JSON of a `RuleSet`. A rule set turns the
// claims of a token into its scope (decision 0193).
//
// A key template such as `users/{sub}/` is a list of segments with a separator between them. Different claims never give the same
// key, because:
//
// 1. A placeholder is a whole segment, and a key prefix ends with the separator if it ends with a placeholder.
// 2. The separator and `%` are percent-encoded in a claim's value, so a value is always exactly one segment.
// 3. Two templates of a topic are either told apart by a fixed segment, or have the same placeholders in the same places.

import { isObject } from '@millrace/common/json';
import { failed, ok, type Result } from '@millrace/common/result';
import type { RuleSet } from '@millrace/protocol/admin/generated/api';
import { isInternalTopic } from '@millrace/protocol/internal-topics';
import { filterLimits } from '@millrace/protocol/record-filter';
import { type ScopeEntry, scopeEntriesMax } from '@millrace/protocol/security/principal';
import { isText, parseTokenLimits } from '@millrace/protocol/security/token-limits';
import { isSafeKeySetUrl } from '../config/login-config.js';
import { keyLimitsProblem } from './key-limits.js';
import type { SecurityTables } from './tables.js';

export type Claims = Readonly<Record<string, unknown>>;

type Rule = Exclude<NonNullable<RuleSet['readTopics']>[number], string> & { readonly operation: 'read' | 'write' };

/** Every login with a provider's token searches the sets. */
export const ruleSetsMax = 100;
/** A login tries each of them. */
const publicKeysMax = 4;
const ruleSetSizeMax = 32 << 10;
const placeholder = /\{([^{}]+)\}/g;

const parsed = new WeakMap<SecurityTables['visitors'], Map<string, { readonly text: string; readonly set: RuleSet }>>();

/** Returns the same object for as long as the set is unchanged. */
export function findRuleSet({ visitors }: SecurityTables, name: string): RuleSet | undefined {
  const text = visitors.get(name);
  const known = parsed.get(visitors) ?? new Map();
  parsed.set(visitors, known);
  if (text === undefined) known.delete(name);
  else if (known.get(name)?.text !== text) known.set(name, { text, set: JSON.parse(text) });
  return known.get(name)?.set;
}

/** In order of their names. */
export function listRuleSets(tables: SecurityTables): readonly RuleSet[] {
  return [...tables.visitors.keys()].sort().flatMap((name) => findRuleSet(tables, name) ?? []);
}

function rulesOf({ readTopics = [], writeTopics = [] }: RuleSet): readonly Rule[] {
  const ofOperation = (operation: Rule['operation']) => (each: (typeof readTopics)[number]) =>
    typeof each === 'string' ? { topic: each, operation } : { ...each, operation };
  return [...readTopics.map(ofOperation('read')), ...writeTopics.map(ofOperation('write'))];
}

export const topicsOf = (set: RuleSet) => [...new Set(rulesOf(set).map(({ topic }) => topic))];

/** Whether a token with these claims is meant for the set. Its signature is another matter. */
export function isMeantFor({ issuer, audiences = [] }: RuleSet, { iss, aud, azp }: Claims): boolean {
  const named: readonly unknown[] = [aud, azp].flat();
  return issuer !== undefined && iss === issuer && (audiences.length === 0 || audiences.some((each) => named.includes(each)));
}

export function ruleSetProblem(set: RuleSet, others: readonly RuleSet[]): string | undefined {
  const rules = rulesOf(set);
  const limits = parseTokenLimits({ scope: [], limits: set.limits });
  if (!/^[\w.-]{1,64}$/.test(set.name))
    return 'the name of a rule set must have 1 to 64 letters, digits, dots, dashes or underscores';
  if (JSON.stringify(set).length > ruleSetSizeMax || rules.length > scopeEntriesMax)
    return `a rule set may have at most ${scopeEntriesMax} rules and ${ruleSetSizeMax} characters`;
  if (!limits.ok) return limits.error;
  for (const { topic, keys, keyPrefixes, when } of rules) {
    if (!/^[\w.-]+$/.test(topic) || isInternalTopic(topic))
      return `a rule must name one topic that is not internal, not "${topic}"`;
    if (when !== undefined && Object.keys(when).length === 0) return `a rule for ${topic} has an empty condition`;
    if (keyPrefixes?.includes('') || ![...(keys ?? []), ...(keyPrefixes ?? [])].every(isText))
      return `a rule for ${topic} has an empty or invalid key prefix; to allow all keys, give only the topic's name`;
  }
  // JSON leaves out a list that is undefined.
  const bare = [...(set.readTopics ?? []), ...(set.writeTopics ?? [])].find(
    (each) => isObject(each) && Object.keys(each).length === 1,
  );
  if (bare !== undefined) return "a rule needs keys, keyPrefixes or when; to allow all keys, give only the topic's name";
  return issuerProblem(set, others) ?? templatesProblem(rules, separatorOf(set));
}

function issuerProblem({ issuer, audiences = [], jwksUrl, publicKeys }: RuleSet, others: readonly RuleSet[]): string | undefined {
  if (issuer === undefined)
    return (jwksUrl ?? publicKeys ?? audiences[0]) === undefined
      ? undefined
      : 'a rule set with keys or audiences also needs an issuer';
  if (publicKeys === undefined) {
    const url = jwksUrl ?? issuer;
    if (!isSafeKeySetUrl(url) || url.startsWith('file:'))
      return `the provider's keys must be loaded from an https: URL, or http: on loopback, not from "${url}"; or give publicKeys`;
    if (audiences.length === 0)
      return "a provider needs audiences; without them, its other applications' tokens would be accepted";
  } else if (jwksUrl !== undefined || publicKeys.length > publicKeysMax)
    return `give either jwksUrl or up to ${publicKeysMax} publicKeys`;
  const sharesTokens = ({ issuer: iss, audiences: aud = [] }: RuleSet) =>
    iss === issuer && (aud.length === 0 || audiences.length === 0 || aud.some((each) => audiences.includes(each)));
  const rival = others.find(sharesTokens);
  return rival && `the rule set '${rival.name}' already accepts these tokens; change that one, or give each its own audiences`;
}

const separatorOf = (set: RuleSet) => set.separator ?? '/';

/** The fixed segments of a template, and its placeholders with their braces. The last segment of a prefix is only a beginning. */
function segmentsOf(template: string, separator: string): string[] {
  const names = template.match(placeholder) ?? [];
  // A claim's name can contain the separator.
  const segments = template.replace(placeholder, '\0').split(separator);
  return segments.map((segment) => segment.replaceAll('\0', () => names.shift() ?? '{'));
}

const isPlaceholder = (segment: string) => /^\{[^{}]+\}$/.test(segment);

interface Template {
  readonly text: string;
  readonly segments: readonly string[];
  readonly isPrefix: boolean;
}

function templatesProblem(rules: readonly Rule[], separator: string): string | undefined {
  const byTopic = new Map<string, Template[]>();
  for (const { topic, keys = [], keyPrefixes = [] } of rules) {
    const earlier = byTopic.get(topic) ?? [];
    byTopic.set(topic, earlier);
    for (const [index, text] of [...keys, ...keyPrefixes].entries()) {
      const template = { text, segments: segmentsOf(text, separator), isPrefix: index >= keys.length };
      const isWhole = (segment: string, at: number) =>
        isPlaceholder(segment) ? !template.isPrefix || at < template.segments.length - 1 : !/[{}]/.test(segment);
      if (!template.segments.every(isWhole))
        return `in "${text}", each claim must be a whole part between separators, as in "users${separator}{sub}${separator}"; otherwise "ann" would get the keys of "anna"`;
      const rival = earlier.find((other) => mayCollide(template, other));
      if (rival !== undefined)
        return `in topic ${topic}, "${rival.text}" of one visitor could be "${text}" of another; start each with its own word, as in "users${separator}{sub}${separator}" and "teams${separator}{teams}${separator}"`;
      earlier.push(template);
    }
  }
  return undefined;
}

/** Whether some key can match both templates, with a claim in a place where the other has something else. */
function mayCollide(one: Template, other: Template): boolean {
  const [short, long] = one.segments.length <= other.segments.length ? [one, other] : [other, one];
  if (!short.isPrefix && short.segments.length < long.segments.length) return false;
  const isOpen = ({ isPrefix, segments }: Template, at: number) => isPrefix && at === segments.length - 1;
  let hasMismatch = false;
  for (const [at, a] of short.segments.entries()) {
    const b = long.segments[at] as string;
    // A prefix that ends with the separator covers whatever follows, and says so.
    if (a === b || (a === '' && isOpen(short, at)) || (b === '' && isOpen(long, at))) continue;
    if (isPlaceholder(a) || isPlaceholder(b)) hasMismatch = true;
    else if (!(isOpen(short, at) && b.startsWith(a)) && !(isOpen(long, at) && a.startsWith(b))) return false;
  }
  return hasMismatch;
}

/** A claim by its whole name, or else by a path with dots, as in `app_metadata.teams`. */
function claimOf(claims: Claims, name: string): unknown {
  const own = (value: unknown, field: string) => (isObject(value) && Object.hasOwn(value, field) ? value[field] : undefined);
  return own(claims, name) ?? name.split('.').reduce<unknown>(own, claims);
}

export interface FilledRules {
  readonly scope: readonly ScopeEntry[];
  /** Why rules or values have granted nothing. */
  readonly notes: readonly string[];
}

/** Fails if the claims give more keys than a filter can have. A rule that grants no keys leaves its topic readable, and empty. */
export function fillRules(set: RuleSet, claims: Claims): Result<FilledRules, string> {
  const separator = separatorOf(set);
  const notes = new Set<string>();
  const filled = new Map<string, readonly string[]>();
  const valuesOf = (segment: string): readonly string[] => {
    if (!isPlaceholder(segment)) return [segment];
    const claim = claimOf(claims, segment.slice(1, -1));
    const given: readonly unknown[] = Array.isArray(claim) ? claim : [claim];
    const values = given.filter((value): value is string => isText(value) && value !== '');
    if (claim === undefined || given.length === 0) notes.add(`the claim ${segment} is missing or empty, so it grants nothing`);
    else if (values.length < given.length)
      notes.add(`a value of the claim ${segment} grants nothing, because it is empty or not text`);
    const encode = (char: string) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`;
    return values.map((value) => value.replaceAll('%', encode).replaceAll(separator, encode));
  };
  const fill = (template: string) => {
    const [first = [], ...rest] = filled.has(template) ? [] : segmentsOf(template, separator).map(valuesOf);
    // One more than a filter can have is enough to fail below.
    const join = (starts: readonly string[], ends: readonly string[]) =>
      starts
        .slice(0, Math.ceil((filterLimits.keysMax + 1) / ends.length))
        .flatMap((start) => ends.map((end) => start + separator + end));
    if (!filled.has(template)) filled.set(template, rest.reduce(join, first).toSorted());
    return filled.get(template) ?? [];
  };
  const scope: ScopeEntry[] = [];
  for (const { topic, operation, keys, keyPrefixes, when = {} } of rulesOf(set)) {
    const unmet = Object.entries(when).find(([name, value]) => ![claimOf(claims, name)].flat().includes(value));
    const entry = { resourceType: 'topic', patternType: 'literal', resourceName: topic, operation } as const;
    if (unmet !== undefined)
      notes.add(`the rule to ${operation} ${topic} needs the claim ${unmet[0]} to be ${JSON.stringify(unmet[1])}`);
    else if (keys === undefined && keyPrefixes === undefined) scope.push(entry);
    else scope.push({ ...entry, keys: keys?.flatMap(fill) ?? [], keyPrefixes: keyPrefixes?.flatMap(fill) ?? [] });
  }
  const problem = keyLimitsProblem(scope);
  return problem === undefined ? ok({ scope, notes: [...notes] }) : failed(`the token's claims do not fit the rules: ${problem}`);
}
