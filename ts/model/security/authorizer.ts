// The interface through which every protocol asks whether a principal may perform an action, such as writing to a topic. The
// answer depends on the ACLs and the super users. A token can also have a scope: a list of entries that limits what its holder
// may do.

import type { Failure } from '@millrace/protocol/errors';
import type { Action } from '@millrace/protocol/security/actions';
import type { Principal } from '@millrace/protocol/security/principal';
import type { Requester } from './audit.js';

/** The topics that a principal may describe. */
export interface TopicView {
  /** Views with the same key include the same topics. A change of the ACLs may give a principal another key. */
  readonly key: string;
  /** Uses the current ACLs. */
  includes(topic: string): boolean;
}

/** Decides what principals may do, by the ACLs that this thread knows. Every call is synchronous and cheap. */
export interface Authorizer {
  /** False if security is off. Every action is then allowed. */
  readonly isEnforced: boolean;
  /** Unlike `check`, it neither counts nor audits a denial. Use it to filter listings, where a denial is not an event. */
  allows(principal: Principal, action: Action): boolean;
  /** The entries of the principal's scope that count for an action. */
  scopeFor(principal: Principal, action: Action): Principal['scope'];
  /** False if security is off, and for a super user's token that has a scope. */
  isSuperUser(principal: Principal): boolean;
  /**
   * Returns `undefined` if the action is allowed. Otherwise it counts and audits the denial, and returns the error for the
   * client.
   */
  check(requester: Requester, action: Action): Failure | undefined;
  /** Returns `undefined` if security is off. */
  topicViewOf(principal: Principal): TopicView | undefined;
  /**
   * Calls back after the ACLs or the super users have changed, or there is a new state topic, before this thread starts another
   * request. Anything that outlives its authorization must then be checked again: grants, waiting fetches and subscriptions.
   * Returns a function that ends the calls.
   */
  onChange(callback: () => void): () => void;
}
