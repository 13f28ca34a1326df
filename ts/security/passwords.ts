import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import { addToCount } from '@millrace/common/collections';
import { failed, ok } from '@millrace/common/result';
import type { ScramCredential, ScramMechanism } from '@millrace/protocol/security/credentials';
import { networkOf, siteOf } from '@millrace/protocol/security/host';
import type { Login, LoginMechanism } from '../model/security/login.js';
import type { SecurityView } from '../model/security/tables.js';
import { findUser, principalNameError, secretNames } from '../model/security/users.js';
import type { FailureLimiter } from './failure-limiter.js';
import type { FairQueue } from './fair-queue.js';
import { type Attempt, invalid, queueIsFull } from './rejection.js';
import { parseScramFinal, parseScramFirst, type ScramClientFinal, type ScramClientFirst } from './sasl-messages.js';
import { decoyCredential, matchesPassword, matchesProof, passwordError, serverSignature } from './scram-keys.js';

/** A client's claim to be a user, and the credential that its answer is checked against. */
interface Claim {
  readonly host: string;
  readonly name: string;
  readonly mechanism: ScramMechanism;
  /** A decoy if `userId` is undefined. */
  readonly credential: ScramCredential;
  readonly userId: string | undefined;
}

export interface ScramExchange {
  readonly serverFirst: string;
  finish(clientFinal: string): Attempt<{ readonly login: Login; readonly message: string }>;
}

const malformed = invalid('malformed SCRAM message');

const isWellFormed = (name: string, password: string) => (passwordError(password) ?? principalNameError(name)) === undefined;

/**
 * Checks passwords and SCRAM proofs against the stored users. A user that does not exist gets a decoy credential and goes
 * through the same steps, so the responses do not show which names exist.
 */
export class Passwords {
  readonly #security: SecurityView;
  readonly #limiter: FailureLimiter;
  readonly #hashing: FairQueue;
  /** A keyed hash of each user's verified password. It spares PBKDF2 when clients reconnect, or log in with every request. */
  readonly #verified = new Map<string, Buffer>();
  readonly #verifiedKey = randomBytes(32);
  /** The number of attempts in the hashing queue, by network and name. */
  readonly #queuedCounts = new Map<string, number>();

  constructor(security: SecurityView, limiter: FailureLimiter, hashing: FairQueue) {
    this.#security = security;
    this.#limiter = limiter;
    this.#hashing = hashing;
    security.onChange((changes) => {
      for (const { table, key } of changes) if (table === 'users') this.#verified.delete(key);
    });
  }

  /**
   * Checks a plain password. A right password that is remembered succeeds at once, but a wrong one is counted as a failure only
   * after it has been hashed, which waits in a queue. A client could try thousands of guesses against the remembered password
   * meanwhile. Two rules prevent that. While an attempt for a name and client network is queued, further ones are queued too,
   * without a look at the remembered password. And an attempt that was compared with the remembered password and did not match
   * counts as a failure even if the queue drops it.
   */
  async check(host: string, name: string, password: string): Promise<Attempt<Login>> {
    if (!this.#limiter.admits(host, name)) return this.#throttled(name);
    const key = `${networkOf(host)} ${name}`;
    const isFirst = !this.#queuedCounts.has(key);
    const known = isFirst || !isWellFormed(name, password) ? this.#checkWithoutHashing(host, name, password) : undefined;
    if (known !== undefined) return known;
    const hasMissed = isFirst && this.#verified.has(name);
    // The tasks that run while this one waits may reach the limit, or verify the same password.
    const task = async () => this.#checkWithoutHashing(host, name, password) ?? this.#checkByHashing(host, name, password);
    addToCount(this.#queuedCounts, key, 1);
    const attempt = await this.#hashing.run(siteOf(host), task).finally(() => addToCount(this.#queuedCounts, key, -1));
    if (attempt === undefined && hasMissed) this.#limiter.recordFailure(host, name);
    return attempt ?? queueIsFull;
  }

  #checkWithoutHashing(host: string, name: string, password: string): Attempt<Login> | undefined {
    if (!this.#limiter.admits(host, name)) return this.#throttled(name);
    if (!isWellFormed(name, password)) return this.#conclude(this.#passwordClaim(host, name), 'password', false);
    const verified = this.#verified.get(name);
    const digest = this.#digest(password);
    if (verified === undefined || !timingSafeEqual(verified, digest)) return undefined;
    return this.#conclude(this.#passwordClaim(host, name), 'password', true);
  }

  async #checkByHashing(host: string, name: string, password: string): Promise<Attempt<Login>> {
    const claim = this.#passwordClaim(host, name);
    const attempt = this.#conclude(claim, 'password', await matchesPassword(claim.mechanism, claim.credential, password));
    if (attempt.ok) this.#verified.set(name, this.#digest(password));
    return attempt;
  }

  #digest(password: string): Buffer {
    return createHmac('sha256', this.#verifiedKey).update(password).digest();
  }

  beginScram(host: string, mechanism: ScramMechanism, clientFirst: string): Attempt<ScramExchange> {
    const first = parseScramFirst(clientFirst);
    if (first === undefined) return malformed;
    const { name, authorizationId } = first;
    if (authorizationId !== '' && authorizationId !== name) return invalid('the authorization ID differs from the username');
    if (!this.#limiter.admits(host, name)) return this.#throttled(name);
    const claim = this.#claim(host, name, mechanism);
    const nonce = first.nonce + randomBytes(18).toString('hex');
    const serverFirst = `r=${nonce},s=${claim.credential.salt},i=${claim.credential.iterations}`;
    let isFinished = false;
    const finish: ScramExchange['finish'] = (clientFinal) => {
      const final = isFinished ? undefined : parseScramFinal(clientFinal);
      isFinished = true;
      if (final === undefined) return malformed;
      // Checked again, because a client can begin many exchanges before it fails the first.
      if (!this.#limiter.admits(host, name)) return this.#throttled(name);
      const transcript = `${first.bare},${serverFirst},${final.withoutProof}`;
      const isProven = continues(first, nonce, final) && matchesProof(mechanism, claim.credential, transcript, final.proof);
      const login = this.#conclude(claim, mechanism, isProven);
      return login.ok
        ? ok({ login: login.value, message: `v=${serverSignature(mechanism, claim.credential, transcript)}` })
        : login;
    };
    return ok({ serverFirst, finish });
  }

  /** A password is checked against the user's SCRAM-SHA-256 credential, or against the other if there is none. */
  #passwordClaim(host: string, name: string): Claim {
    const first = this.#claim(host, name, 'SCRAM-SHA-256');
    const second = this.#claim(host, name, 'SCRAM-SHA-512');
    return first.userId === undefined && second.userId !== undefined ? second : first;
  }

  #claim(host: string, name: string, mechanism: ScramMechanism): Claim {
    const { tables } = this.#security;
    // The secret from which decoys are derived is stored when the first user is created. Until then an empty one will do, because
    // there is no name to hide.
    const decoy = decoyCredential(mechanism, tables.secrets.get(secretNames.decoyKey) ?? '', name);
    const user = findUser(tables, name);
    const credential = user?.credentials[mechanism];
    return { host, name, mechanism, credential: credential ?? decoy, userId: credential && user?.id };
  }

  /** The user may have been changed or deleted since the claim was made, so a match counts only if it has not. */
  #conclude(claim: Claim, mechanism: LoginMechanism, isMatch: boolean): Attempt<Login> {
    const { host, name, userId } = claim;
    const user = findUser(this.#security.tables, name);
    const isCurrent = user?.credentials[claim.mechanism]?.storedKey === claim.credential.storedKey;
    if (isMatch && isCurrent && user !== undefined)
      return ok({ principal: { name: `User:${name}`, host }, mechanism, user: { name, id: user.id } });
    this.#limiter.recordFailure(host, name);
    const failure = { error: 'authentication-failed', message: 'Authentication failed: Invalid username or password' } as const;
    if (user === undefined) return failed({ failure, reason: 'unknown user' });
    return failed({
      failure,
      reason: userId === undefined ? `the user has no ${claim.mechanism} credential` : 'wrong password',
      name,
    });
  }

  #throttled(name: string): Attempt<never> {
    const known = this.#security.tables.users.has(name) ? name : undefined;
    return failed({ failure: { error: 'too-many-logins' }, reason: 'too many failed logins', name: known });
  }
}

/**
 * Whether the final message belongs to this exchange. Two deviations of real clients are accepted, as Kafka accepts them.
 * librdkafka before 2.6.1 repeats its own nonce in front, and some clients always send the binding of the header "n,,".
 */
function continues(first: ScramClientFirst, nonce: string, final: ScramClientFinal): boolean {
  const isBound = [first.header, 'n,,'].some((header) => Buffer.from(header).toString('base64') === final.binding);
  return isBound && (final.nonce === nonce || final.nonce === first.nonce + nonce);
}
