// Lets native code serve produce and fetch requests by itself, on the *fast path*, although only TypeScript can evaluate ACLs. A
// connection's first request for a topic goes to TypeScript, on the *slow path*. If it is allowed, the handler gives the
// connection a *grant*: the permission to read or write that topic on the fast path.
//
// A *visitor* is the holder of a limited token, typically a web page. Its grant to write also has rules for the records, and is
// for a limited number of them.

import { actions } from '@millrace/protocol/security/actions';
import type { Principal } from '@millrace/protocol/security/principal';
import type { TopicRoute, VisitorRules } from '../../model/ports.js';
import type { Authorizer } from '../../model/security/authorizer.js';
import type { FastPath, FastPathConnection } from '../../native/fast-path.js';

export type { FastPathConnection };

export type TopicAccess = 'read' | 'write';
export type GrantedTopic = Pick<TopicRoute, 'name' | 'topicId'>;

/** One connection's grants. They end with the connection. */
export interface ConnectionGrants {
  /** Call after a produce or fetch on the slow path. Grants those of the topics that the current principal may use unchecked. */
  offer(access: TopicAccess, topics: Iterable<GrantedTopic>): void;
  /** Call after a batch of a visitor has passed its checks. `producerId` must belong to `principal`. The grant is for so many records. */
  offerVisitor(
    principal: Principal,
    topic: GrantedTopic,
    rules: VisitorRules,
    producerId: number | undefined,
    recordsCount: number,
  ): void;
  /** Call whenever the connection's principal changes or its session ends. */
  revoke(): void;
}

/** For an in-process connection, or with security off. */
export const noGrants: ConnectionGrants = { offer: () => undefined, offerVisitor: () => undefined, revoke: () => undefined };

/**
 * Issues the grants that the fast path spends (native/src/fast_path/grants.rs), for both protocols of one thread. A change of
 * the ACLs revokes all of them, and each connection earns its own again with one request on the slow path.
 */
export class FastPathGrants {
  readonly #fastPath: FastPath;
  readonly #authorizer: Authorizer;
  readonly #wake: () => void;

  /** Must be created before the first connection is accepted. `wake` schedules a tick of the Kafka sockets. */
  constructor(fastPath: FastPath, authorizer: Authorizer, wake: () => void) {
    this.#fastPath = fastPath;
    this.#authorizer = authorizer;
    this.#wake = wake;
    if (!authorizer.isEnforced) return;
    fastPath.binding.requireGrants();
    authorizer.onChange(() => {
      fastPath.binding.revokeAllGrants();
      wake();
    });
  }

  /** `principalOf` is read at each offer, because a request may have waited while its connection logged in again. */
  of(connection: FastPathConnection, principalOf: () => Principal | undefined): ConnectionGrants {
    if (!this.#authorizer.isEnforced) return noGrants;
    return {
      offer: (access, topics) => this.#offer(connection, principalOf(), access, topics),
      offerVisitor: (principal, { name, topicId }, rules, producerId, recordsCount) => {
        if (principal === principalOf() && this.#authorizer.allows(principal, actions.produceKeys(name)))
          this.#fastPath.grantVisitor(connection, topicId, rules, producerId, recordsCount);
      },
      revoke: () => {
        this.#fastPath.revokeGrants(connection);
        this.#wake();
      },
    };
  }

  #offer(
    connection: FastPathConnection,
    principal: Principal | undefined,
    access: TopicAccess,
    topics: Iterable<GrantedTopic>,
  ): void {
    if (principal === undefined || (access === 'write' && principal.visitor !== undefined)) return;
    const actionOn = access === 'write' ? actions.produce : actions.consume;
    const allowed = [...new Set(topics)].filter(({ name }) => this.#authorizer.allows(principal, actionOn(name)));
    if (allowed.length > 0)
      this.#fastPath.grant(
        connection,
        access,
        allowed.map(({ topicId }) => topicId),
      );
  }
}
