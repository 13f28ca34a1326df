import type { Acl, Explanation, Verdict } from '@millrace/protocol/security/acl';
import type { Action } from '@millrace/protocol/security/actions';
import type { Principal } from '@millrace/protocol/security/principal';
import { type AccessPolicy, evaluate } from './evaluate.js';

/** Evaluates an action exactly as a request would be evaluated, and says why. */
export function explain(policy: AccessPolicy, principal: Principal, action: Action): Explanation {
  const verdict = evaluate(policy, principal, action);
  const { operation, resourceType, resourceName } = action;
  const resource = resourceName === undefined ? `any ${resourceType}` : `${resourceType} ${resourceName}`;
  const outcome = `${principal.name} from ${principal.host} ${verdict.isAllowed ? 'has' : 'lacks'} ${operation} on ${resource}`;
  return { ...verdict, message: `${outcome}, because ${reasonOf(verdict)}.` };
}

function reasonOf({ reason, acl }: Verdict): string {
  if (acl !== undefined) return describeAcl(acl);
  if (reason === 'super-user') return 'it is listed in super.users';
  if (reason === 'service-topic') return 'only super users have access to the state of a node service';
  if (reason === 'outside-scope') return "its token's scope does not cover that";
  if (reason === 'unprotected-resource') return 'no ACL covers the resource and allow.everyone.if.no.acl.found is set';
  return reason === 'no-denying-acl' ? 'every user has it unless an ACL denies it' : 'no ACL allows it';
}

function describeAcl({ permission, operation, principal, host, patternType, resourceType, resourceName }: Acl): string {
  const effect = permission === 'allow' ? 'allows' : 'denies';
  return `an ACL ${effect} ${operation} to ${principal} from ${host} on ${patternType} ${resourceType} ${resourceName}`;
}
