import { aclOperations, patternTypes, resourceTypes } from '../../model/security/acl.js';
import type { ScopeEntry } from '../../model/security/principal.js';
import type { IssueTokenRequest } from '../../wire/proto/generated/messages.js';
import type { Draft } from '../../wire/proto/messages.js';
import {
  aBoolean,
  aCount,
  anArray,
  arrayOf,
  aString,
  checkOptions,
  checkRange,
  oneOf,
  required,
  rule,
  type Shape,
} from './arguments.js';

/** With neither `readTopics` nor `scope`, the token can do everything that its issuer can. */
export interface TokenOptions {
  /** Default: 15 minutes. The node cuts it to `token.max.lifetime.ms`, and to the time that this client's own login has left. */
  readonly lifetimeMs?: number;
  /** Limits the token to reading these topics, and to whatever `scope` adds. */
  readonly readTopics?: readonly string[];
  /** Limits the token to these operations. */
  readonly scope?: readonly ScopeEntry[];
  /** A limited token works only on the gateway, unless this also lets Kafka clients log in with it. Default: false. */
  readonly allowKafka?: boolean;
}

/** A backend may pass on a name that a page has chosen, and `*` would match every topic. */
const aTopicName = rule('a topic name', (value) => typeof value === 'string' && value !== '*');

const tokenShape: Shape<TokenOptions> = {
  lifetimeMs: aCount,
  readTopics: arrayOf('topic names', aTopicName),
  scope: anArray,
  allowKafka: aBoolean,
};

const entryShape: Shape<ScopeEntry> = {
  resourceType: required(oneOf(...resourceTypes)),
  patternType: required(oneOf(...patternTypes)),
  resourceName: required(aString),
  operation: required(oneOf(...aclOperations)),
};

export function tokenRequest(options: TokenOptions): Draft<IssueTokenRequest> {
  checkOptions('issueToken', options, tokenShape);
  const { lifetimeMs, allowKafka, readTopics = [], scope = [] } = options;
  if (lifetimeMs !== undefined) checkRange('lifetimeMs', lifetimeMs, 1, Number.MAX_SAFE_INTEGER);
  for (const entry of scope) checkOptions('issueToken: scope', entry, entryShape);
  const reads = readTopics.map((resourceName) => ({
    resourceType: 'topic',
    patternType: 'literal',
    resourceName,
    operation: 'read',
  }));
  // A limit that is present but undefined, as after a failed lookup, must not give a token without limits.
  const isLimited = 'readTopics' in options || 'scope' in options;
  return { lifetimeMs, allowKafka, scope: isLimited ? { entries: [...reads, ...scope] } : undefined };
}
