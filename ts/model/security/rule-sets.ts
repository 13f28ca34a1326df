// Validates rule sets, and applies them to tokens (decision 0193). A visitor is the holder of a limited token, typically a web
// page. A rule set names the issuer whose JSON Web Tokens it accepts, and turns a token's claims into its scope: the topics and
// keys that the visitor may use. A rule with the key prefix `users/{sub}/` gives a token whose `sub` is `ann` the keys that start
// with `users/ann/`.
//
// The sets are stored as JSON, by name, in the `visitors` table of the cluster's metadata (tables.ts). The controller calls
// `ruleSetProblem` before it stores one, and a login calls `fillRules` (ts/security/tokens.ts).
//
// Most of the validation makes sure that no visitor can get another's keys. A key template such as `users/{sub}/` is a list of
// segments with a separator between them. A segment is fixed text, or a placeholder for a claim. Different claims never give the
// same key, because:
//
// 1. A placeholder is a whole segment, and a key prefix has a separator after its last placeholder. Otherwise the prefix of `ann`
//    would cover the keys of `anna`.
// 2. The separator and `%` are percent-encoded in a claim's value, so a value is always exactly one segment.
// 3. Two templates of a topic are either told apart by a fixed segment, or have the same placeholders in the same places.
//    `{sub}/` and `{team}/` are refused together, because a team could be named after a user.
// 4. In the sets of two issuers, even the same placeholder counts as different, because each issuer has its own user 1001.

import { isObject } from '@millrace/common/json';
import type { RuleSet } from '@millrace/protocol/admin/generated/api';
import { isInternalTopic } from '@millrace/protocol/internal-topics';
import { filterLimits } from '@millrace/protocol/record-filter';
import { type ScopeEntry, scopeEntriesMax } from '@millrace/protocol/security/principal';
import { isText, parseTokenLimits, topicListNames, topicLists } from '@millrace/protocol/security/token-limits';
import { isSafeKeySetUrl } from '../config/login-config.js';
import { keyLimitsProblem } from './key-limits.js';
import type { SecurityTables } from './tables.js';

export type Claims = Readonly<Record<string, unknown>>;

type Rule = Exclude<NonNullable<RuleSet['readTopics']>[number], string> & Pick<ScopeEntry, 'operation' | 'history'>;

/** The number of sets is limited because every login with an identity provider's token searches them all. */
export const ruleSetsMax = 100;
/** The public keys of a set are limited because a login tries each of them. */
const publicKeysMax = 4;
const ruleSetSizeMax = 32 << 10;
const { keysMax, keySizeMax, prefixSizeMax, keysSizeMax } = filterLimits;
const placeholder = /\{([^{}]+)\}/g;

const parsed = new WeakMap<SecurityTables['visitors'], Map<string, { readonly text: string; readonly set: RuleSet }>>();

/** Returns the parsed set of that name. It is the same object for as long as the set is unchanged. */
export function findRuleSet({ visitors }: SecurityTables, name: string): RuleSet | undefined {
  const text = visitors.get(name);
  const known = parsed.getOrInsertComputed(visitors, () => new Map());
  if (text === undefined) known.delete(name);
  else if (known.get(name)?.text !== text) known.set(name, { text, set: JSON.parse(text) });
  return known.get(name)?.set;
}

/** Returns all sets, in the order of their names. */
export function listRuleSets(tables: SecurityTables): readonly RuleSet[] {
  return [...tables.visitors.keys()].sort().flatMap((name) => findRuleSet(tables, name) ?? []);
}

function rulesOf(set: RuleSet): readonly Rule[] {
  return topicListNames.flatMap((list) =>
    (set[list] ?? []).map((each) => ({ ...(typeof each === 'string' ? { topic: each } : each), ...topicLists[list] })),
  );
}

const entryOf = ({ topic, when: _, ...rest }: Rule) =>
  ({ resourceType: 'topic', patternType: 'literal', resourceName: topic, ...rest }) as ScopeEntry;

export const topicsOf = (set: RuleSet) => [...new Set(rulesOf(set).map(({ topic }) => topic))];

/** Whether a token's issuer and audience match the set. This does not verify the token's signature. */
export function isMeantFor({ issuer, audiences = [] }: RuleSet, { iss, aud, azp }: Claims): boolean {
  const named: readonly unknown[] = [aud, azp].flat();
  return issuer !== undefined && iss === issuer && (audiences.length === 0 || audiences.some((each) => named.includes(each)));
}

/** Returns why the set cannot be stored beside the `others`, or undefined if it can. */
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
  // Refuse a rule that is an object with only a topic. Its author may have meant to limit the keys, with a list that was
  // undefined and that JSON therefore left out. The rule would then allow all keys.
  const bare = topicListNames.flatMap((list) => set[list] ?? []).find((each) => isObject(each) && Object.keys(each).length === 1);
  if (bare !== undefined) return "a rule needs keys, keyPrefixes or when; to allow all keys, give only the topic's name";
  return (
    keyLimitsProblem(rules.map(entryOf)) ?? issuerProblem(set, others) ?? templatesProblem(set) ?? overlapProblem(set, others)
  );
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

/**
 * Splits a template at its separators: `users/{sub}/` gives `users`, `{sub}` and an empty segment. In a key prefix, the last
 * segment is open: it matches any segment that begins with it.
 */
function segmentsOf(template: string, separator: string): string[] {
  const names = template.match(placeholder) ?? [];
  // A claim's name can contain the separator, so the placeholders are masked during the split.
  const segments = template.replace(placeholder, '\0').split(separator);
  return segments.map((segment) => segment.replaceAll('\0', () => names.shift() ?? '{'));
}

const isPlaceholder = (segment: string) => /^\{[^{}]+\}$/.test(segment);

interface Template {
  readonly topic: string;
  readonly text: string;
  readonly segments: readonly string[];
  readonly isPrefix: boolean;
}

function templatesOf(set: RuleSet): readonly Template[] {
  return rulesOf(set).flatMap(({ topic, keys = [], keyPrefixes = [] }) =>
    [...keys, ...keyPrefixes].map((text, index) => ({
      topic,
      text,
      segments: segmentsOf(text, separatorOf(set)),
      isPrefix: index >= keys.length,
    })),
  );
}

function templatesProblem(set: RuleSet): string | undefined {
  const [separator, templates] = [separatorOf(set), templatesOf(set)];
  for (const template of templates) {
    const { topic, text, segments, isPrefix } = template;
    const isWhole = (segment: string, at: number) =>
      isPlaceholder(segment) ? !isPrefix || at < segments.length - 1 : !/[{}]/.test(segment);
    if (!segments.every(isWhole))
      return `in "${text}", each claim must be a whole part between separators, as in "users${separator}{sub}${separator}"; otherwise "ann" would get the keys of "anna"`;
    const rival = templates.find((other) => other.topic === topic && mayCollide(template, other));
    if (rival !== undefined)
      return `in topic ${topic}, "${text}" of one visitor could be "${rival.text}" of another; start each with its own word, as in "users${separator}{sub}${separator}" and "teams${separator}{teams}${separator}"`;
  }
  return undefined;
}

/**
 * Checks that no visitor of this set can get the keys of a visitor of another set. Each set without an issuer counts as an issuer
 * of its own. `sharesKeysWith` declares exceptions: `shop:teams` says that the claim `teams` means the same here as in the set
 * `shop`, and `shop` alone that any key may be shared with that set.
 */
function overlapProblem(set: RuleSet, others: readonly RuleSet[]): string | undefined {
  const own = templatesOf(set);
  for (const other of others) {
    const isMeant = (suffix: string) =>
      set.sharesKeysWith?.includes(other.name + suffix) || other.sharesKeysWith?.includes(set.name + suffix);
    if (isMeant('')) continue;
    const isShared = (claim: string) => haveSameSigner(set, other) || isMeant(`:${claim}`) === true;
    const overlaps = (a: Template, b: Template) =>
      separatorOf(set) === separatorOf(other) ? mayCollide(a, b, isShared) : mayStartAlike(a, b);
    for (const theirs of templatesOf(other)) {
      const ours = own.find((each) => each.topic === theirs.topic && overlaps(each, theirs));
      if (ours !== undefined)
        return `in topic ${ours.topic}, "${ours.text}" of a visitor of '${set.name}' could be "${theirs.text}" of another user in the rule set '${other.name}'; start each with its own word, or, if they are meant to share keys, add '${other.name}:CLAIM' to sharesKeysWith (--shares-keys-with), or '${other.name}' if they have the same users`;
    }
  }
  return undefined;
}

/**
 * Whether two sets accept tokens from the same issuer. Separate self-hosted identity providers can have the same `iss`, so the
 * signing keys must be the same too.
 */
function haveSameSigner(one: RuleSet, other: RuleSet): boolean {
  const sharesKey = one.publicKeys?.some((key) => other.publicKeys?.includes(key)) ?? other.publicKeys === undefined;
  return one.issuer !== undefined && one.issuer === other.issuer && one.jwksUrl === other.jwksUrl && sharesKey;
}

/**
 * Whether two templates with different separators may give the same key. A claim's value can contain the other set's separator,
 * so only the text before the first placeholder can tell them apart.
 */
function mayStartAlike(one: Template, other: Template): boolean {
  const [a = '', b = ''] = [one, other].map(({ text }) => text.split('{')[0]);
  return (a !== one.text || b !== other.text) && (a.startsWith(b) || b.startsWith(a));
}

/**
 * Whether two different visitors could get the same key from these templates. That is so if no fixed segment tells the templates
 * apart, and one has a placeholder where the other has anything but the same, shared claim. `users/{sub}` collides with
 * `users/admin`, but not with `teams/{team}`.
 */
function mayCollide(one: Template, other: Template, isShared = (_claim: string) => true): boolean {
  const [short, long] = one.segments.length <= other.segments.length ? [one, other] : [other, one];
  if (!short.isPrefix && short.segments.length < long.segments.length) return false;
  const isOpen = ({ isPrefix, segments }: Template, at: number) => isPrefix && at === segments.length - 1;
  let hasMismatch = false;
  for (const [at, a] of short.segments.entries()) {
    const b = long.segments[at] as string;
    // Equal segments are no mismatch. Nor is the empty end of a prefix such as `users/`, which is meant to cover all below it.
    if (
      (a === b && (!isPlaceholder(a) || isShared(a.slice(1, -1)))) ||
      (a === '' && isOpen(short, at)) ||
      (b === '' && isOpen(long, at))
    )
      continue;
    if (isPlaceholder(a) || isPlaceholder(b)) hasMismatch = true;
    else if (!(isOpen(short, at) && b.startsWith(a)) && !(isOpen(long, at) && a.startsWith(b))) return false;
  }
  return hasMismatch;
}

/** Finds a claim by its whole name, or else by a path with dots, as in `app_metadata.teams`. */
function claimOf(claims: Claims, name: string): unknown {
  const own = (value: unknown, field: string) => (isObject(value) && Object.hasOwn(value, field) ? value[field] : undefined);
  return own(claims, name) ?? name.split('.').reduce<unknown>(own, claims);
}

export interface FilledRules {
  readonly scope: readonly ScopeEntry[];
  /** Why rules or values have granted nothing. */
  readonly notes: readonly string[];
}

/**
 * Builds a token's scope by putting its claims into the set's templates. A claim with a list gives one key for each value:
 * `teams/{teams}/` with the teams `a` and `b` gives `teams/a/` and `teams/b/`.
 *
 * An unusable value grants nothing and adds a note. It never fails the login, because another user may have chosen it, as with
 * the name of a team. If a rule grants no keys, the visitor may still open its topic, and sees it empty.
 */
export function fillRules(set: RuleSet, claims: Claims): FilledRules {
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
      notes.add(`a value of the claim ${segment} grants nothing, because it is empty, too long or not text`);
    const encode = (char: string) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`;
    return values.map((value) => value.replaceAll('%', encode).replaceAll(separator, encode));
  };
  const fill = (template: string) => {
    const [first = [], ...rest] = filled.has(template) ? [] : segmentsOf(template, separator).map(valuesOf);
    // Several lists multiply, so the combinations are cut off. Just over `keysMax` are enough for `grantWhatFits` to add its
    // note.
    const join = (starts: readonly string[], ends: readonly string[]) =>
      starts.slice(0, Math.ceil((keysMax + 1) / ends.length)).flatMap((start) => ends.map((end) => start + separator + end));
    return filled.getOrInsertComputed(template, () => rest.reduce(join, first));
  };
  const scope: ScopeEntry[] = [];
  const wanted: WantedKey[] = [];
  for (const rule of rulesOf(set)) {
    const use = `${rule.operation} ${rule.topic}`;
    const unmet = Object.entries(rule.when ?? {}).find(([name, value]) => ![claimOf(claims, name)].flat().includes(value));
    const listFor = (templates: readonly string[] | undefined, sizeMax: number) => {
      const list: string[] = [];
      for (const template of templates ?? [])
        for (const [rank, key] of fill(template).entries()) wanted.push({ use, key, rank, sizeMax, list });
      return list;
    };
    if (unmet !== undefined) notes.add(`the rule to ${use} needs the claim ${unmet[0]} to be ${JSON.stringify(unmet[1])}`);
    else if (rule.keys === undefined && rule.keyPrefixes === undefined) scope.push(entryOf(rule));
    else
      scope.push({
        ...entryOf(rule),
        keys: listFor(rule.keys, keySizeMax),
        keyPrefixes: listFor(rule.keyPrefixes, prefixSizeMax),
      });
  }
  grantWhatFits(wanted, notes);
  return { scope, notes: [...notes] };
}

interface WantedKey {
  /** The operation and the topic, such as `read orders`. All keys of one such pair must fit in one record filter. */
  readonly use: string;
  readonly key: string;
  /** Its place among the keys of its template. */
  readonly rank: number;
  readonly sizeMax: number;
  readonly list: string[];
}

/**
 * Adds each wanted key to its rule's list while the limits allow, and sorts the lists. It takes the first key of every template,
 * then the second, and so on. A visitor with very many teams therefore still gets its own key from `{sub}`.
 */
function grantWhatFits(wanted: readonly WantedKey[], notes: Set<string>): void {
  const used = new Map<string, { count: number; size: number }>();
  for (const { use, key, sizeMax, list } of wanted.toSorted((a, b) => a.rank - b.rank)) {
    const [{ count, size } = { count: 0, size: 0 }, keySize] = [used.get(use), Buffer.byteLength(key)];
    if (keySize > sizeMax) notes.add(`it may not ${use}: ${JSON.stringify(key.slice(0, 60))}… is longer than ${sizeMax} bytes`);
    else if (count === keysMax || size + keySize > keysSizeMax)
      notes.add(`it may ${use} with at most ${keysMax} keys of ${keysSizeMax} bytes, so its claims' last values grant nothing`);
    else {
      used.set(use, { count: count + 1, size: size + keySize });
      list.push(key);
    }
  }
  for (const list of new Set(wanted.map(({ list }) => list))) list.sort();
}
