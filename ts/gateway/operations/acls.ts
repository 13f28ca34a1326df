import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import {
  type AccessQuestion,
  type Acl,
  type AclFilter,
  aclOperations,
  clusterResourceName,
  type Explanation,
  type NewAcl,
  resourceTypes,
  wildcard,
} from '@millrace/protocol/security/acl';
import { type Action, actions } from '@millrace/protocol/security/actions';
import { canonicalHost } from '@millrace/protocol/security/host';
import { anonymousName, listenersWithoutLogin, type Principal } from '@millrace/protocol/security/principal';
import type { ClusterCommands } from '../../cluster/node/admin-commands.js';
import type { ClusterNode } from '../../model/cluster.js';
import {
  aclFilterProblem,
  aclKey,
  aclLimits,
  aclOfKey,
  aclProblem,
  changeSizeProblem,
  matchesFilter,
} from '../../model/security/acl-table.js';
import type { Access } from '../authorization/access.js';
import { type AccessPolicy, explain } from '../authorization/evaluate.js';

/**
 * Manages ACLs for every protocol. Each method authorizes its request, validates its arguments down to the types of their
 * fields, and audits what it changes. A change resolves once every connected node enforces it, or after a second without a
 * node's confirmation.
 */
export class Acls {
  readonly #policy: AccessPolicy | undefined;
  readonly #commands: Pick<ClusterCommands, 'createAcls' | 'deleteAcls'>;

  /** `policy` is undefined if security is off. */
  constructor(policy: AccessPolicy | undefined, commands: Pick<ClusterCommands, 'createAcls' | 'deleteAcls'>) {
    this.#policy = policy;
    this.#commands = commands;
  }

  /** Returns the error of each ACL, or `undefined` if it now exists. The valid ones are created together. */
  async create(access: Access, acls: readonly Acl[]): Promise<Result<readonly (Failure | undefined)[], Failure>> {
    const admitted = this.#admit(access, actions.alterCluster);
    if (!admitted.ok) return admitted;
    const problems = acls.map(aclProblem);
    // Converting each ACL to its key and back drops any unknown fields that the client has sent.
    const valid = acls.filter((_, index) => problems[index] === undefined).map((acl) => aclOfKey(aclKey(acl)));
    const tooLarge = changeSizeProblem(valid);
    if (tooLarge !== undefined) return failed(invalid(tooLarge));
    const created = valid.length === 0 ? undefined : await this.#commands.createAcls(valid);
    const failure = created?.ok === false ? created.error : undefined;
    for (const acl of valid) access.recordChange('create-acl', acl, failure?.error);
    return ok(problems.map((problem) => (problem === undefined ? failure : invalid(problem))));
  }

  /** Returns the matching ACLs, in the same order on every node. */
  list(access: Access, filter: AclFilter): Result<readonly Acl[], Failure> {
    const admitted = this.#admit(access, actions.describeCluster);
    if (!admitted.ok) return admitted;
    const problem = aclFilterProblem(filter);
    if (problem !== undefined) return failed(invalid(problem));
    const matching = admitted.value.index.all().filter((acl) => matchesFilter(acl, filter));
    return ok(matching.map(aclKey).sort().map(aclOfKey));
  }

  /** Returns the deleted ACLs of each filter. If any filter is invalid, nothing is deleted. */
  async delete(access: Access, requested: readonly AclFilter[]): Promise<Result<readonly (readonly Acl[])[], Failure>> {
    const admitted = this.#admit(access, actions.alterCluster);
    if (!admitted.ok) return admitted;
    if (requested.length > aclLimits.filtersMax)
      return failed(invalid(`a request may have at most ${aclLimits.filtersMax} filters`));
    const problem = requested.map(aclFilterProblem).find((each) => each !== undefined);
    if (problem !== undefined) return failed(invalid(problem));
    const filters = requested.map(knownFieldsOf);
    const deleted = await this.#commands.deleteAcls(filters);
    if (deleted.ok) for (const acl of deleted.value.flat()) access.recordChange('delete-acl', acl);
    else for (const filter of filters) access.recordChange('delete-acl', filter, deleted.error.error);
    return deleted;
  }

  /** Says whether `principal`, which need not exist, may perform the action on this node now, and why. */
  explain(access: Access, principal: Principal, action: Action): Result<Explanation, Failure> {
    const admitted = this.#admit(access, actions.describeCluster);
    if (!admitted.ok) return admitted;
    const { resourceType, operation, resourceName = '' } = action;
    if (!resourceTypes.includes(resourceType))
      return failed(invalid(`the resource type must be one of ${resourceTypes.join(', ')}`));
    if (!aclOperations.slice(1).includes(operation))
      return failed(invalid(`the operation must be one of ${aclOperations.slice(1).join(', ')}`));
    const problem = aclFilterProblem({ resourceName, principal: principal.name, host: principal.host });
    return problem === undefined ? ok(explain(admitted.value, principal, action)) : failed(invalid(problem));
  }

  #admit(access: Access, action: Action): Result<AccessPolicy, Failure> {
    if (this.#policy === undefined) return failed({ error: 'security-disabled' });
    const denial = access.check(action);
    return denial === undefined ? ok(this.#policy) : failed(denial);
  }
}

function invalid(message: string): Failure {
  return { error: 'invalid-request', message };
}

function knownFieldsOf(filter: AclFilter): AclFilter {
  const { resourceType, patternType, resourceName, principal, host, operation, permission } = filter;
  return { resourceType, patternType, resourceName, principal, host, operation, permission };
}

// The ACL requests that WebSocket and REST share. Unlike Kafka's APIs they have defaults, and succeed or fail as a whole.
// `Acls` authorizes, validates and audits them. No field can be trusted to have its declared type.

type AclsResult = Result<readonly Acl[], Failure>;

/** Returns the ACLs with their defaults filled in. If one is invalid, none is created. */
export async function createAcls(acls: Acls, access: Access, requested: readonly NewAcl[]): Promise<AclsResult> {
  const complete = requested.map(withDefaults);
  for (const [index, acl] of complete.entries()) {
    const problem = aclProblem(acl);
    if (problem !== undefined) return failed(invalid(complete.length === 1 ? problem : `the ACL at index ${index}: ${problem}`));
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
    return failed(invalid('the filter is empty and would delete every ACL; set at least one field'));
  const deleted = await acls.delete(access, [filter]);
  return deleted.ok ? ok(deleted.value.flat()) : deleted;
}

/**
 * An anonymous Kafka client has more permissions than an anonymous WebSocket or REST client. A question about `User:ANONYMOUS`
 * is answered for the Kafka client if some listener of `nodes` accepts those without a login.
 */
export function explainAccess(
  acls: Acls,
  access: Access,
  question: AccessQuestion,
  nodes: readonly ClusterNode[],
): Result<Explanation, Failure> {
  const { principal, host = access.requester.principal.host } = question;
  if (typeof principal !== 'string' || !principal.includes(':'))
    return failed(invalid('the principal is invalid; use the form User:NAME'));
  if (canonicalHost(host) === undefined) return failed(invalid('the host is invalid; use an IP address'));
  const isKafkaAnonymous = principal === anonymousName && listenersWithoutLogin(nodes).length > 0;
  return acls.explain(access, { name: principal, host, isKafkaAnonymous }, actionOf(question));
}

/**
 * Returns the action that real requests check. Creating a topic and idempotent writes are each allowed by more than one
 * permission, so the explanation must consider those too.
 */
function actionOf({ operation, resourceType, resourceName }: AccessQuestion): Action {
  if (resourceType === 'topic' && operation === 'create' && resourceName !== undefined) return actions.createTopic(resourceName);
  if (resourceType !== 'cluster') return { operation, resourceType, resourceName };
  if (operation === 'idempotent-write') return actions.allocateProducer;
  return { operation, resourceType, resourceName: clusterResourceName };
}
