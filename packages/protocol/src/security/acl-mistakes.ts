// Finds ACLs that are valid, but probably not what their author meant. A deny ACL that never matches protects nothing, and
// nothing would show it. Only the CLI and the console check this: the APIs accept whatever Kafka accepts.

import { suggestion } from '@millrace/common/nearest';
import { type Acl, wildcard, wildcardPrincipal } from './acl.js';
import { anonymousName, listenersWithoutLogin } from './principal.js';

const userPrefix = 'User:';

/** Completes a user's name to a principal. A text that already has a type, such as `User:alice`, stays as it is. */
export function principalFromInput(text: string): string {
  return /^\w+:/.test(text) ? text : `${userPrefix}${text}`;
}

/** Returns why no request can ever match the ACL, or `undefined` if one can. `prefixOption` is how the user asks for a prefix. */
export function whyAclNeverMatches(acl: Acl, prefixOption: string): string | undefined {
  const { principal } = acl;
  if (!principal.startsWith(userPrefix)) {
    const meant = `${userPrefix}${principal.replace(/^user:/i, '')}`;
    return `no client can have the principal ${principal}, because every principal starts with "${userPrefix}"; use ${meant}`;
  }
  if (acl.resourceType !== 'topic' || !hasPlainStar(acl)) return undefined;
  return `no topic can match "${acl.resourceName}": ${starAdvice(acl, prefixOption)}`;
}

/** What the warnings need to know about the cluster. A part is `undefined` if it could not be read. */
export interface AclSurroundings {
  readonly users: readonly { readonly name: string }[] | undefined;
  readonly nodes: readonly { readonly kafka: readonly string[] }[] | undefined;
}

/** Returns warnings about ACLs that can match, but may be mistyped or wider than intended. */
export function aclWarnings(acls: readonly Acl[], { users, nodes }: AclSurroundings, prefixOption: string): readonly string[] {
  const userNames = users?.map(({ name }) => name);
  const warnings = acls.flatMap((acl) => [
    ...(hasPlainStar(acl) ? [`"${acl.resourceName}" matches only names that contain a *: ${starAdvice(acl, prefixOption)}`] : []),
    ...(userNames === undefined ? [] : unknownUserWarnings(acl.principal, userNames)),
    ...(acl.principal === wildcardPrincipal && acl.permission === 'allow' ? anonymousWarnings(nodes) : []),
  ]);
  return [...new Set(warnings)];
}

/** Whether the resource name has a `*` that is an ordinary character, and not the wildcard. */
function hasPlainStar({ patternType, resourceName }: Acl): boolean {
  return resourceName.includes(wildcard) && (resourceName !== wildcard || patternType === 'prefixed');
}

function starAdvice({ resourceName }: Acl, prefixOption: string): string {
  const rule = '* is a wildcard only as a whole literal name';
  const prefix = resourceName.slice(0, resourceName.indexOf(wildcard));
  return prefix === '' ? rule : `${rule}; for names that start with "${prefix}", use "${prefix}" and ${prefixOption}`;
}

function anonymousWarnings(nodes: AclSurroundings['nodes']): readonly string[] {
  const [listener] = nodes === undefined ? ['without SASL, if there is one'] : listenersWithoutLogin(nodes);
  if (listener === undefined) return [];
  const exception = listener.startsWith('SSL:') ? ', unless it requires a client certificate' : '';
  const advice = `use SASL on every Kafka listener, or name the principals`;
  return [`${wildcardPrincipal} includes clients without a login on the Kafka listener ${listener}${exception}; ${advice}`];
}

function unknownUserWarnings(principal: string, userNames: readonly string[]): readonly string[] {
  const name = principal.slice(userPrefix.length);
  if (principal === wildcardPrincipal || principal === anonymousName || userNames.includes(name)) return [];
  const effect = "until it is created, the ACL applies only to a certificate or an identity provider's token with that name";
  return [`there is no user ${name} (${effect})${suggestion(name, userNames)}`];
}
