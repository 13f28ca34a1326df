// The revoked subjects, in the `revocations` table (tables.ts). An entry's key is the JSON of a principal's name and a subject, and
// its value is the JSON of a `Revocation`.

import type { SecurityTables } from './tables.js';

export interface Revocation {
  /** The wall-clock time of the subject's latest revocation. Every revocation increases it, even if a node's clock is behind. */
  readonly atMs: number;
  /** The time by which all revoked tokens have expired, so that the entry may be deleted. */
  readonly untilMs: number;
}

export interface SubjectRevocation extends Revocation {
  /** The principal that issued the tokens, such as `User:backend`. */
  readonly name: string;
  readonly subject: string;
}

/** The number of revocations is limited, because every thread of every node holds all of them. */
export const revocationsMax = 10_000;

export function revocationKey(name: string, subject: string): string {
  return JSON.stringify([name, subject]);
}

/** The `atMs` of the subject's revocation, or 0 if there is none. */
export function revokedAtMs({ revocations }: SecurityTables, name: string, subject: string): number {
  const stored = revocations.get(revocationKey(name, subject));
  return stored === undefined ? 0 : (JSON.parse(stored) as Revocation).atMs;
}
