import { failed, ok } from '@millrace/common/result';
import type { AclFilter, NewAcl } from '@millrace/protocol/security/acl';
import type { QuotaChange } from '@millrace/protocol/security/quotas';
import { parseTokenLimits } from '@millrace/protocol/security/token-limits';
import { isIsolated } from '../../../model/cluster-health.js';
import { createAcls, deleteAcls, explainAccess } from '../../operations/acl-requests.js';
import { issueToken, revokeSubject } from '../../operations/issue-token.js';
import { consolesFor } from '../admission.js';
import { issueConnectTicket } from '../connect.js';
import { type AdminHandlers, invalid, mapped } from './handler.js';

export const securityHandlers = {
  describeIdentity(_, { operations, access, rejection, transport, host }) {
    if (rejection !== undefined && rejection.error !== 'authentication-failed') return failed(rejection);
    const { name: principal, expiresAtMs, subject, scope } = access.requester.principal;
    const mustLogIn = rejection !== undefined;
    const { view } = operations.routing;
    const node = mustLogIn ? {} : { isIsolated: isIsolated(view), consoles: consolesFor(view.nodes, transport, host) };
    const outage = operations.node.clientRejection()?.message;
    return ok({ isSecurityEnabled: access.isEnforced, principal, mustLogIn, expiresAtMs, subject, scope, ...node, outage });
  },
  issueToken({ lifetimeMs, allowKafka, ...fields }, { operations, caller, access }) {
    const limits = parseTokenLimits(fields);
    return limits.ok
      ? issueToken(operations, caller, access, { ...limits.value, lifetimeMs, allowKafka })
      : invalid(limits.error);
  },
  revokeSubject: ({ subject, user }, { operations, access }) => revokeSubject(operations.users, access, { subject, user }),
  revokeIssuer: ({ user }, { operations, access }) => revokeSubject(operations.users, access, { subject: null, user }),
  revokeTokens: (_, { operations, access }) => operations.users.revokeTokens(access.requester),
  issueConnectTicket,

  listUsers: (_, { operations }) => ok({ users: operations.users.list() }),
  createUser: ({ name, password }, { operations, access }) =>
    mapped(operations.users.create(access.requester, name, password), () => ({ name })),
  setUserPassword: ({ user, password }, { operations, access }) =>
    mapped(operations.users.setPassword(access.requester, user, password), () => ({ name: user })),
  deleteUser: ({ user }, { operations, access }) =>
    mapped(operations.users.delete(access.requester, user), () => ({ name: user })),

  listAcls: (filter, { operations, access }) => mapped(operations.acls.list(access, filter as AclFilter), (acls) => ({ acls })),
  createAcls: ({ acls }, { operations, access }) =>
    mapped(createAcls(operations.acls, access, acls as readonly NewAcl[]), (created) => ({ acls: created })),
  deleteAcls: (filter, { operations, access }) =>
    mapped(deleteAcls(operations.acls, access, filter as AclFilter), (acls) => ({ acls })),
  explainAccess: (question, { operations, access }) =>
    explainAccess(operations.acls, access, question, operations.routing.view.nodes),

  listQuotas: (_, { operations, access }) => mapped(operations.quotas.listWithDefaults(access), (quotas) => ({ quotas })),
  async setQuotas(change, { operations, access }) {
    const [problem] = await operations.quotas.alter(access, [change as QuotaChange]);
    return problem === undefined ? ok(undefined) : failed(problem);
  },
} satisfies Partial<AdminHandlers>;
