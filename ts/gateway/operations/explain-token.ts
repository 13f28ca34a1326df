import type { AdminResponse } from '@millrace/protocol/admin/generated/api';
import { isKeyLimited, type ScopeEntry } from '@millrace/protocol/security/principal';
import { describeKeys } from '@millrace/protocol/security/token-limits';
import { defaultVisitorLimits } from '@millrace/protocol/security/visitor';
import type { Operations } from './operations.js';

/** Checks a token as a login from `host` would, and says what it may do. */
export async function explainToken(
  { authenticator, authorizer }: Pick<Operations, 'authenticator' | 'authorizer'>,
  host: string,
  token: string,
): Promise<AdminResponse<'explainToken'>> {
  const login = await authenticator.inspectToken(host, token);
  if (!login.ok) return { isAccepted: false, lines: [`The token cannot log in: ${login.error}.`] };
  const { principal, rules } = login.value;
  const { name, subject, scope, visitor, expiresAtMs = 0 } = principal;
  const describe = (entry: ScopeEntry) => {
    const { operation, resourceType, resourceName, patternType } = entry;
    const isDenied =
      operation !== 'all' && !authorizer.allows(principal, { operation, resourceType, resourceName, checksKeys: true });
    const resource = `${patternType === 'literal' ? '' : 'any '}${resourceType} ${resourceName}${patternType === 'literal' ? '' : '…'}`;
    if (isDenied) return `It may not ${operation} ${resource}, because the ACLs do not allow that to ${name}.`;
    return `It may ${operation} ${resource}${isKeyLimited(entry) ? `: ${describeKeys(entry)}` : ''}.`;
  };
  const limits = Object.entries({ ...defaultVisitorLimits, ...visitor }).map((pair) => pair.join(' '));
  const lines = [
    `The token logs in as ${subject === undefined ? name : `${subject} of ${name}`}, until ${new Date(expiresAtMs).toISOString()}.`,
    ...(rules === undefined ? [] : [`The rule set '${rules.set.name}' applies to it.`]),
    ...(scope?.map(describe) ?? [`It is not a visitor's: it may do everything that ${name} may.`]),
    ...(rules?.notes.map((note) => `Note: ${note}.`) ?? []),
    ...(visitor === undefined ? [] : [`Its limits: ${limits.join(', ')}.`]),
  ];
  return { isAccepted: true, principal: name, subject, scope, lines };
}
