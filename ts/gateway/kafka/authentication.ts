import { assert } from '../../model/assert.js';
import type { Encodable } from '../../wire/kafka/field.js';
import type { saslHandshake } from '../../wire/kafka/schema/17-sasl-handshake.js';
import type { saslAuthenticate } from '../../wire/kafka/schema/36-sasl-authenticate.js';

/** The authenticated identity behind a connection's requests. */
export interface Principal {
  readonly name: string;
}

type HandshakeReply = Encodable<(typeof saslHandshake)['response']['fields']>;
export type TokenReply = Encodable<(typeof saslAuthenticate)['response']['fields']>;

/** The result of one SASL step. */
interface Step<Reply> {
  readonly reply: Reply;
  readonly next: Authentication;
  /** If set, the connection is closed for this reason after the reply is sent. */
  readonly end?: string;
}

/**
 * State of a SASL exchange. Immutable: each step returns the next state, so all connections of a listener can share the
 * initial state.
 */
export interface Authentication {
  /** `undefined` until the client has authenticated. Once set, it stays set. */
  readonly principal: Principal | undefined;
  /** Handles SaslHandshake, in which the client selects a mechanism. */
  handshake(mechanism: string): Step<HandshakeReply>;
  token(bytes: Uint8Array): Step<TokenReply>;
}

/** A connection's authentication state and client id. Has the same lifetime as the connection. */
export class Identity {
  #authentication: Authentication;
  readonly #onAuthenticated: () => void;
  /** The client id from the request headers. The client chooses it freely, so it cannot be trusted. */
  clientId: string | undefined;

  /**
   * `onAuthenticated` is called when the client authenticates. It is not called if the initial state already has a
   * principal.
   */
  constructor(initial: Authentication, onAuthenticated: () => void) {
    this.#authentication = initial;
    this.#onAuthenticated = onAuthenticated;
  }

  get principal(): Principal | undefined {
    return this.#authentication.principal;
  }

  /** Applies one SASL step. `respond` and `end` belong to the request that carries the step. */
  applyStep<Reply>(
    step: (authentication: Authentication) => Step<Reply>,
    respond: (reply: Reply, sent?: () => void) => void,
    close: (reason: string) => void,
  ): void {
    const wasAuthenticated = this.principal !== undefined;
    const { reply, next, end: reason } = step(this.#authentication);
    const isAuthenticated = next.principal !== undefined;
    assert(isAuthenticated || !wasAuthenticated, 'an authenticated connection stays authenticated: the fast path relies on it');
    this.#authentication = next;
    if (isAuthenticated && !wasAuthenticated) this.#onAuthenticated();
    respond(reply, reason === undefined ? undefined : () => close(reason));
  }
}
