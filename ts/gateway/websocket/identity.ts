import type { Failure } from '@millrace/protocol/errors';
import type { Identity, Credentials as WireCredentials } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { authorOf } from '@millrace/protocol/security/author';
import { anonymous, hasSameLimits } from '@millrace/protocol/security/principal';
import type { ClientTransport } from '../../model/config/listeners.js';
import {
  type Caller,
  type CallerResult,
  type Credentials,
  callerWithCredentials,
  callerWithoutCredentials,
} from '../authorization/caller.js';
import type { Operations } from '../operations/operations.js';
import { watchRequest } from '../requests/queue.js';

type IdentityPorts = Pick<Operations, 'authorizer' | 'authenticator' | 'node' | 'clock'>;

export interface IdentityEvents {
  /** The ACLs have changed, so everything that the connection has running must be checked again. */
  onAclsChanged(): void;
  /** The login has ended, and the connection must close. */
  onSessionEnded(failure: Failure): void;
}

const otherScope: Failure = {
  error: 'session-ended',
  message: 'the new token has another scope or subject; reconnect to use it',
};

/**
 * The principal of one WebSocket connection. After Hello its name, subject and scope never change, so whatever was authorized
 * stays so until the ACLs change or the login ends.
 */
export class ConnectionIdentity {
  readonly #ports: IdentityPorts;
  readonly #transport: ClientTransport;
  readonly #events: IdentityEvents;
  #caller: Caller | undefined;
  #stopWatchingLogin: (() => void) | undefined;
  #stopWatchingAcls: (() => void) | undefined;
  #isClosed = false;

  constructor(ports: IdentityPorts, transport: ClientTransport, events: IdentityEvents) {
    this.#ports = ports;
    this.#transport = transport;
    this.#events = events;
  }

  get caller(): Caller {
    this.#caller ??= { principal: anonymous(this.#transport.host) };
    return this.#caller;
  }

  /** What the client is told about its login. `undefined` if security is off. */
  get description(): Draft<Identity> | undefined {
    if (!this.#ports.authorizer.isEnforced) return undefined;
    const { name, expiresAtMs, visitor } = this.caller.principal;
    const expiresInMs = expiresAtMs && Math.max(0, Math.floor(expiresAtMs - this.#ports.clock.wallMs()));
    return {
      principal: name,
      expiresInMs: expiresInMs && Math.min(expiresInMs, Number.MAX_SAFE_INTEGER),
      isVisitor: visitor !== undefined,
      author: visitor && authorOf(this.caller.principal).author,
    };
  }

  /** Handles Hello. `done` is called before this returns, unless there are credentials to check. */
  logIn(wire: WireCredentials | null, done: (failure: Failure | undefined) => void): void {
    const rejection = this.#transport.isInProcess ? undefined : this.#ports.node.clientRejection();
    if (rejection !== undefined || !this.#ports.authorizer.isEnforced) {
      done(rejection);
      return;
    }
    const { host } = this.#transport;
    const client = { protocol: 'websocket', host } as const;
    const finish = (result: CallerResult) => done(result.ok ? this.#adopt(result.value) : result.error);
    if (wire === null) finish(callerWithoutCredentials(this.#ports, client, this.#transport));
    else watchRequest(callerWithCredentials(this.#ports, client, credentialsOf(wire)).then(finish));
  }

  /** Replaces the login with that of a newer token. */
  async refresh(token: string): Promise<Failure | undefined> {
    if (!this.#ports.authorizer.isEnforced) return { error: 'security-disabled' };
    const rejection = this.#ports.node.clientRejection();
    if (rejection !== undefined) return rejection;
    const { name, host } = this.caller.principal;
    const result = await callerWithCredentials(this.#ports, { protocol: 'websocket', host, expectedNames: [name] }, { token });
    if (!result.ok) return result.error;
    if (hasSameLimits(this.caller.principal, result.value.principal)) return this.#adopt(result.value);
    this.#events.onSessionEnded(otherScope);
    return otherScope;
  }

  close(): void {
    this.#isClosed = true;
    this.#stopWatchingLogin?.();
    this.#stopWatchingAcls?.();
  }

  #adopt(caller: Caller): undefined {
    if (this.#isClosed) return;
    const { authenticator, authorizer } = this.#ports;
    this.#caller = caller;
    this.#stopWatchingLogin?.();
    this.#stopWatchingLogin =
      caller.login && authenticator.watch(caller.login, (failure) => this.#events.onSessionEnded(failure));
    this.#stopWatchingAcls ??= authorizer.onChange(() => this.#events.onAclsChanged());
  }
}

/** A kind that this version does not know becomes an empty token, which is rejected. */
function credentialsOf(wire: WireCredentials): Credentials {
  if (wire.kind === 'password') return { username: wire.password.username, password: wire.password.password };
  return { token: wire.kind === 'token' ? wire.token : '' };
}
