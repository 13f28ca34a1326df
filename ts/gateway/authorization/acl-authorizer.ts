// Decides whether a principal may perform an action, for all protocols of one thread. The rules are in evaluate.ts. This file
// keeps their inputs current, words the denials, and tells running requests and subscriptions when they must check again.
//
// A token's *scope* lists the actions that its holder is limited to. A *state topic* holds the current value of each key, and a
// scope may allow reading only those values. A `TopicView` is the set of topics that a principal may describe.

import { hash } from 'node:crypto';
import type { ErrorName, Failure } from '@millrace/protocol/errors';
import type { ResourceType } from '@millrace/protocol/security/acl';
import { type Action, actions } from '@millrace/protocol/security/actions';
import type { Principal } from '@millrace/protocol/security/principal';
import type { ClusterWatch } from '../../model/ports.js';
import type { Requester } from '../../model/security/audit.js';
import type { Authorizer, TopicView } from '../../model/security/authorizer.js';
import type { SecurityChange, SecurityView } from '../../model/security/tables.js';
import type { AuthorizationSettings } from '../settings.js';
import { AclIndex } from './acl-index.js';
import { type AccessPolicy, evaluate, isInScope, scopeFor } from './evaluate.js';

export interface AclAuthorizerPorts {
  readonly security: SecurityView;
  onDenied(requester: Requester, action: Action): void;
}

/** One data thread's authorizer. It keeps an index of the ACLs in step with the cluster's metadata. */
export class AclAuthorizer implements Authorizer {
  readonly isEnforced: boolean;
  /** `undefined` if security is off. */
  readonly policy: AccessPolicy | undefined;
  readonly #ports: AclAuthorizerPorts;
  readonly #callbacks = new Set<() => void>();
  readonly #stateTopics = new Set<string>();
  /** Valid until the ACLs or the super users change. */
  #views = new WeakMap<Principal, TopicView>();

  constructor(settings: AuthorizationSettings | undefined, ports: AclAuthorizerPorts) {
    this.isEnforced = settings !== undefined;
    this.#ports = ports;
    if (settings === undefined) return;
    const index = new AclIndex();
    const { security } = ports;
    this.policy = {
      ...settings,
      index,
      stateTopics: this.#stateTopics,
      get superUsers() {
        return security.dynamicSuperUsers ?? settings.superUsers;
      },
    };
    for (const key of security.tables.acls.keys()) index.add(key);
    security.onChange((changes) => this.#apply(index, changes));
    security.onSuperUsersChange(() => this.#onChanged());
  }

  /**
   * Keeps track of which topics are state topics, because a token may be allowed to read less of those. Call it before anything
   * else watches the cluster. A subscription could otherwise read a topic that has become one before it is checked again.
   */
  followTopics(cluster: ClusterWatch): void {
    const update = (topics: Iterable<{ readonly name: string }>) => {
      let hasNew = false;
      for (const { name } of topics) {
        const wasState = this.#stateTopics.delete(name);
        if (cluster.view.topic(name)?.rules.isStateTopic !== true) continue;
        this.#stateTopics.add(name);
        hasNew ||= !wasState;
      }
      if (hasNew && this.isEnforced) this.#onChanged();
    };
    update(cluster.view.topics());
    cluster.onChange(update);
  }

  scopeFor(principal: Principal, action: Action): Principal['scope'] {
    return this.policy && scopeFor(this.policy, principal, action);
  }

  allows(principal: Principal, action: Action): boolean {
    return this.policy === undefined || evaluate(this.policy, principal, action).isAllowed;
  }

  isSuperUser({ name, scope }: Principal): boolean {
    return scope === undefined && this.policy?.superUsers.includes(name) === true;
  }

  check(requester: Requester, action: Action): Failure | undefined {
    if (this.allows(requester.principal, action)) return undefined;
    this.#ports.onDenied(requester, action);
    return {
      error: denialErrors[action.resourceType],
      message: `not authorized: ${describeDenial(requester.principal, action, this.scopeFor(requester.principal, action))}`,
    };
  }

  topicViewOf(principal: Principal): TopicView | undefined {
    if (this.policy === undefined) return undefined;
    const known = this.#views.get(principal);
    if (known !== undefined) return known;
    // A user's clients on different hosts share one view, unless an ACL tells them apart.
    const { name, scope, isKafkaAnonymous } = principal;
    const host = this.policy.index.namesHost('topic', principal.host) ? principal.host : '';
    const shared = { name, host, scope, isKafkaAnonymous };
    const view: TopicView = {
      // A digest, because a scope can take many kilobytes.
      key: hash('sha256', JSON.stringify(shared), 'base64'),
      includes: (topic) => this.allows(shared, actions.describeTopic(topic)),
    };
    this.#views.set(principal, view);
    return view;
  }

  onChange(callback: () => void): () => void {
    this.#callbacks.add(callback);
    return () => void this.#callbacks.delete(callback);
  }

  #apply(index: AclIndex, changes: readonly SecurityChange[]): void {
    const own = changes.filter(({ table }) => table === 'acls');
    if (own.length === 0) return;
    for (const { key, value } of own) {
      if (value === undefined) index.delete(key);
      else index.add(key);
    }
    this.#onChanged();
  }

  #onChanged(): void {
    this.#views = new WeakMap();
    // A callback may start or end others.
    for (const callback of [...this.#callbacks]) if (this.#callbacks.has(callback)) callback();
  }
}

/** The error for a denial on each type of resource. The last two only complete the table, because no request needs them. */
const denialErrors: Readonly<Record<ResourceType, ErrorName>> = {
  topic: 'topic-authorization-failed',
  group: 'group-authorization-failed',
  cluster: 'cluster-authorization-failed',
  'transactional-id': 'transactional-id-authorization-failed',
  'delegation-token': 'cluster-authorization-failed',
  user: 'cluster-authorization-failed',
};

function describeDenial({ name, scope = [] }: Principal, action: Action, counted: Principal['scope']): string {
  if (counted === undefined || isInScope(counted, action)) return `${name} needs ${describePermission(action)}`;
  const forKeys = { ...action, checksKeys: true };
  if (!isInScope(scope, forKeys)) return `the scope of this token lacks ${describePermission(action)}`;
  if (!isInScope(counted, forKeys)) return describeHiddenPast(describeResource(action));
  const instead =
    action.operation === 'read'
      ? 'read its keys without a group or a queue: use a consumer, a table or get in the SDK, or REST'
      : 'it can only produce records with its keys';
  return `the token is limited to some keys of ${describeResource(action)}, and this request needs all of them; ${instead}`;
}

export const describeHiddenPast = (subject: string) =>
  `on a state topic, a visitor gets only the current rows of ${subject}; use a table or get, or list it in historyTopics of the token or its rule set (--history-topic)`;

/** Leaves out a topic's name by default, because a client that named the topic by its ID may not know it. */
function describeResource({ resourceType, resourceName, isNamedByClient }: Action): string {
  const isShown = isNamedByClient === true || resourceType === 'group' || resourceType === 'transactional-id';
  const name = isShown && resourceName !== undefined ? ` '${resourceName.slice(0, shownNameLengthMax)}'` : '';
  return `${resourceName === undefined ? 'a' : 'the'} ${resourceType}${name}`;
}

function describePermission(action: Action): string {
  const { operation, alternative } = action;
  const permission = `the ${operation} permission on ${describeResource(action)}`;
  return alternative === undefined ? permission : `${permission}, or ${describePermission(alternative)}`;
}

const shownNameLengthMax = 249;
