// What a request handler calls to check permissions. Each protocol creates one `Access` for each request.
//
// An *action* is an operation on a resource, such as reading a topic. A token may have a *scope*, which lists the actions that
// its holder is limited to. A scope may also limit a topic to some keys, such as those with the prefix `user-7/`. A read with
// such a token must go through `checkFiltered`, which turns the limit into a filter on the records.
//
// A *state topic* holds the current value of each key. A read that `isCurrentOnly` returns only those values, and no older
// records. A token may allow only such reads.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { type ByteString, firstOutside, intersectionOf, type KeySet, type RecordFilter } from '@millrace/protocol/record-filter';
import { type Action, actions } from '@millrace/protocol/security/actions';
import type { Principal } from '@millrace/protocol/security/principal';
import type { AuditLog, Requester } from '../../model/security/audit.js';
import type { Authorizer } from '../../model/security/authorizer.js';
import { allowedKeys } from '../../model/security/key-limits.js';
import { describeHiddenPast } from './acl-authorizer.js';

export interface AccessPorts {
  readonly authorizer: Authorizer;
  readonly audit: AuditLog;
}

const noop = () => undefined;
const quoted = (text: string) => JSON.stringify(Buffer.from(text.slice(0, 100), 'latin1').toString());

/** The authorizer and the audit log as one request uses them, in any protocol. */
export class Access {
  readonly requester: Requester;
  readonly #ports: AccessPorts;

  constructor(ports: AccessPorts, requester: Requester) {
    this.#ports = ports;
    this.requester = requester;
  }

  /** False if security is off. A handler may then skip the work of listing its actions. */
  get isEnforced(): boolean {
    return this.#ports.authorizer.isEnforced;
  }

  /**
   * The part of the principal that a group coordinator needs to tell which topics it may describe. Undefined if security is off.
   */
  get memberPrincipal(): Principal | undefined {
    if (!this.isEnforced) return undefined;
    const { name, host, scope, isKafkaAnonymous } = this.requester.principal;
    const ofTopics = scope?.filter(({ resourceType }) => resourceType === 'topic');
    const withoutKeys = ofTopics?.map(({ keys: _keys, keyPrefixes: _prefixes, history: _history, ...entry }) => entry);
    return { name, host, scope: withoutKeys, ...(isKafkaAnonymous && { isKafkaAnonymous }) };
  }

  /** The principal's name if it is a super user. See `Authorizer.isSuperUser`. */
  get superUser(): string | undefined {
    const { principal } = this.requester;
    return this.#ports.authorizer.isSuperUser(principal) ? principal.name : undefined;
  }

  /** See `Authorizer.allows`. */
  allows(action: Action): boolean {
    return this.#ports.authorizer.allows(this.requester.principal, action);
  }

  /** See `Authorizer.check`. */
  check(action: Action): Failure | undefined {
    return this.#ports.authorizer.check(this.requester, action);
  }

  /** Returns the error of the first action that is denied. */
  checkAll(actions: Iterable<Action>): Failure | undefined {
    for (const action of actions) {
      const denial = this.check(action);
      if (denial !== undefined) return denial;
    }
    return undefined;
  }

  /**
   * Authorizes a read of `topic` that applies a filter. Returns the filter to apply. If the token is limited to some keys, a
   * filter without keys gets those of the token. A filter with other keys is denied, unless `narrows` is set, which drops those
   * keys instead.
   */
  checkFiltered(
    topic: string,
    filter: RecordFilter,
    { isCurrentOnly = false, narrows = false } = {},
  ): Result<RecordFilter, Failure> {
    const denial = this.check({ ...actions.consumeKeys(topic), isNamedByClient: true, isCurrentOnly });
    if (denial !== undefined) return failed(denial);
    const allowed = this.#readableKeys(topic, isCurrentOnly);
    if (allowed === undefined) return ok(filter);
    if (filter.keys === undefined) return ok({ ...filter, keys: allowed });
    if (narrows) return ok({ ...filter, keys: intersectionOf(filter.keys, allowed) });
    const outside = firstOutside(filter.keys, allowed);
    if (outside === undefined) return ok(filter);
    const failure = this.denyKey('read', topic, outside);
    const isPast = this.mayRead(topic, filter, true);
    return failed(isPast ? { ...failure, message: `not authorized: ${describeHiddenPast(quoted(outside))}` } : failure);
  }

  /** Authorizes a running read again, because the ACLs may have changed. `filter` is the one that `checkFiltered` returned. */
  recheck(topic: string, filter: RecordFilter, isCurrentOnly = false): Failure | undefined {
    if (filter.keys === undefined) return this.check({ ...actions.consume(topic), isNamedByClient: true, isCurrentOnly });
    const allowed = this.checkFiltered(topic, filter, { isCurrentOnly });
    return allowed.ok ? undefined : allowed.error;
  }

  /** Whether the token's scope covers all keys of the filter. */
  mayRead(topic: string, { keys }: RecordFilter, isCurrentOnly: boolean): boolean {
    const allowed = this.#readableKeys(topic, isCurrentOnly);
    return allowed === undefined || (keys !== undefined && firstOutside(keys, allowed) === undefined);
  }

  #readableKeys(topic: string, isCurrentOnly: boolean): KeySet | undefined {
    const scope = this.#ports.authorizer.scopeFor(this.requester.principal, { ...actions.consume(topic), isCurrentOnly });
    return allowedKeys(scope, 'read', topic);
  }

  /** The keys to which a write that `actions.produceKeys` allowed is limited. `undefined` if any record may be written. */
  writableKeys(topic: string): KeySet | undefined {
    return allowedKeys(this.requester.principal.scope, 'write', topic);
  }

  /** Counts and audits the use of a key that the token does not allow, and returns the error for the client. */
  denyKey(operation: 'read' | 'write', topic: string, key: ByteString | null): Failure {
    // A check for the whole topic always fails for such a token, and thereby counts and audits the denial.
    this.check(operation === 'read' ? actions.consume(topic) : actions.produce(topic));
    const { keys = [], prefixes = [] } = allowedKeys(this.requester.principal.scope, operation, topic) ?? {};
    const allowed = [...prefixes.slice(0, 4).map((each) => `the prefix ${quoted(each)}`), ...keys.slice(0, 4).map(quoted)];
    const examples = `${allowed.slice(0, 3).join(', ')}${allowed.length > 3 ? ', …' : ''}` || 'none';
    const shown = key === null ? 'a record without a key' : quoted(key);
    return {
      error: 'topic-authorization-failed',
      message: `not authorized: the token may ${operation} only some keys of the topic (${examples}), and ${shown} is outside them`,
    };
  }

  /**
   * For a request that waits: calls `onRevoked` after each change of the ACLs that leaves one of the actions denied. The
   * caller must call the returned function when the request ends.
   */
  watch(actions: () => readonly Action[], onRevoked: () => void): () => void {
    if (!this.isEnforced) return noop;
    return this.#ports.authorizer.onChange(() => {
      if (!actions().every((action) => this.allows(action))) onRevoked();
    });
  }

  /** Audits an administrative change that was attempted. */
  recordChange(change: string, details: object, error?: string): void {
    if (this.isEnforced) this.#ports.audit.record({ type: 'change', requester: this.requester, change, details, error });
  }
}
