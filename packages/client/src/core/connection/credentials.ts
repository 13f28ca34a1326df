import type { Clock } from '@millrace/common/clock';
import { messageOf } from '@millrace/common/result';
import type { Credentials } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { aString, checkOptions, rule } from '../arguments.js';
import { AuthenticationError, invalidArgument, timedOut } from '../errors.js';

/** Returns a JWT. It is called for the first connection, shortly before each token expires, and again after any failure. */
export type TokenProvider = () => string | Promise<string>;

export type AuthOptions = { readonly username: string; readonly password: string } | { readonly token: string | TokenProvider };

/** These rules never quote the value that they reject, because it may be a secret. */
export const anAuthOption = rule('an object', () => true);

export function checkAuthOptions(auth: AuthOptions): void {
  const { username, password, token } = Object(auth) as Readonly<Record<string, unknown>>;
  const isToken = (typeof token === 'string' && token !== '') || typeof token === 'function';
  if (!isToken && (typeof username !== 'string' || typeof password !== 'string'))
    throw invalidArgument('connect: auth must have a username and a password, or a token that is a string or a function');
  if (!isToken) checkOptions('connect: auth', auth, { username: aString, password: aString });
  else if (Object.keys(auth).length > 1) throw invalidArgument('connect: auth must have nothing besides its token');
}

/** The credentials that all connections of one client share, so that a token is fetched once however many of them need it. */
export class CredentialSource {
  readonly #provider: TokenProvider | undefined;
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  #current: Draft<Credentials> | undefined;
  #fetching: Promise<Draft<Credentials>> | undefined;
  /** Resolves the latest fetch. */
  #resolve: ((credentials: Draft<Credentials>) => void) | undefined;

  /** A call of a token provider fails after `timeoutMs`. A later result is still used if no other token has arrived. */
  constructor(auth: AuthOptions, clock: Clock, timeoutMs: number) {
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
    if (!('token' in auth)) this.#current = { password: { username: auth.username, password: auth.password } };
    else if (typeof auth.token === 'string') this.#current = { token: auth.token };
    else this.#provider = auth.token;
  }

  get isRenewable(): boolean {
    return this.#provider !== undefined;
  }

  /** `undefined` if a token must be fetched first. */
  get current(): Draft<Credentials> | undefined {
    return this.#current;
  }

  async get(): Promise<Draft<Credentials>> {
    if (this.#current !== undefined) return this.#current;
    this.#fetching ??= this.#fetch().finally(() => {
      this.#fetching = undefined;
    });
    return this.#fetching;
  }

  /** Makes the next `get` fetch a new token, unless these credentials have been replaced already. */
  discard(credentials: Draft<Credentials> | undefined): void {
    if (this.isRenewable && credentials === this.#current) this.#current = undefined;
  }

  async #fetch(): Promise<Draft<Credentials>> {
    let cancel: (() => void) | undefined;
    try {
      return await new Promise((resolve, reject) => {
        this.#resolve = resolve;
        cancel = this.#clock.after(this.#timeoutMs, () => reject(timedOut('the call', this.#timeoutMs).reason));
        Promise.resolve(this.#provider?.()).then((token) => {
          // A provider may return an HTTP error page by mistake. That can be so large that the node would close the connection
          // without reporting an invalid token.
          if (typeof token !== 'string' || !/^[\w.=+/-]{1,65536}\s?\s?$/.test(token)) return reject('it did not return a JWT');
          this.#current ??= { token: token.trim() };
          this.#resolve?.(this.#current);
        }, reject);
      });
    } catch (cause) {
      const message = `the token provider failed: ${messageOf(cause)}`;
      throw Object.assign(new AuthenticationError('authentication-failed', message, true), { cause });
    } finally {
      cancel?.();
    }
  }
}
