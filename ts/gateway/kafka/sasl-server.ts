// The SASL exchanges of one Kafka connection:
//
//   idle ──SaslHandshake──► awaiting ──token──► checking ──► idle, logged in. Another exchange re-authenticates (KIP-368).
//                              ▲                   │ │
//                              └──SCRAM challenge──┘ └─────► closed
//
// During a re-authentication, other requests are served under the previous login.

import { isUtf8 } from 'node:buffer';
import type { Result } from '@millrace/common/result';
import { errorRow, type Failure } from '@millrace/protocol/errors';
import type { SaslMechanism } from '../../model/config/login-config.js';
import type { SystemClock } from '../../model/ports.js';
import type { Authenticator, Login, LoginClient, LoginResult, ScramChallenge } from '../../model/security/login.js';
import { parseBearer, parsePlain } from '../../security/sasl-messages.js';
import type { LoginSettings } from '../../security/settings.js';
import { watchRequest } from '../requests/queue.js';

export interface SaslPorts {
  readonly authenticator: Authenticator;
  readonly settings: Pick<LoginSettings, 'saslMechanisms' | 'requestSizeMax' | 'reauthMsMax'>;
  readonly clock: Pick<SystemClock, 'rawWallMs'>;
}

export type HandshakeOutcome =
  | { readonly kind: 'accepted'; readonly mechanisms: readonly string[] }
  /** The connection must close after the response. */
  | { readonly kind: 'unsupported'; readonly mechanisms: readonly string[]; readonly reason: string }
  | { readonly kind: 'unexpected' };

export type TokenOutcome =
  /** `lifetimeMs` is 0 until the exchange is complete, and for a session without an end. */
  | { readonly kind: 'accepted'; readonly token: Uint8Array; readonly lifetimeMs: number }
  /** The connection must close. */
  | { readonly kind: 'failed'; readonly failure: Failure; readonly reason: string }
  | { readonly kind: 'unexpected' };

interface Awaiting {
  readonly step: 'awaiting';
  readonly mechanism: SaslMechanism;
  /** After version 0 of SaslHandshake, tokens are frames of their own and not Kafka requests. */
  readonly isRaw: boolean;
  readonly challenge?: ScramChallenge;
}

type State = Awaiting | { readonly step: 'idle' | 'checking' | 'closed' };

/** The longest login takes five requests. The limit keeps an unauthenticated client from making the node buffer responses. */
const requestsBeforeLoginMax = 16;
/** Java clients convert the lifetime to nanoseconds, so a huge one would overflow. */
const lifetimeMsMax = 2 ** 31 - 1;

export class SaslServer {
  readonly #host: string;
  readonly #ports: SaslPorts;
  readonly #onLogin: (login: Login) => void;
  #state: State = { step: 'idle' };
  /** A re-authentication must keep the mechanism and the name of the first login. */
  #first: { readonly mechanism: SaslMechanism; readonly name: string } | undefined;
  #requestsCount = 0;

  /** `onLogin` is called before the outcome of the last token is reported. */
  constructor(host: string, ports: SaslPorts, onLogin: (login: Login) => void) {
    this.#host = host;
    this.#ports = ports;
    this.#onLogin = onLogin;
  }

  get expectsRawToken(): boolean {
    return this.#state.step === 'awaiting' && this.#state.isRaw;
  }

  /** Counts a request that precedes the login. Returns false if there have been too many. */
  admitsRequest(): boolean {
    this.#requestsCount += 1;
    return this.#requestsCount <= requestsBeforeLoginMax;
  }

  handshake(requested: string, isRaw: boolean): HandshakeOutcome {
    if (this.#state.step !== 'idle' || (isRaw && this.#first !== undefined)) return { kind: 'unexpected' };
    const mechanisms = this.#first === undefined ? this.#ports.settings.saslMechanisms : [this.#first.mechanism];
    const mechanism = mechanisms.find((enabled) => enabled === requested);
    if (mechanism === undefined) {
      this.close();
      // Text that is not a mechanism's name (RFC 4422) stays out of the log, because it may be a misplaced password.
      const name = /^[A-Z\d_-]{1,20}$/.test(requested) ? requested : '(a name has up to 20 capitals, digits and dashes)';
      return { kind: 'unsupported', mechanisms, reason: `unsupported SASL mechanism ${name}` };
    }
    this.#state = { step: 'awaiting', mechanism, isRaw };
    return { kind: 'accepted', mechanisms };
  }

  /** `bytes` need only be valid during the call. `done` is called exactly once, possibly before this returns. */
  token(bytes: Uint8Array, done: (outcome: TokenOutcome) => void): void {
    const state = this.#state;
    if (state.step !== 'awaiting') {
      done({ kind: 'unexpected' });
      return;
    }
    this.#state = { step: 'checking' };
    // No mechanism accepts an empty message, so the authenticator rejects and reports unreadable ones too.
    const isReadable = bytes.length <= this.#ports.settings.requestSizeMax && isUtf8(bytes);
    const checked = this.#check(state, isReadable ? Buffer.from(bytes).toString() : '');
    watchRequest(checked.then((result) => done(this.#advance(state, result))));
  }

  /** Ends the exchange in progress without a login, and accepts no other. */
  close(): void {
    this.#state = { step: 'closed' };
  }

  async #check({ mechanism, challenge }: Awaiting, message: string): Promise<Result<Progress, Failure>> {
    const { authenticator } = this.#ports;
    if (challenge !== undefined) return challenge.finish(message);
    if (mechanism === 'PLAIN') {
      const { authorizationId = '', name = '', password = '' } = parsePlain(message) ?? {};
      return completed(await authenticator.password(this.#client(authorizationId), name, password));
    }
    if (mechanism === 'OAUTHBEARER') {
      const { authorizationId = '', token = '' } = parseBearer(message) ?? {};
      return completed(await authenticator.token(this.#client(authorizationId), token));
    }
    return authenticator.scram(this.#client(''), mechanism, message);
  }

  #client(authorizationId: string): LoginClient {
    const names = [this.#first?.name, authorizationId === '' ? undefined : `User:${authorizationId}`];
    return { protocol: 'kafka', host: this.#host, expectedNames: names.filter((name) => name !== undefined) };
  }

  #advance(state: Awaiting, result: Result<Progress, Failure>): TokenOutcome {
    if (this.#state.step === 'closed') return { kind: 'unexpected' };
    if (!result.ok) {
      this.close();
      const { error, message = errorRow(error).text } = result.error;
      return { kind: 'failed', failure: result.error, reason: message };
    }
    const token = Buffer.from(result.value.message);
    if ('finish' in result.value) {
      this.#state = { ...state, challenge: result.value };
      return { kind: 'accepted', token, lifetimeMs: 0 };
    }
    this.#state = { step: 'idle' };
    return { kind: 'accepted', token, lifetimeMs: this.#logIn(state.mechanism, result.value.login) };
  }

  /** Returns the session's lifetime for the client. */
  #logIn(mechanism: SaslMechanism, login: Login): number {
    const { settings, clock } = this.#ports;
    const nowMs = clock.rawWallMs();
    const ends = [login.principal.expiresAtMs, settings.reauthMsMax === 0 ? undefined : nowMs + settings.reauthMsMax].filter(
      (endMs) => endMs !== undefined,
    );
    const expiresAtMs = ends.length === 0 ? undefined : Math.min(...ends);
    this.#first = { mechanism, name: login.principal.name };
    this.#onLogin({ ...login, principal: { ...login.principal, expiresAtMs } });
    return expiresAtMs === undefined ? 0 : Math.min(Math.max(1, expiresAtMs - nowMs), lifetimeMsMax);
  }
}

/** Either a challenge, or the login with the server's last message. */
type Progress = ScramChallenge | { readonly login: Login; readonly message: string };

function completed(result: LoginResult): Result<Progress, Failure> {
  return result.ok ? { ok: true, value: { login: result.value, message: '' } } : result;
}
