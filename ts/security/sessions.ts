import type { Failure } from '@millrace/protocol/errors';
import type { Principal } from '@millrace/protocol/security/principal';
import type { SystemClock } from '../model/ports.js';
import type { Login } from '../model/security/login.js';
import { revocationKey, revokedAtMs, type SecurityChange, type SecurityView } from '../model/security/tables.js';
import { findUser, secretNames } from '../model/security/users.js';
import { tokenKeyIdOf } from './tokens.js';

export const sessionEndReasons = ['expired', 'user-deleted', 'password-changed', 'token-revoked'] as const;
export type SessionEndReason = (typeof sessionEndReasons)[number];

export const sessionEndMessages: Readonly<Record<SessionEndReason, string>> = {
  expired: 'the session has expired',
  'user-deleted': 'the user was deleted',
  'password-changed': "the user's password was changed",
  'token-revoked': 'the token was revoked',
};

/** Timers follow the monotonic clock and expiry the wall clock, so a long wait is split to notice when they drift apart. */
const waitMsMax = 60_000;

/** The delay before the connection of an ended login is closed, so that it can still send a response that is ready. */
const responseMs = 250;

interface Session {
  readonly login: Login;
  readonly onEnd: (failure: Failure) => void;
  cancelTimer: (() => void) | undefined;
}

/** Ends the logins of one thread's connections when they expire, or when the metadata no longer supports them. */
export class Sessions {
  readonly #security: SecurityView;
  readonly #clock: SystemClock;
  readonly #countEnded: (reason: SessionEndReason) => void;
  readonly #sessions = new Set<Session>();
  readonly #ownChanges = new WeakMap<Principal, Promise<unknown>>();

  constructor(security: SecurityView, clock: SystemClock, countEnded: (reason: SessionEndReason) => void) {
    this.#security = security;
    this.#clock = clock;
    this.#countEnded = countEnded;
    security.onChange((changes) => this.#onChange(changes));
  }

  /** Returns `undefined` while the login is valid. */
  endReason({ principal, user, tokenKeyId, issuedAfterMs = 0 }: Login): SessionEndReason | undefined {
    const { tables } = this.#security;
    if (principal.expiresAtMs !== undefined && this.#msUntil(principal.expiresAtMs) <= 0) return 'expired';
    const id = user && findUser(tables, user.name)?.id;
    if (id !== user?.id) return id === undefined ? 'user-deleted' : 'password-changed';
    const { name, subject } = principal;
    if (subject !== undefined && revokedAtMs(tables, name, subject) > issuedAfterMs) return 'token-revoked';
    // Revoking all tokens replaces the cluster's signing key, so a token that names another key is revoked.
    return tokenKeyId !== undefined && tokenKeyId !== tokenKeyIdOf(tables) ? 'token-revoked' : undefined;
  }

  /**
   * Calls `onEnd` once when the login ends, but never before this method has returned. The caller must call the returned function
   * when its connection closes or gets another login.
   */
  watch(login: Login, onEnd: (failure: Failure) => void): () => void {
    const session: Session = { login, onEnd, cancelTimer: undefined };
    this.#sessions.add(session);
    // A login that has ended already is reported in a microtask, so that the caller can first finish setting up its connection.
    if (this.endReason(login) === undefined) this.#awaitExpiry(session);
    else queueMicrotask(() => this.#review(session));
    return () => this.#remove(session);
  }

  /**
   * Keeps the session of this principal object open until its client has the result of a change to its own user. Otherwise a
   * change of one's own password would look like a failure. Further changes do not prolong the wait once it has begun.
   */
  deferEnd(principal: Principal, change: Promise<unknown>): void {
    // A change that fails must not keep the session open.
    this.#ownChanges.set(
      principal,
      change.catch(() => undefined),
    );
  }

  #onChange(changes: readonly SecurityChange[]): void {
    const names = new Set(changes.filter(({ table }) => table === 'users').map(({ key }) => key));
    const hasNewKey = changes.some(({ table, key }) => table === 'secrets' && key === secretNames.tokenKey);
    const revoked = new Set(changes.filter(({ table }) => table === 'revocations').map(({ key }) => key));
    if (names.size === 0 && !hasNewKey && revoked.size === 0) return;
    for (const session of [...this.#sessions]) {
      const { principal, user, tokenKeyId } = session.login;
      const isRevoked = principal.subject !== undefined && revoked.has(revocationKey(principal.name, principal.subject));
      if (isRevoked || (user !== undefined && names.has(user.name)) || (hasNewKey && tokenKeyId !== undefined))
        this.#review(session);
    }
  }

  /** Ends the session if its login is no longer valid, and otherwise goes on waiting for its expiry. */
  #review(session: Session): void {
    if (!this.#sessions.has(session)) return;
    const reason = this.endReason(session.login);
    if (reason === undefined) {
      this.#awaitExpiry(session);
      return;
    }
    const ownChange = reason === 'expired' ? undefined : this.#ownChanges.get(session.login.principal);
    if (ownChange === undefined) this.#end(session, reason);
    else void ownChange.then(() => this.#clock.after(responseMs, () => this.#end(session, reason)));
  }

  #end(session: Session, reason: SessionEndReason): void {
    if (!this.#sessions.has(session)) return;
    this.#remove(session);
    this.#countEnded(reason);
    session.onEnd({ error: 'session-ended', message: sessionEndMessages[reason] });
  }

  #awaitExpiry(session: Session): void {
    const { expiresAtMs } = session.login.principal;
    if (expiresAtMs === undefined) return;
    session.cancelTimer?.();
    const waitMs = Math.min(Math.max(1, this.#msUntil(expiresAtMs)), waitMsMax);
    session.cancelTimer = this.#clock.after(waitMs, () => this.#review(session));
  }

  /**
   * An expiry is a time on the issuer's clock. It is therefore compared with the system's clock as it is (`rawWallMs`), and not
   * with `wallMs`, which filters out jumps and would lag after the clock was corrected.
   */
  #msUntil(expiresAtMs: number): number {
    return expiresAtMs - this.#clock.rawWallMs();
  }

  #remove(session: Session): void {
    this.#sessions.delete(session);
    session.cancelTimer?.();
  }
}
