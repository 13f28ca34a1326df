import type { AdminRequest } from '@millrace/protocol/admin/generated/api';
import type { ScopeEntry } from '@millrace/protocol/security/principal';
import { parseTokenLimits, type TopicLimit } from '@millrace/protocol/security/token-limits';
import type { VisitorLimits } from '@millrace/protocol/security/visitor';
import { aBoolean, aCount, anArray, anObject, aString, checkOptions, checkRange, type Shape } from './arguments.js';
import { invalidArgument } from './errors.js';
import { type Topic, withNames } from './topic.js';

/** Without `rules`, `readTopics`, `writeTopics` and `scope`, the token can do everything that its issuer can. */
export interface TokenOptions {
  /** Default: 15 minutes. The node cuts it to `token.max.lifetime.ms`, and to the time that this client's own login has left. */
  readonly lifetimeMs?: number;
  /** Names the visitor that gets this limited token. Each subject has its own quotas, and its tokens can be revoked. */
  readonly subject?: string;
  /** Limits the token to what this rule set grants the subject and the claims. */
  readonly rules?: string;
  /** Values for the placeholders of the rules, such as `{ teams: ['red'] }`. */
  readonly claims?: Readonly<Record<string, unknown>>;
  /** Limits the token to reading these topics, or some of their keys, and to whatever the other options add. */
  readonly readTopics?: readonly TopicLimit<Topic>[];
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
