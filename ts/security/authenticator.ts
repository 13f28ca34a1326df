// The one entry point for logins over Kafka, WebSocket and HTTP. passwords.ts and tokens.ts check the credentials, and a client
// certificate is mapped to a user here. This file adds what all mechanisms share: the delay after a failure, the metrics and the
// audit log. sessions.ts ends a login later, when it expires or is revoked.

import { assert } from '@millrace/common/assert';
import { sleep } from '@millrace/common/async';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { ScramMechanism } from '@millrace/protocol/security/credentials';
import { type Principal, visitorPrefix } from '@millrace/protocol/security/principal';
import type { IssuedToken } from '@millrace/protocol/security/token-limits';
import type { ClusterCommands } from '../cluster/node/admin-commands.js';
import type { ClientCertificate } from '../model/config/listeners.js';
import { type PrincipalMapping, parsePrincipalMapping } from '../model/config/principal-mapping.js';
import { LogDeduplicator } from '../model/log-dedup.js';
import type { DebugLog, SystemClock } from '../model/ports.js';
import type { AuditLog, Requester } from '../model/security/audit.js';
import type {
  Authenticator,
  Login,
  LoginClient,
  LoginMechanism,
  LoginResult,
  ScramChallenge,
  TokenRequest,
} from '../model/security/login.js';
import { certificateNameLengthMax, principalNameError } from '../model/security/users.js';
import { createFailureMemory, FailureLimiter } from './failure-limiter.js';
import type { FairQueue } from './fair-queue.js';
import { KeySet, readKeySet } from './key-set.js';
import { Passwords } from './passwords.js';
import { type Attempt, invalid, type Rejection } from './rejection.js';
import { RuleSetKeys } from './rule-set-keys.js';
import { type SessionEndReason, Sessions, sessionEndMessages } from './sessions.js';
import type { LoginSettings } from './settings.js';
import { TokenIssuer } from './token-issuer.js';
import { Tokens, type TokensPorts } from './tokens.js';

export const loginOutcomes = ['succeeded', 'failed', 'throttled', 'unavailable'] as const;
type LoginOutcome = (typeof loginOutcomes)[number];

export interface LoginCounts {
  login(mechanism: LoginMechanism, outcome: LoginOutcome): void;
  sessionEnded(reason: SessionEndReason): void;
  keySetFailed(): void;
}

export interface AuthenticatorPorts extends Pick<TokensPorts, 'cluster'> {
  readonly commands: Pick<ClusterCommands, 'createTokenKey'>;
  readonly clock: SystemClock;
  /** The thread's queue for PBKDF2. */
  readonly hashing: FairQueue;
  readonly audit: AuditLog;
  readonly log: DebugLog;
  readonly count: LoginCounts;
}

/**
 * A client that logs in with every request is audited once per interval. It is audited again sooner if more than
 * `perRequestLoginsMax` other clients log in meanwhile.
 */
const perRequestAuditMs = 600_000;
const perRequestLoginsMax = 10_000;
const otherUser = 'the credentials belong to another user than the earlier login or the authorization ID';
const gatewayOnly =
  'a token with a scope works only on the gateway; for Kafka clients, issue it with allowKafka (millrace token create --allow-kafka)';

/** One data thread's authenticator. It passes each attempt to its mechanism, and reports the outcome. */
export class NodeAuthenticator implements Authenticator {
  readonly #ports: AuthenticatorPorts;
  readonly #failureDelayMs: number;
  readonly #nameOfSubject: PrincipalMapping;
  readonly #passwords: Passwords;
  readonly #tokens: Tokens;
  readonly #sessions: Sessions;
  readonly #issuer: TokenIssuer;
  readonly #auditedLogins: LogDeduplicator;

  constructor(settings: LoginSettings, ports: AuthenticatorPorts) {
    const { cluster, clock, hashing, count } = ports;
    const { failureMemory = createFailureMemory(), provider } = settings;
    const mapping = parsePrincipalMapping(settings.principalMappingRules);
    assert(mapping.ok, 'the principal mapping rules were validated with the other settings');
    this.#ports = ports;
    this.#failureDelayMs = settings.failureDelayMs;
    this.#nameOfSubject = mapping.value;
    this.#auditedLogins = new LogDeduplicator(clock, perRequestLoginsMax, perRequestAuditMs);
    const limiter = new FailureLimiter(failureMemory, settings.failuresPerMinuteMax, clock);
    this.#passwords = new Passwords(cluster.view.security, limiter, hashing);
    this.#tokens = new Tokens(settings.tokenLifetimeMsMax, {
      cluster,
      clock,
      provider: provider && { ...provider, keys: keySetOf(provider.refreshMs, () => readKeySet(provider.keySetUrl), ports) },
      ruleSetKeys: new RuleSetKeys((refreshMs, read) => keySetOf(refreshMs, read, ports)),
    });
    this.#sessions = new Sessions(cluster.view.security, clock, count.sessionEnded);
    this.#issuer = new TokenIssuer(settings, { ...ports, tokens: this.#tokens, sessions: this.#sessions });
  }

  password(client: LoginClient, name: string, password: string): Promise<LoginResult> {
    return this.#attempt(client, 'password', () => this.#passwords.check(client.relay?.origin ?? client.host, name, password));
  }

  token(client: LoginClient, token: string): Promise<LoginResult> {
    return this.#attempt(client, 'token', () => this.#tokens.verify(client.relay?.origin ?? client.host, token));
  }

  async inspectToken(host: string, token: string): Promise<Result<Login, string>> {
    const login = await this.#tokens.verify(host, token);
    if (!login.ok) return failed(login.error.reason);
    const ended = this.endMessage(login.value);
    return ended === undefined ? login : failed(ended);
  }

  endMessage(login: Login): string | undefined {
    const ended = this.#sessions.endReason(login);
    return ended && sessionEndMessages[ended];
  }

  async scram(client: LoginClient, mechanism: ScramMechanism, clientFirst: string): Promise<Result<ScramChallenge, Failure>> {
    const exchange = this.#passwords.beginScram(client.host, mechanism, clientFirst);
    if (!exchange.ok) {
      await this.#attempt(client, mechanism, () => exchange);
      return failed(exchange.error.failure);
    }
    const finish: ScramChallenge['finish'] = async (clientFinal) => {
      let message = '';
      const login = await this.#attempt(client, mechanism, () => {
        const finished = exchange.value.finish(clientFinal);
        if (!finished.ok) return finished;
        message = finished.value.message;
        return ok(finished.value.login);
      });
      return login.ok ? ok({ login: login.value, message }) : login;
    };
    return ok({ message: exchange.value.serverFirst, finish });
  }

  certificate(client: LoginClient, { subject, expiresAtMs }: ClientCertificate): LoginResult {
    const name = this.#nameOfSubject(subject);
    if (name === undefined || principalNameError(name, certificateNameLengthMax) !== undefined) {
      const reason = `ssl.principal.mapping.rules gives no valid username for ${subject.slice(0, certificateNameLengthMax)}`;
      return this.#conclude(client, 'certificate', invalid(reason));
    }
    const principal = { name: `User:${name}`, host: client.host, expiresAtMs };
    return this.#conclude(client, 'certificate', ok({ principal, mechanism: 'certificate' }));
  }

  watch(login: Login, onEnd: (failure: Failure) => void): () => void {
    return this.#sessions.watch(login, onEnd);
  }

  deferEnd(principal: Principal, change: Promise<unknown>): void {
    this.#sessions.deferEnd(principal, change);
  }

  issueToken(login: Login, origin: Omit<Requester, 'principal'>, request: TokenRequest): Promise<Result<IssuedToken, Failure>> {
    return this.#issuer.issue(login, origin, request);
  }

  /** The delay counts from the start of the attempt, so it also hides how long the check took. */
  async #attempt(
    client: LoginClient,
    mechanism: LoginMechanism,
    check: () => Attempt<Login> | Promise<Attempt<Login>>,
  ): Promise<LoginResult> {
    const { clock } = this.#ports;
    const failAtMs = clock.monotonicMs() + this.#failureDelayMs;
    const result = this.#conclude(client, mechanism, await check());
    const delayMs = failAtMs - clock.monotonicMs();
    if (!result.ok && delayMs > 0) await sleep(clock, delayMs);
    return result;
  }

  #conclude(client: LoginClient, mechanism: LoginMechanism, attempt: Attempt<Login>): LoginResult {
    if (!attempt.ok) return this.#reject(client, mechanism, attempt.error);
    const ended = this.#sessions.endReason(attempt.value);
    const { principal, user } = attempt.value;
    const { name, subject, expiresAtMs } = principal;
    const holder = subject === undefined ? {} : { name: name.replace(/^User:/, ''), subject };
    if (ended !== undefined) return this.#conclude(client, mechanism, invalid(sessionEndMessages[ended], holder));
    const { protocol, host, relay, isPerRequest, expectedNames = [] } = client;
    if (protocol === 'kafka' && attempt.value.isGatewayOnly) return this.#conclude(client, mechanism, invalid(gatewayOnly));
    if (expectedNames.some((each) => each !== name)) return this.#conclude(client, mechanism, invalid(otherUser));
    if (isPerRequest !== true) this.#ports.count.login(mechanism, 'succeeded');
    // Visitors are end users with limited tokens. Their many logins would push all others out of the audit log, so they are only
    // counted.
    if (principal.visitor !== undefined) return attempt;
    // The key includes the user's ID, which changes with the password, and the expiry time, which distinguishes tokens and
    // certificates.
    if (isPerRequest && !this.#auditedLogins.isNew([host, relay?.origin, mechanism, user?.id, expiresAtMs, name].join(), ''))
      return attempt;
    this.#ports.audit.record({ type: 'login', protocol, mechanism, host, principal: name, via: relay?.via });
    return attempt;
  }

  #reject(
    { protocol, host, relay }: LoginClient,
    mechanism: LoginMechanism,
    { failure, reason, name, subject }: Rejection,
  ): LoginResult {
    const { count, audit, log } = this.#ports;
    const principal = name === undefined || (subject !== undefined && name.startsWith(visitorPrefix)) ? name : `User:${name}`;
    count.login(mechanism, outcomeOf(failure));
    audit.record({ type: 'login', protocol, mechanism, host, principal, subject, via: relay?.via, failure: reason });
    log.info({ client: host, protocol, mechanism, principal, subject, reason }, 'login failed');
    return failed(failure);
  }
}

function outcomeOf({ error }: Failure): LoginOutcome {
  if (error === 'authentication-failed') return 'failed';
  return error === 'too-many-logins' ? 'throttled' : 'unavailable';
}

function keySetOf(refreshMs: number, read: () => Promise<unknown>, { clock, count, log }: AuthenticatorPorts): KeySet {
  const onLoadFailed = (reason: string) => {
    count.keySetFailed();
    log.info({ reason }, "could not load an identity provider's keys; check its rule set, or sasl.oauthbearer.jwks.endpoint.url");
  };
  return new KeySet(refreshMs, { clock, read, onLoadFailed });
}
