// The `revocations` table (tables.ts). A key is the JSON of one of these arrays, and its value is the JSON of a `Revocation`:
//
//   [name, subject]   revokes the tokens that the principal `name` issued for a subject
//   [name]            revokes all tokens that it issued
//   [name, null]      the cutoff for its tokens with a subject
//   [null, null]      the cutoff for all tokens with a subject
//   [null]            the cutoff for all tokens
//   []                the cluster's latest revocation, whose `atMs` each new token carries
//
// Expired revocations, and the oldest ones of a full table, are replaced with a cutoff, which has the time of the latest of them. A
// token from before a cutoff may have been revoked, so it cannot log in. Open sessions stay, because they were checked against each
// revocation when it was made.

import type { SecurityTables } from './tables.js';

export type RevocationPath = readonly (string | null)[];

export interface Revocation {
  /** Orders revocations and the cluster's tokens. It is `wallMs`, raised above that of every earlier revocation. */
  readonly atMs: number;
  /** The cutoff in wall-clock time, for tokens from an identity provider. */
  readonly wallMs: number;
  /** The time by which all revoked tokens have expired, so that the entry may be deleted. */
  readonly untilMs: number;
}

export interface SubjectRevocation extends Omit<Revocation, 'wallMs'> {
  /** The principal that issued the tokens, such as `User:backend`. */
  readonly name: string;
  /** The subject whose tokens are revoked. If it is empty, all tokens of the issuer are revoked. */
  readonly subject: string;
}

/** The size of the table is limited, because every thread of every node holds all of it. */
export const revocationsMax = 10_000;

export function revocationKey(...path: RevocationPath): string {
  return JSON.stringify(path);
}

/** All times are 0 if the table has no such entry. */
export function findRevocation({ revocations }: SecurityTables, key: string): Revocation {
  const { atMs = 0, wallMs = 0, untilMs = 0 }: Partial<Revocation> = JSON.parse(revocations.get(key) ?? '{}');
  return { atMs, wallMs, untilMs };
}

/** The greatest `atMs` of these entries. */
export function latestRevocationMs(tables: SecurityTables, keys: Iterable<string>): number {
  return [...keys].reduce((latest, key) => Math.max(latest, findRevocation(tables, key).atMs), 0);
}
