// The arguments of the admin methods, and the checks that the SDK makes before it sends them.

import type { AdminRequest } from '@millrace/protocol/admin/generated/api';
import type { AdminRoute, JsonSchema } from '@millrace/protocol/admin/route';
import type { HangingTransaction } from '@millrace/protocol/admin/transaction-status';
import type { ScopeEntry } from '@millrace/protocol/security/principal';
import type { QuotaEntity } from '@millrace/protocol/security/quotas';
import { parseTokenLimits, type TopicLimit } from '@millrace/protocol/security/token-limits';
import type { VisitorLimits } from '@millrace/protocol/security/visitor';
import {
  aBoolean,
  aCount,
  aName,
  anArray,
  anObject,
  arrayOf,
  aString,
  checkArgument,
  checkOptions,
  checkRange,
  objectOf,
  oneOf,
  type Rule,
  required,
  rule,
  type Shape,
  unknownName,
} from '../core/arguments.js';
import { invalidArgument, type MillraceError } from '../core/errors.js';
import { type Topic, type TopicSettings, withNames } from '../core/topic.js';

export type Fields = Readonly<Record<string, unknown>>;

export interface ChangeOptions {
  /** Validates the request without applying it. */
  readonly validateOnly?: boolean;
}

export interface NewTopic extends TopicSettings, ChangeOptions {}

export interface GrowthOptions extends ChangeOptions {
  /** Adds partitions even to a compacted topic, whose deleted keys can then come back. A state topic never gains any. */
  readonly force?: boolean;
}

export const changeShape: Shape<ChangeOptions> = { validateOnly: aBoolean };

export interface ElectionOptions {
  /**
   * `preferred` (the default) moves leadership back to each partition's first replica, if that is in sync. `unclean` gives each
   * offline partition any live replica as its leader, and can lose acknowledged records.
   */
  readonly type?: 'preferred' | 'unclean';
  /** By default, every partition that needs this type of election. */
  readonly partitions?: readonly { readonly topic: Topic; readonly partition: number }[];
}

export interface ElectionResult {
  readonly topic: string;
  readonly partition: number;
  /** Undefined if a leader was elected. */
  readonly error: MillraceError | undefined;
}

const isTopicPartition = (value: unknown) => {
  const { topic, partition } = Object(value);
  return aString.test(topic) && aCount.test(partition);
};

export const electionShape: Shape<ElectionOptions> = {
  type: oneOf('preferred', 'unclean'),
  partitions: arrayOf('{ topic, partition }', rule('', isTopicPartition)),
};

const aNameOrDefault = rule(
  'a name, or null for the default',
  (value) => value === null || (value !== '' && aString.test(value)),
);
export const quotaEntityShape: Shape<QuotaEntity> = { user: aNameOrDefault, clientId: aNameOrDefault, ip: aNameOrDefault };
export const quotaValues = objectOf(rule('a number or null', (value) => value === null || typeof value === 'number'));

export const hangingShape: Shape<HangingTransaction> = {
  topic: required(aString),
  partition: required(aCount),
  firstOffset: required(aCount),
};

/** Configs by their Kafka names. A null value resets a config to its default. */
export type ConfigValues = Readonly<Record<string, string | null>>;

export function configChange(method: string, configs: ConfigValues, options: ChangeOptions) {
  checkArgument(method, 'configs', configs, objectOf(rule('a string or null', (value) => value === null || aString.test(value))));
  checkOptions(method, options, changeShape);
  const rows = Object.entries(configs);
  const set = Object.fromEntries(rows.filter((row): row is [string, string] => row[1] !== null));
  const reset = rows.flatMap(([config, value]) => (value === null ? [config] : []));
  return { set, reset, validateOnly: options.validateOnly };
}

/** Builds the request from the arguments of a generated method. */
export function requestOf(method: string, route: AdminRoute, values: readonly unknown[]): Fields {
  const { arguments: names = [], checks, fields } = route;
  const [options = {}] = values.slice(names.length);
  if (checks === undefined) {
    checkArgument(method, 'the request', options, anObject);
    // The node validates a body, but a URL would silently drop a misspelled field.
    const unknown = fields && Object.keys(options as Fields).find((name) => !fields.includes(name));
    if (unknown !== undefined) throw unknownName(method, 'field', unknown, fields ?? []);
    return options as Fields;
  }
  // `checkArgument` would quote the values, and either may hold the password if the caller mixed them up.
  if (names.includes('password') && !names.every((_, index) => aString.test(values[index])))
    throw invalidArgument(`${method}: the name and the password must be strings`);
  const positional = Object.fromEntries(names.map((name, index) => [name, values[index]]));
  const rules = Object.entries(shapeOf(checks));
  const others = rules.filter(([name]) => !names.includes(name));
  for (const [name, expected] of rules) if (name in positional) checkArgument(method, `the ${name}`, positional[name], expected);
  if (others.length > 0) checkOptions(method, options, Object.fromEntries(others));
  const request = others.length > 0 ? { ...(options as Fields), ...positional } : positional;
  for (const [name, { items }] of Object.entries(checks.properties ?? {}))
    if (items?.properties) for (const item of (request[name] ?? []) as unknown[]) checkOptions(method, item, shapeOf(items));
  return request;
}

function shapeOf({ properties = {}, required: names = [] }: JsonSchema): Readonly<Record<string, Rule>> {
  const fields = Object.entries(properties);
  return Object.fromEntries(
    fields.map(([name, field]) => [name, names.includes(name) ? required(ruleOf(field)) : ruleOf(field)]),
  );
}

function ruleOf(schema: JsonSchema): Rule {
  const { type, enum: choices, anyOf, properties, additionalProperties, items, minItems = 0, minLength, minimum } = schema;
  if (choices !== undefined) return oneOf(...choices);
  if (anyOf !== undefined) {
    const rules = anyOf.map(ruleOf);
    return rule(rules.map(({ expected }) => expected).join(' or '), (value) => rules.some(({ test }) => test(value)));
  }
  if (additionalProperties) return objectOf(ruleOf(additionalProperties));
  if (properties !== undefined) {
    const isValid = (value: Fields) =>
      (schema.required ?? []).every((name) => value[name] !== undefined) &&
      Object.entries(value).every(
        ([name, field]) => Object.hasOwn(properties, name) && (field === undefined || ruleOf(properties[name] ?? {}).test(field)),
      );
    return rule(`{ ${Object.keys(properties).join(', ')} }`, (value) => anObject.test(value) && isValid(value as Fields));
  }
  if (items !== undefined) {
    const item = items.properties ? anObject : ruleOf(items);
    const expected = `${minItems > 0 ? 'a non-empty' : 'an'} array in which each item is ${item.expected}`;
    return rule(expected, (value) => Array.isArray(value) && value.length >= minItems && value.every(item.test));
  }
  if (type === 'integer') return minimum === 0 ? aCount : rule('an integer', Number.isSafeInteger);
  return minLength ? aName : rule(`a ${type}`, (value) => typeof value === type);
}

/** Without `rules`, `scope` and a list of topics, the token can do everything that its issuer can. */
export interface TokenOptions {
  /** Default: 15 minutes. The node cuts it to `token.max.lifetime.ms`, and to the time that this client's own login has left. */
  readonly lifetimeMs?: number;
  /** Names the visitor that gets this limited token. Each subject has its own quotas, and its tokens can be revoked. */
  readonly subject?: string;
  /** Limits the token to what this rule set grants the subject and the claims. */
  readonly rules?: string;
  /** Values for the placeholders of the rules, such as `{ teams: ['red'] }`. */
  readonly claims?: Readonly<Record<string, unknown>>;
  /** The topics, or keys of topics, that the token may read. With this option, it may do only what the options list. */
  readonly readTopics?: readonly TopicLimit<Topic>[];
  /** Like `readTopics`, and on a state topic also its past: history, consumers and streams. */
  readonly historyTopics?: readonly TopicLimit<Topic>[];
  /** Like `readTopics`, for writing. */
  readonly writeTopics?: readonly TopicLimit<Topic>[];
  /** Limits the token to these operations. */
  readonly scope?: readonly ScopeEntry[];
  /** Changes the small limits that the holder of a limited token has by default. */
  readonly limits?: Partial<VisitorLimits>;
  /** A limited token works only on the gateway, unless this also lets Kafka clients log in with it. Default: false. */
  readonly allowKafka?: boolean;
}

const tokenShape: Shape<TokenOptions> = {
  lifetimeMs: aCount,
  subject: aString,
  rules: aString,
  claims: anObject,
  readTopics: anArray,
  historyTopics: anArray,
  writeTopics: anArray,
  scope: anArray,
  limits: anObject,
  allowKafka: aBoolean,
};

export function tokenRequest(options: TokenOptions): AdminRequest<'issueToken'> {
  checkOptions('issueToken', options, tokenShape);
  const { lifetimeMs, allowKafka } = options;
  if (lifetimeMs !== undefined) checkRange('lifetimeMs', lifetimeMs, 1, Number.MAX_SAFE_INTEGER);
  const limits = parseTokenLimits(withNames(options));
  if (!limits.ok) throw invalidArgument(`issueToken: ${limits.error}`);
  return { lifetimeMs, allowKafka, ...limits.value };
}
