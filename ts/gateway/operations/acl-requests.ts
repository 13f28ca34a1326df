// The ACL requests that WebSocket and REST share. Unlike Kafka's APIs they have defaults, and succeed or fail as a whole.
// `Acls` authorizes, validates and audits them. No field can be trusted to have its declared type.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import {
  type AccessQuestion,
  type Acl,
  type AclFilter,
  clusterResourceName,
  type Explanation,
  type NewAcl,
  wildcard,
} from '@millrace/protocol/security/acl';
import { type Action, actions } from '@millrace/protocol/security/actions';
import { canonicalHost } from '@millrace/protocol/security/host';
import { anonymousName, listenersWithoutLogin } from '@millrace/protocol/security/principal';
import type { ClusterNode } from '../../model/cluster.js';
import { aclProblem } from '../../model/security/acl-table.js';
import type { Access } from '../authorization/access.js';
import type { Acls } from './acls.js';

type AclsResult = Result<readonly Acl[], Failure>;

const invalid = (message: string) => failed<Failure>({ error: 'invalid-request', message });

/** Returns the ACLs with their defaults filled in. If one is invalid, none is created. */
export async function createAcls(acls: Acls, access: Access, requested: readonly NewAcl[]): Promise<AclsResult> {
  const complete = requested.map(withDefaults);
  for (const [index, acl] of complete.entries()) {
    const problem = aclProblem(acl);
    if (problem !== undefined) return invalid(complete.length === 1 ? problem : `the ACL at index ${index}: ${problem}`);
  }
  const created = await acls.create(access, complete);
  const failure = created.ok ? created.value.find((each) => each !== undefined) : created.error;
  return failure === undefined ? ok(complete) : failed(failure);
}

function withDefaults(acl: NewAcl): Acl {
  const { resourceType, patternType = 'literal', principal, host = wildcard, operation, permission = 'allow' } = acl;
  const { resourceName = resourceType === 'cluster' ? clusterResourceName : '' } = acl;
  return { resourceType, patternType, resourceName, principal, host, operation, permission };
}

/** Returns the deleted ACLs. A filter without fields is rejected, because a forgotten argument would delete every ACL. */
export async function deleteAcls(acls: Acls, access: Access, filter: AclFilter): Promise<AclsResult> {
  if (Object.values(filter).every((value) => value === undefined))
    return invalid('the filter is empty and would delete every ACL; set at least one field');
  const deleted = await acls.delete(access, [filter]);
  return deleted.ok ? ok(deleted.value.flat()) : deleted;
}

/** `User:ANONYMOUS` is judged as a Kafka client, which has more permissions, if some listener of `nodes` lets one in. */
export function explainAccess(
  acls: Acls,
  access: Access,
  question: AccessQuestion,
  nodes: readonly ClusterNode[],
): Result<Explanation, Failure> {
  const { principal, host = access.requester.principal.host } = question;
  if (typeof principal !== 'string' || !principal.includes(':'))
    return invalid('the principal is invalid; use the form User:NAME');
  if (canonicalHost(host) === undefined) return invalid('the host is invalid; use an IP address');
  const isKafkaAnonymous = principal === anonymousName && listenersWithoutLogin(nodes).length > 0;
  return acls.explain(access, { name: principal, host, isKafkaAnonymous }, actionOf(question));
}

/** Where every request that needs a permission accepts another one instead, so does the explanation. */
function actionOf({ operation, resourceType, resourceName }: AccessQuestion): Action {
  if (resourceType === 'topic' && operation === 'create' && resourceName !== undefined) return actions.createTopic(resourceName);
  if (resourceType !== 'cluster') return { operation, resourceType, resourceName };
  if (operation === 'idempotent-write') return actions.allocateProducer;
  return { operation, resourceType, resourceName: clusterResourceName };
}
