import type { ScopeEntry } from '@millrace/protocol/security/principal';
import { issueToken as issueTokenOperation } from '../../authorization/issue-token.js';
import type { MessageHandler } from './handler.js';

export const refreshLogin: MessageHandler<'refreshLogin'> = async (context, requestId, { token }) => {
  const failure = await context.identity.refresh(token);
  if (failure === undefined) context.respond(requestId, { refreshLogin: { identity: context.identity.description } });
  else context.fail(requestId, failure);
};

export const issueToken: MessageHandler<'issueToken'> = async (context, requestId, body, access) => {
  const { lifetimeMs, subject, scope, allowKafka } = body;
  // The issuer validates the entries.
  const entries = scope?.entries.map(({ resourceType, patternType, resourceName, operation, keyLimit }) => {
    const keys = keyLimit && { keys: keyLimit.keys, keyPrefixes: keyLimit.keyPrefixes };
    return { resourceType, patternType, resourceName, operation, ...keys } as ScopeEntry;
  });
  const request = { lifetimeMs: lifetimeMs || undefined, subject: subject ?? undefined, scope: entries, allowKafka };
  const result = await issueTokenOperation(context.operations, context.identity.caller, access, request);
  if (result.ok) context.respond(requestId, { issueToken: { ...result.value, supportsKeyLimits: true } });
  else context.fail(requestId, result.error);
};
