// Checks the permissions and the quota of repeating jobs. Such a job is a record that the scheduler service appends to a topic at
// an interval (docs/internals/scheduler.md). Each append is a run.
//
// A job writes in the name of the client that scheduled it, its author. When the job is scheduled, `authorOf` describes that
// client as JSON, which the scheduler stores without reading it. Before each run, the scheduler hands it to `permitRuns`, in the
// part of its node that serves clients (the gateway). So a run passes the same authorizer and quota buckets as any other write. A
// job that is refused is paused until its author may write again.
//
// The author's stored login stays valid when its token expires or its password changes, because both are routine. It ends like
// any other login when its user is deleted or its token is revoked.

import { slicesOf } from '@millrace/common/collections';
import { actions } from '@millrace/protocol/security/actions';
import type { DebugLog } from '../../model/ports.js';
import type { JobRuns, RunPermit } from '../../model/schedule.js';
import type { Requester } from '../../model/security/audit.js';
import type { Login } from '../../model/security/login.js';
import { findUser } from '../../model/security/users.js';
import { Access } from '../authorization/access.js';
import type { Caller } from '../authorization/caller.js';
import { isInScope } from '../authorization/evaluate.js';
import type { Operations } from './operations.js';

interface Author extends Pick<Requester, 'principal' | 'protocol' | 'clientId'> {
  readonly login: Omit<Login, 'principal'> | undefined;
}

/**
 * The bytes that a run is charged. Besides the record, the scheduler writes the job's ID and author twice to its own topic. The
 * client chooses how long those are, so they count too.
 */
const costOf = (size: number, id: string, author: string) => size + 2 * Buffer.byteLength(JSON.stringify([id, author]));
/** This many of the longest IDs fit in the details of an audit event. */
const auditedIdsMax = 25;

/**
 * Describes the caller as the author of a job for `topic`. The caller must not be a visitor (the holder of a limited token,
 * typically a web page), because a visitor's limits are not stored.
 */
export function authorOf({ routing }: Operations, { login }: Caller, { requester }: Access, topic: string): string {
  const { principal, protocol, clientId } = requester;
  // If the caller's token is limited to a list of permissions, only the one that allows writing to this topic is kept.
  const scope = principal.scope?.filter((entry) => isInScope([entry], actions.produce(topic))).slice(0, 1);
  const { user, mechanism, tokenKeyId, issuedAfterMs } = login ?? {};
  const stored = user && findUser(routing.view.security.tables, user.name);
  // A user gets a new ID with each password. Its first ID stays the same until the user is deleted.
  const userFirstId = (stored?.id === user?.id ? stored?.firstId : undefined) ?? user?.id;
  return JSON.stringify({
    principal: { name: principal.name, host: principal.host, scope },
    protocol,
    clientId,
    login: mechanism && { mechanism, user, userFirstId, tokenKeyId, issuedAfterMs },
  } satisfies Author);
}

/**
 * Decides how many of an author's due runs may be sent. It charges them in order until the author is over its quota. The
 * scheduler pauses the remaining jobs, so this logs and audits those that were not paused already.
 */
export function permitRuns(operations: Operations, log: DebugLog, { topic, author, runs, waitReason }: JobRuns): RunPermit {
  const { login, ...requester }: Author = JSON.parse(author);
  const { principal, clientId } = requester;
  const access = new Access(operations, { ...requester, request: 'scheduler' });
  const bucket = operations.quotaEnforcer.limitsOf(principal, clientId ?? '').meter?.buckets.producer_byte_rate;
  const denial = waitReason ?? (access.isEnforced ? denialOf(operations, access, login, topic) : undefined);
  const findReason = () => denial ?? (bucket?.debtMs ? `${principal.name} is over its producer_byte_rate quota` : undefined);
  let [count, reason] = [0, findReason()];
  for (const { id, size } of runs) {
    if (reason !== undefined) break;
    bucket?.charge(costOf(size, id, author));
    if (++count < runs.length) reason = findReason();
  }
  const ids = runs.slice(count).flatMap(({ id, isPaused }) => (isPaused ? [] : [id]));
  auditJobs(access, 'pause-jobs', { topic, reason }, ids);
  if (ids.length > 0) log.info({ topic, reason }, 'repeating jobs are paused; see millrace job list', `jobs ${topic} ${reason}`);
  return { count, reason };
}

/** Returns why the author may not write to the topic, or undefined if it may. */
function denialOf({ node, authenticator }: Operations, access: Access, login: Author['login'], topic: string) {
  const { principal } = access.requester;
  if (node.clientRejection() !== undefined) return "the node's users and ACLs may be out of date";
  if (login === undefined) return 'it was scheduled without a login';
  const ended = authenticator.endMessage({ ...login, principal });
  if (ended !== undefined) return `the login of ${principal.name} has ended: ${ended}`;
  return access.allows(actions.produce(topic)) ? undefined : `${principal.name} may not write to the topic`;
}

export function auditJobs(access: Access, change: `${string}-jobs`, details: object, ids: readonly string[], error?: string) {
  for (const some of slicesOf(ids, auditedIdsMax)) access.recordChange(change, { ...details, ids: some }, error);
}
