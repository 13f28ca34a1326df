import type { ScopeEntry } from '../../../model/security/principal.js';
import { issueToken as issueTokenOperation } from '../../authorization/issue-token.js';
import type { MessageHandler } from './handler.js';

export const refreshLogin: MessageHandler<'refreshLogin'> = async (context, requestId, { token }) => {
  const failure = await context.identity.refresh(token);
  if (failure === undefined) context.respond(requestId, { refreshLogin: { identity: context.identity.description } });
  else context.fail(requestId, failure);
};

export const issueToken: MessageHandler<'issueToken'> = async (context, requestId, { lifetimeMs, scope, allowKafka }, access) => {
  // The issuer validates the entries.
  const request = { lifetimeMs: lifetimeMs || undefined, scope: scope?.entries as readonly ScopeEntry[] | undefined, allowKafka };
  const result = await issueTokenOperation(context.operations, context.identity.caller, access, request);
  if (result.ok) context.respond(requestId, { issueToken: result.value });
  else context.fail(requestId, result.error);
};
