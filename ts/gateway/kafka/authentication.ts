import { hasSameLimits, kafkaAnonymous, type Principal } from '@millrace/protocol/security/principal';
import type { ClientTransport, KafkaProtocol } from '../../model/config/listeners.js';
import type { SystemClock } from '../../model/ports.js';
import type { Authenticator, Login } from '../../model/security/login.js';
import type { LoginSettings } from '../../security/settings.js';
import { SaslServer } from './sasl-server.js';

export interface LoginPorts {
  readonly authenticator: Authenticator;
  readonly settings: LoginSettings;
  readonly clock: SystemClock;
}

export interface IdentityEvents {
  /** The connection has a principal. Not called again after a re-authentication, which changes only the expiry. */
  onPrincipal(principal: Principal): void;
  /** The connection must close at once, without the responses that it is still owed. */
  onEnd(cause: 'rejected' | 'login-timeout' | 'session-ended', reason: string): void;
}

/** A connection's principal and client id. Has the same lifetime as the connection. */
export interface Identity {
  /** `undefined` until the client has authenticated. Once set, it stays set and keeps its name and scope. */
  readonly principal: Principal | undefined;
  /** The client id from the request headers. The client chooses it freely, so it cannot be trusted. */
  clientId: string | undefined;
  /** Absent unless the listener uses SASL. */
  readonly sasl?: SaslServer | undefined;
  /** Called once, when the server knows the connection and can handle its events. */
  open(): void;
  close(): void;
}

export function usesSasl(protocol: KafkaProtocol): boolean {
  return protocol === 'SASL_PLAINTEXT' || protocol === 'SASL_SSL';
}

/** The identity of every connection to a PLAINTEXT listener. */
export function anonymousIdentity(host: string): Identity {
  return { principal: kafkaAnonymous(host), clientId: undefined, open: () => undefined, close: () => undefined };
}

/**
 * The identity of a connection to any other listener. As in Kafka, a SASL listener takes the principal from SASL, even if the
 * client has a certificate. An SSL listener takes it from the certificate, and a client without one is anonymous.
 */
export class SecuredIdentity implements Identity {
  principal: Principal | undefined;
  clientId: string | undefined;
  readonly sasl: SaslServer | undefined;
  readonly #transport: ClientTransport;
  readonly #ports: LoginPorts;
  readonly #events: IdentityEvents;
  /** Cancels the login timeout, or after the login stops watching it. */
  #cancel: (() => void) | undefined;

  constructor(protocol: KafkaProtocol, transport: ClientTransport, ports: LoginPorts, events: IdentityEvents) {
    this.#transport = transport;
    this.#ports = ports;
    this.#events = events;
    this.sasl = usesSasl(protocol) ? new SaslServer(transport.host, ports, (login) => this.#onLogin(login)) : undefined;
  }

  open(): void {
    const { authenticator, settings, clock } = this.#ports;
    const { host, certificate } = this.#transport;
    if (this.sasl !== undefined) {
      const reason = `the client did not log in within ${settings.timeoutMs} ms`;
      this.#cancel = clock.after(settings.timeoutMs, () => this.#end('login-timeout', reason));
    } else if (certificate === undefined) this.#setPrincipal(kafkaAnonymous(host));
    else {
      const login = authenticator.certificate({ protocol: 'kafka', host }, certificate);
      if (login.ok) this.#onLogin(login.value);
      else this.#end('rejected', "the client's certificate was not accepted");
    }
  }

  close(): void {
    this.#cancel?.();
    this.sasl?.close();
  }

  #onLogin(login: Login): void {
    // Waiting fetches were authorized under the old scope. They would go on reading after the old token has expired.
    if (this.principal !== undefined && !hasSameLimits(this.principal, login.principal)) {
      this.#end('session-ended', 'the new token has another scope; the client must reconnect');
      return;
    }
    this.#cancel?.();
    this.#cancel = this.#ports.authenticator.watch(login, ({ error, message }) => this.#end('session-ended', message ?? error));
    this.#setPrincipal(login.principal);
  }

  #setPrincipal(principal: Principal): void {
    const isFirst = this.principal === undefined;
    this.principal = principal;
    if (isFirst) this.#events.onPrincipal(principal);
  }

  #end(...event: Parameters<IdentityEvents['onEnd']>): void {
    this.close();
    this.#events.onEnd(...event);
  }
}
