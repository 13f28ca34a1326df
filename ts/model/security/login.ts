// The interface through which Kafka, WebSocket and HTTP connections log in. ts/security/authenticator.ts implements it.
//
// A token's scope is a list of entries that limits what its holder may do. A visitor is the holder of such a limited token,
// typically a web page, and the token's subject names that end user. A rule set is stored in the cluster, and turns the claims of
// a token into a scope.

import type { Result } from '@millrace/common/result';
import type { RuleSet } from '@millrace/protocol/admin/generated/api';
import type { Failure } from '@millrace/protocol/errors';
import type { ScramMechanism } from '@millrace/protocol/security/credentials';
import type { Principal } from '@millrace/protocol/security/principal';
import type { IssuedToken, TokenLimits } from '@millrace/protocol/security/token-limits';
import type { ClientCertificate } from '../config/listeners.js';
import type { Requester } from './audit.js';

/** `password` is SASL PLAIN or its equivalent in another protocol, and `token` is a JWT, as in SASL OAUTHBEARER. */
export const loginMechanisms = ['password', 'SCRAM-SHA-256', 'SCRAM-SHA-512', 'token', 'certificate'] as const;
export type LoginMechanism = (typeof loginMechanisms)[number];

/** The origin of an attempt to log in. */
export interface LoginClient {
  readonly protocol: Requester['protocol'];
  /** The client's IP address. Failed attempts are limited by it, so it must come from the socket. */
  readonly host: string;
  /**
   * Set if the credentials accompany every request, as in HTTP. Successes are then not counted, and a repeated one is audited
   * only every ten minutes.
   */
  readonly isPerRequest?: boolean;
  /** The login fails unless its principal has each of these names. A connection that logs in again passes its current one. */
  readonly expectedNames?: readonly string[];
  /**
   * Set if a Connect worker forwards its caller's credentials. Failed attempts are then counted against `origin` instead of
   * `host`.
   */
  readonly relay?: { readonly via: Requester['via']; readonly origin: string };
}

/**
 * A successful login. It lasts until its principal expires, its user is deleted or gets another password, or its token is
 * revoked.
 */
export interface Login {
  readonly principal: Principal;
  readonly mechanism: LoginMechanism;
  /** The stored user behind the login. Absent for certificates and for the tokens of an identity provider. */
  readonly user?: { readonly name: string; readonly id: string } | undefined;
  /** Set for a visitor's token, which outlasts changes of the password. It is checked instead of `user.id`. */
  readonly userFirstId?: string | undefined;
  /** Identifies the signing key, if the login used a token that this cluster issued. */
  readonly tokenKeyId?: string | undefined;
  /** Set for the cluster's tokens, and for others with a subject. A `Revocation` applies if its time is greater than this. */
  readonly issuedAfterMs?: number | undefined;
  /** The rules that gave the scope, and why some granted nothing. The login ends when they change. */
  readonly rules?: { readonly set: RuleSet; readonly notes: readonly string[] } | undefined;
  /** Set for a token with a scope that was issued without `allowKafka`. */
  readonly isGatewayOnly?: true | undefined;
}

/**
 * A failure is one of:
 * - `authentication-failed`: the credentials are wrong. The message never reveals whether a user exists.
 * - `too-many-logins`: the client has failed too often, so its credentials were not checked.
 * - `overloaded`: the credentials could not be checked now.
 */
export type LoginResult = Result<Login, Failure>;

/** The server's side of a SCRAM exchange, after the client's first message. */
export interface ScramChallenge {
  /** The server's first message. */
  readonly message: string;
  /** Checks the client's final message, and returns the server's. It can succeed only once. */
  finish(clientFinal: string): Promise<Result<{ readonly login: Login; readonly message: string }, Failure>>;
}

export interface TokenRequest extends TokenLimits {
  /** Defaults to 15 minutes. It is cut to `token.max.lifetime.ms`, and to the remaining time of the issuing login. */
  readonly lifetimeMs?: number | undefined;
  /** Lets a token with a scope log in on Kafka listeners too. One without a scope always can. */
  readonly allowKafka?: boolean | undefined;
}

/**
 * Turns credentials into logins, for every protocol. It limits, delays, counts, logs and audits failed attempts, so callers
 * do none of that. Arguments may be any strings. No promise rejects. Each data thread has one.
 */
export interface Authenticator {
  password(client: LoginClient, name: string, password: string): Promise<LoginResult>;
  scram(client: LoginClient, mechanism: ScramMechanism, clientFirst: string): Promise<Result<ScramChallenge, Failure>>;
  /** Accepts the JWTs of the rule sets' issuers and of the OAuth provider, and those from `issueToken` on any node. */
  token(client: LoginClient, token: string): Promise<LoginResult>;
  /** Checks a token without logging in. The error is the reason that a login would give. */
  inspectToken(host: string, token: string): Promise<Result<Login, string>>;
  /** Why the login has ended, or `undefined` while it is valid. */
  endMessage(login: Login): string | undefined;
  certificate(client: LoginClient, certificate: ClientCertificate): LoginResult;
  /**
   * Calls `onEnd` once, with a `session-ended` failure, when the login ends. It is never called before this returns. Every
   * connection that outlives one request must watch its login, and then close. Returns a function that stops watching.
   */
  watch(login: Login, onEnd: (failure: Failure) => void): () => void;
  /**
   * Issues a token for the login's own principal. A token can never do more than its issuer, so the caller must check a
   * permission only if the request names a subject. A login with a scope cannot issue tokens. The token ends when its user is
   * deleted. Unless it is a visitor's, it also ends when the user gets another password.
   */
  issueToken(login: Login, origin: Omit<Requester, 'principal'>, request: TokenRequest): Promise<Result<IssuedToken, Failure>>;
}
