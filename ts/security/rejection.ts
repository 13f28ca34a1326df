import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';

/** A failed attempt to log in. */
export interface Rejection {
  /** What the client is told. */
  readonly failure: Failure;
  /** What the log and the audit are told. It may say more, such as that the user does not exist. */
  readonly reason: string;
  /** The claimed user, but only if it exists: an unknown name may be a password typed into the wrong field. */
  readonly name?: string | undefined;
  /** The subject of a genuine token that has ended. */
  readonly subject?: string | undefined;
}

export type Attempt<T> = Result<T, Rejection>;

/** Rejects the credentials for a reason that the client may know. */
export function invalid(reason: string, holder: Pick<Rejection, 'name' | 'subject'> = {}): Attempt<never> {
  return failed({ failure: { error: 'authentication-failed', message: `Authentication failed: ${reason}` }, reason, ...holder });
}

/** The credentials could not be checked, and the client should try again. */
export function unavailable(reason: string): Attempt<never> {
  return failed({ failure: { error: 'overloaded', message: `the login was not checked: ${reason}` }, reason });
}

export const queueIsFull = unavailable('too many logins are waiting');
