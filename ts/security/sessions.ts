// A connection can stay open for days, so checking its credentials once is not enough. A session is the login of one open
// connection. This file ends it when its token or certificate expires, its user is deleted or gets another password, its token is
// revoked, or the rules that gave it its permissions change.
//
// A revocation covers the tokens that one principal has issued, either all of them or those for one subject (an end user). The
// cluster keeps a limited number of revocations, and replaces the oldest with a cutoff: a time before which any token may have
// been revoked (ts/model/security/revocations.ts). A cutoff rejects new logins, but spares the sessions that were checked against
// the revocations themselves.

import { clockSkewMsMax, isTimeConfirmed } from '@millrace/common/clock';
import type { Failure } from '@millrace/protocol/errors';
import type { Principal } from '@millrace/protocol/security/principal';
import type { SystemClock } from '../model/ports.js';
import type { Login } from '../model/security/login.js';
import { findRevocation, latestRevocationMs, type RevocationPath, revocationKey } from '../model/security/revocations.js';
import { findRuleSet } from '../model/security/rule-sets.js';
import type { SecurityChange, SecurityView } from '../model/security/tables.js';
import { findUser, secretNames } from '../model/security/users.js';
import { tokenKeyOf } from './tokens.js';

export const sessionEndReasons = [
  'expired',
  'user-deleted',
  'password-changed',
  'token-revoked',
  'token-too-old',
  'rules-changed',
] as const;
export type SessionEndReason = (typeof sessionEndReasons)[number];

export const sessionEndMessages: Readonly<Record<SessionEndReason, string>> = {
  expired: 'the session has expired',
  'user-deleted': 'the user was deleted',
  'password-changed': "the user's password was changed",
  'token-revoked': 'the token was revoked',
  'token-too-old':
    'the token may have been revoked, because it is older than the revocations that the cluster keeps; get a new one',
  'rules-changed': "the rules for the token's visitors have changed",
};

/** Timers follow the monotonic clock and expiry the wall clock, so a long wait is split to notice when they drift apart. */
const waitMsMax = 60_000;

/** The delay before the connection of an ended login is closed, so that it can still send a response that is ready. */
const responseMs = 250;

interface Session {
  readonly login: Login;
  /** The key under which its subject would be revoked. */
  readonly key: string;
  readonly onEnd: (failure: Failure) => void;
  cancelTimer: (() => void) | undefined;
}

/** Ends the logins of one thread's connections when they expire, or when the metadata no longer supports them. */
export class Sessions {
  readonly #security: SecurityView;
  readonly #clock: SystemClock;
  readonly #countEnded: (reason: SessionEndReason) => void;
  /** By their `key`. No set is empty. */
  readonly #sessions = new Map<string, Set<Session>>();
  /** The sessions have been checked against every revocation up to this `atMs`. */
  #checkedMs: number;
  /** When this thread learned of each revocation, on the monotonic clock. It has known the others since `#createdMs`. */
  readonly #learnedMs = new Map<string, number>();
  readonly #createdMs: number;
  readonly #ownChanges = new WeakMap<Principal, Promise<unknown>>();

  constructor(security: SecurityView, clock: SystemClock, countEnded: (reason: SessionEndReason) => void) {
    this.#security = security;
    this.#clock = clock;
    this.#countEnded = countEnded;
    this.#createdMs = clock.monotonicMs();
    this.#checkedMs = latestRevocationMs(security.tables, security.tables.revocations.keys());
    security.onChange((changes) => this.#onChange(changes));
  }

  /** Returns `undefined` while the login is valid. Cutoffs apply only to a login that may have missed a revocation. */
  endReason(
    { principal, user, userFirstId, tokenKeyId, issuedAfterMs, rules }: Login,
    appliesCutoffs = true,
  ): SessionEndReason | undefined {
    const { tables } = this.#security;
    if (principal.expiresAtMs !== undefined && this.#msUntil(principal.expiresAtMs) <= 0) return 'expired';
    if (user !== undefined) {
      const stored = findUser(tables, user.name);
      if (stored === undefined || (userFirstId !== undefined && userFirstId !== (stored.firstId ?? stored.id)))
        return 'user-deleted';
      if (userFirstId === undefined && stored.id !== user.id) return 'password-changed';
    }
    if (rules !== undefined && findRuleSet(tables, rules.set.name) !== rules.set) return 'rules-changed';
    // Revoking all tokens replaces the cluster's signing key, so a token that names another key is revoked.
    if (tokenKeyId !== undefined && tokenKeyId !== tokenKeyOf(tables)?.id) return 'token-revoked';
    if (issuedAfterMs === undefined || tables.revocations.size === 0) return undefined;
    const { name, subject } = principal;
    const cutoffOf = (key: string) => (tokenKeyId === undefined ? this.#providerCutoffMs(key) : findRevocation(tables, key).atMs);
    const precedes = (...path: RevocationPath) => issuedAfterMs < cutoffOf(revocationKey(...path));
    if (precedes(name) || (subject !== undefined && precedes(name, subject))) return 'token-revoked';
    if (!appliesCutoffs) return undefined;
    return precedes(null) || (subject !== undefined && (precedes(name, null) || precedes(null, null)))
      ? 'token-too-old'
      : undefined;
  }

  /**
   * The time before which the tokens of an external identity provider count as revoked. It is normally the revocation's own
   * timestamp. But say a node whose clock is eight hours ahead revokes a user at 12:00, and so stamps 20:00. That would reject
   * the provider's new tokens for eight hours. A revocation must have been made before this thread learned of it, so a stamp that
   * is clearly later is replaced with that time.
   */
  #providerCutoffMs(key: string): number {
    const { wallMs } = findRevocation(this.#security.tables, key);
    const learnedMs = this.#clock.rawWallMs() - (this.#clock.monotonicMs() - (this.#learnedMs.get(key) ?? this.#createdMs));
    return isTimeConfirmed(this.#clock) && wallMs > learnedMs + clockSkewMsMax ? learnedMs : wallMs;
  }

  /**
   * Calls `onEnd` once when the login ends, but never before this method has returned. The caller must call the returned function
   * when its connection closes or gets another login.
   */
  watch(login: Login, onEnd: (failure: Failure) => void): () => void {
    const key = revocationKey(login.principal.name, login.principal.subject ?? '');
    const session: Session = { login, key, onEnd, cancelTimer: undefined };
    this.#sessions.set(key, (this.#sessions.get(key) ?? new Set<Session>()).add(session));
    // A login that has ended already is reported in a microtask, so that the caller can first finish setting up its connection.
    if (this.endReason(login) === undefined) this.#awaitExpiry(session);
    else queueMicrotask(() => this.#review(session, true));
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
    const { tables } = this.#security;
    const names = new Set(changes.filter(({ table }) => table === 'users').map(({ key }) => `User:${key}`));
    const concernsAll = changes.some(
      ({ table, key }) => table === 'visitors' || (table === 'secrets' && key === secretNames.tokenKey),
    );
    const revoked = changes.filter(({ table, value }) => table === 'revocations' && value !== undefined).map(({ key }) => key);
    for (const { table, key } of changes) if (table === 'revocations') this.#learnedMs.delete(key);
    for (const key of revoked) this.#learnedMs.set(key, this.#clock.monotonicMs());
    // A node that catches up may get a cutoff without ever having had the revocations that it replaced.
    let hasMissedSome = false;
    for (const key of revoked) {
      const path: RevocationPath = JSON.parse(key);
      // A path with null is a cutoff, [name] revokes all tokens of an issuer, and [name, subject] those of one subject.
      if (path.includes(null)) hasMissedSome ||= findRevocation(tables, key).atMs > this.#checkedMs;
      else if (path.length === 1) names.add(path[0] as string);
      else for (const session of [...(this.#sessions.get(key) ?? [])]) this.#review(session);
    }
    this.#checkedMs = Math.max(this.#checkedMs, latestRevocationMs(tables, revoked));
    if (names.size === 0 && !concernsAll && !hasMissedSome) return;
    for (const session of [...this.#sessions.values()].flatMap((sessions) => [...sessions]))
      if (concernsAll || hasMissedSome || names.has(session.login.principal.name)) this.#review(session, hasMissedSome);
  }

  /** Ends the session if its login is no longer valid, and otherwise goes on waiting for its expiry. */
  #review(session: Session, appliesCutoffs = false): void {
    if (!this.#sessions.get(session.key)?.has(session)) return;
    const reason = this.endReason(session.login, appliesCutoffs);
    if (reason === undefined) {
      this.#awaitExpiry(session);
      return;
    }
    const ownChange = reason === 'expired' ? undefined : this.#ownChanges.get(session.login.principal);
    if (ownChange === undefined) this.#end(session, reason);
    else void ownChange.then(() => this.#clock.after(responseMs, () => this.#end(session, reason)));
  }

  #end(session: Session, reason: SessionEndReason): void {
    if (!this.#sessions.get(session.key)?.has(session)) return;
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
    const sessions = this.#sessions.get(session.key);
    sessions?.delete(session);
    if (sessions?.size === 0) this.#sessions.delete(session.key);
    session.cancelTimer?.();
  }
}
