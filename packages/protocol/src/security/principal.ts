// The identity of a client, as the authorizer, the quotas and the audit log see it.
//
// A user can issue a *scoped token*, which logs in under that user's name but may do only what its *scope* lists. The token's
// *subject* names its holder, such as one customer of the user's application. A *visitor* is an untrusted holder, typically a web
// page, and also gets small limits (visitor.ts). The *gateway* is the node's HTTP and WebSocket server.

import type { AclOperation, ResourcePattern } from './acl.js';
import type { VisitorLimits } from './visitor.js';

/** Something that a scoped token permits. As in an ACL, `read` implies `describe`, and so on. */
export interface ScopeEntry extends ResourcePattern {
  readonly operation: AclOperation;
  /** Limits reading or writing a topic to the records with these keys, in UTF-8, and those that `keyPrefixes` adds. */
  readonly keys?: readonly string[];
  /** Like `keys`, for the keys that start with one of these. End each with a separator, because `user1` also matches `user12`. */
  readonly keyPrefixes?: readonly string[];
  /** Lets a visitor read the past of a state topic. Otherwise it gets only the current rows. */
  readonly history?: boolean;
}

export function isKeyLimited({ keys, keyPrefixes }: ScopeEntry): boolean {
  return keys !== undefined || keyPrefixes !== undefined;
}

/** Every request of a scoped token searches its entries, so their number is limited. */
export const scopeEntriesMax = 100;

/** The identity behind a connection's requests. Immutable: logging in again creates a new one. */
export interface Principal {
  /** Kafka's form, such as `User:alice`. */
  readonly name: string;
  /** The client's IP address, without a port. */
  readonly host: string;
  /** The wall-clock time at which the session ends. The connection's owner enforces it, not the authorizer. */
  readonly expiresAtMs?: number | undefined;
  /**
   * The limits of a scoped token. An action is allowed only if an entry covers it and the current ACLs allow it to `name`.
   * It limits super users too.
   */
  readonly scope?: readonly ScopeEntry[] | undefined;
  /**
   * The holder of a scoped token, as its issuer named it. Quotas, audit events and revocation apply to the pair of `name` and
   * this. ACLs never see it.
   */
  readonly subject?: string | undefined;
  /** Tells visitors without a subject apart. */
  readonly tokenId?: string | undefined;
  /** Set exactly for a visitor. It has the limits that the token sets; the others are those of `defaultVisitorLimits`. */
  readonly visitor?: Partial<VisitorLimits> | undefined;
  /**
   * Set for a client without a login on a Kafka listener. As in Kafka, the rules for everyone then cover it. Any other anonymous
   * client needs a rule that names it, so a copy of the principal that omits this field can only lose permissions.
   */
  readonly isKafkaAnonymous?: boolean | undefined;
}

/** Whether a connection may replace one principal with the other, given that their names are equal. */
export function hasSameLimits(one: Principal, other: Principal): boolean {
  return (
    one.subject === other.subject && JSON.stringify([one.scope, one.visitor]) === JSON.stringify([other.scope, other.visitor])
  );
}

/** The principal of a node's own services, a super user. No client can have it, because no login yields a `Node:` name. */
export const nodePrincipalName = 'Node:services';

/** Starts the name of the principal that all visitors of one rule set's issuer have. No ACL or super user can name it. */
export const visitorPrefix = 'Visitor:';

export const anonymousName = 'User:ANONYMOUS';

/** The principal of a gateway's client that has not logged in. */
export function anonymous(host: string): Principal {
  return { name: anonymousName, host };
}

/** The principal of a Kafka listener's client that has not logged in. */
export function kafkaAnonymous(host: string): Principal {
  return { name: anonymousName, host, isKafkaAnonymous: true };
}

/** The advertised Kafka listeners without SASL. They accept anonymous clients, unless they require a client certificate. */
export function listenersWithoutLogin(nodes: readonly { readonly kafka: readonly string[] }[]): readonly string[] {
  return nodes.flatMap(({ kafka }) => kafka.filter((listener) => !listener.startsWith('SASL_')));
}

/** Splits the value of `super.users`. The separator is a semicolon, because certificate subjects contain commas. */
export function parseSuperUsers(text = ''): readonly string[] {
  return text
    .split(';')
    .map((name) => name.trim())
    .filter((name) => name !== '');
}
