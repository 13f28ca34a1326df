// Handlers of the admin API's operations on tokens, users, ACLs, quotas and visitor rules. A *visitor* is the holder of a limited
// token, typically a web page. A *rule set* says what the holders of an issuer's tokens may do.

import { failed, ok } from '@millrace/common/result';
import type { AclFilter, NewAcl } from '@millrace/protocol/security/acl';
import type { QuotaChange } from '@millrace/protocol/security/quotas';
import { parseTokenLimits } from '@millrace/protocol/security/token-limits';
import { isIsolated } from '../../../model/cluster-health.js';
import { listRuleSets } from '../../../model/security/rule-sets.js';
import { publicKeyProblem } from '../../../security/rule-set-keys.js';
import { createAcls, deleteAcls, explainAccess } from '../../operations/acls.js';
import { explainToken, issueToken, revokeSubject } from '../../operations/tokens.js';
import { consolesFor } from '../admission.js';
import { issueConnectTicket } from '../connect.js';
import { type AdminHandlers, audited, invalid, mapped } from './handler.js';

export const securityHandlers = {
  describeIdentity(_, { operations, access, rejection, transport, host }) {
    if (rejection !== undefined && rejection.error !== 'authentication-failed') return failed(rejection);
    const { name: principal, expiresAtMs, subject, scope } = access.requester.principal;
    const mustLogIn = rejection !== undefined;
    const { view } = operations.routing;
    const node = mustLogIn ? {} : { isIsolated: isIsolated(view), consoles: consolesFor(view.nodes, transport, host) };
    const outage = operations.node.clientRejection()?.message;
    const nowMs = operations.clock.wallMs();
    return ok({
      isSecurityEnabled: access.isEnforced,
      principal,
      nowMs,
      mustLogIn,
      expiresAtMs,
      subject,
      scope,
      ...node,
      outage,
    });
  },
  issueToken({ lifetimeMs, allowKafka, ...fields }, { operations, caller, access }) {
    const limits = parseTokenLimits(fields);
    return limits.ok
      ? issueToken(operations, caller, access, { ...limits.value, lifetimeMs, allowKafka })
      : invalid(limits.error);
  },
  revokeSubject: (request, { operations, access }) =>
    mapped(revokeSubject(operations, access, request), (principals) => ({ principals })),
  revokeIssuer: ({ user }, { operations, access }) =>
    mapped(revokeSubject(operations, access, { subject: null, user }), () => ({})),
  async explainToken({ token }, { operations, access }) {
    if (!access.isEnforced) return failed({ error: 'security-disabled' });
    return ok(await explainToken(operations, access.requester.principal.host, token));
  },
  revokeTokens: (_, { operations, access }) => operations.users.revokeTokens(access.requester),
  issueConnectTicket,

  listVisitorRules: (_, { operations }) => ok({ ruleSets: listRuleSets(operations.routing.view.security.tables) }),
  setVisitorRules(set, { operations, access }) {
    // With security off, rules would look like a protection and be none.
    if (!access.isEnforced) return failed({ error: 'security-disabled' });
    const problem = set.publicKeys?.map(publicKeyProblem).find((each) => each !== undefined);
    return problem === undefined
      ? audited(access, 'set-visitor-rules', set, operations.commands.storeRuleSet(set.name, set))
      : invalid(problem);
  },
  deleteVisitorRules({ name }, { operations, access }) {
    if (!operations.routing.view.security.tables.visitors.has(name)) return invalid(`there is no rule set '${name}'`);
    return audited(access, 'delete-visitor-rules', { name }, operations.commands.storeRuleSet(name));
  },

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
