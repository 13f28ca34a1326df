import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { AclFields, ServerMessage } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { quotasOfWire, wireQuotas } from '@millrace/protocol/proto/quotas';
import { type AccessQuestion, type AclFilter, aclFields, type NewAcl } from '@millrace/protocol/security/acl';
import type { ScopeEntry } from '@millrace/protocol/security/principal';
import * as requests from '../../operations/acl-requests.js';
import { issueToken as issueTokenOperation, revokeSubject as revokeSubjectOperation } from '../../operations/issue-token.js';
import type { MessageContext, MessageHandler } from './handler.js';

export const refreshLogin: MessageHandler<'refreshLogin'> = async (context, requestId, { token }) => {
  const failure = await context.identity.refresh(token);
  // The old token's producer IDs must end now, and not at a reconnect, when the fate of the batches in flight is unknown.
  if (context.identity.caller.principal.tokenId !== undefined) context.grants.revoke();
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
  const limits = body.limits.length > 0 ? Object.fromEntries(body.limits.map(({ name, value }) => [name, value])) : undefined;
  const request = { lifetimeMs: lifetimeMs || undefined, subject: subject ?? undefined, scope: entries, limits, allowKafka };
  const result = await issueTokenOperation(context.operations, context.identity.caller, access, request);
  if (result.ok) context.respond(requestId, { issueToken: { ...result.value, supportsKeyLimits: true } });
  else context.fail(requestId, result.error);
};

export const listUsers: MessageHandler<'listUsers'> = (context, requestId) =>
  context.respond(requestId, { listUsers: { users: context.operations.users.list() } });

export const createUser: MessageHandler<'createUser'> = async (context, requestId, { name, password }, { requester }) =>
  settle(context, requestId, await context.operations.users.create(requester, name, password), () => ({ createUser: {} }));

export const setUserPassword: MessageHandler<'setUserPassword'> = async (context, requestId, { name, password }, access) => {
  const result = await context.operations.users.setPassword(access.requester, name, password);
  settle(context, requestId, result, () => ({ setUserPassword: {} }));
};

export const deleteUser: MessageHandler<'deleteUser'> = async (context, requestId, { name }, { requester }) =>
  settle(context, requestId, await context.operations.users.delete(requester, name), () => ({ deleteUser: {} }));

export const revokeTokens: MessageHandler<'revokeTokens'> = async (context, requestId, _, { requester }) =>
  settle(context, requestId, await context.operations.users.revokeTokens(requester), () => ({ revokeTokens: {} }));

export const revokeSubject: MessageHandler<'revokeSubject'> = async (context, requestId, { subject, user, all }, access) => {
  const result = await revokeSubjectOperation(context.operations.users, access, {
    subject: all ? null : subject,
    user: user ?? undefined,
  });
  settle(context, requestId, result, () => ({ revokeSubject: {} }));
};

export const createAcls: MessageHandler<'createAcls'> = async (context, requestId, body, access) => {
  const result = await requests.createAcls(context.operations.acls, access, body.acls.map(fieldsOf) as readonly NewAcl[]);
  settle(context, requestId, result, (acls) => ({ createAcls: { acls } }));
};

export const listAcls: MessageHandler<'listAcls'> = (context, requestId, filter, access) =>
  settle(context, requestId, context.operations.acls.list(access, fieldsOf(filter)), (acls) => ({ listAcls: { acls } }));

export const deleteAcls: MessageHandler<'deleteAcls'> = async (context, requestId, filter, access) => {
  const result = await requests.deleteAcls(context.operations.acls, access, fieldsOf(filter));
  settle(context, requestId, result, (acls) => ({ deleteAcls: { acls } }));
};

export const explainAccess: MessageHandler<'explainAccess'> = (context, requestId, body, access) => {
  const result = requests.explainAccess(context.operations.acls, access, fieldsOf(body) as AccessQuestion);
  settle(context, requestId, result, (explanation) => ({ explainAccess: explanation }));
};

/** Turns protobuf's nulls into absent fields. The operations validate the values. */
function fieldsOf(message: Partial<AclFields>): AclFilter {
  return Object.fromEntries(aclFields.map((name) => [name, message[name] ?? undefined]));
}

function settle<T>(
  context: MessageContext,
  requestId: number,
  result: Result<T, Failure>,
  replyOf: (value: T) => Draft<ServerMessage>,
): void {
  if (result.ok) context.respond(requestId, replyOf(result.value));
  else context.fail(requestId, result.error);
}

export const listQuotas: MessageHandler<'listQuotas'> = (context, requestId, _body, access) => {
  const listed = context.operations.quotas.listWithDefaults(access);
  if (listed.ok) context.respond(requestId, { listQuotas: { entities: listed.value.map(wireQuotas) } });
  else context.fail(requestId, listed.error);
};

export const setQuotas: MessageHandler<'setQuotas'> = async (context, requestId, { quotas }, access) => {
  const [failure] = await context.operations.quotas.alter(access, [quotas ? quotasOfWire(quotas) : { entity: {}, values: {} }]);
  if (failure === undefined) context.respond(requestId, { setQuotas: {} });
  else context.fail(requestId, failure);
};
