// Users and the cluster's secrets, and their formats in the security tables (tables.ts):
//
//   users     user name            a `User` as JSON
//   secrets   token-key            the key that signs this cluster's tokens, in base64
//             decoy-key            the key that derives SCRAM salts for users that do not exist, in base64
//             voucher-key          the key that signs the vouchers of Connect workers and the producer IDs of key-limited
//                                  tokens, in base64
//             initial-user:ID      the name of an initial user that has been stored once

import type { Failure } from '@millrace/protocol/errors';
import {
  type ScramCredential,
  type ScramCredentials,
  type ScramMechanism,
  scramIterations,
  scramKeySizes,
  scramMechanisms,
} from '@millrace/protocol/security/credentials';
import type { SecurityTables } from './tables.js';

export interface User {
  /**
   * Chosen at random whenever the credentials change. Logins and tokens carry it, so they end when the password changes or the
   * user is deleted. The limited tokens that a user issues for visitors, such as web pages, depend on `firstId` instead.
   */
  readonly id: string;
  /** The user's first `id`. Unlike `id`, it stays the same when the password changes. Absent while the two are equal. */
  readonly firstId?: string | undefined;
  /** Never empty: removing the last credential deletes the user. */
  readonly credentials: ScramCredentials;
}

/** A user from the `initial-users` file. */
export interface InitialUser extends User {
  readonly name: string;
}

export type UserChange = { readonly name: string } & (
  | {
      /** `create` needs a new user and `replace` an existing one. `merge` takes either, and keeps its other credentials. */
      readonly kind: 'create' | 'replace' | 'merge';
      readonly credentials: ScramCredentials;
      /** Set when a backup is restored. Repeating jobs name their author by this ID, so the user must keep it. */
      readonly firstId?: string | undefined;
    }
  | {
      /** Deletes one credential, or the whole user if `mechanism` is absent. */
      readonly kind: 'delete';
      readonly mechanism?: ScramMechanism | undefined;
    }
);

/** Every thread of every node holds all users. */
export const usersMax = 10_000;

/** One command commits all its changes in one metadata entry, so their number is limited. */
export const userChangesMax = 500;

export const secretNames = { tokenKey: 'token-key', decoyKey: 'decoy-key', voucherKey: 'voucher-key' } as const;

export const initialUserMarker = ({ id }: Pick<User, 'id'>): string => `initial-user:${id}`;

export function findUser({ users }: SecurityTables, name: string): User | undefined {
  const stored = users.get(name);
  return stored === undefined ? undefined : (JSON.parse(stored) as User);
}

/** Writes only the known fields, in a fixed order. */
export function encodeUser({ id, firstId, credentials }: User): string {
  const known = scramMechanisms.flatMap((mechanism) => {
    if (credentials[mechanism] === undefined) return [];
    const { salt, iterations, storedKey, serverKey } = credentials[mechanism];
    return [[mechanism, { salt, iterations, storedKey, serverKey }]];
  });
  return JSON.stringify({ id, firstId, credentials: Object.fromEntries(known) });
}

const nameLengthMax = 255;
/** Certificate subjects are longer than the names of stored users. */
export const certificateNameLengthMax = 1024;

/** Returns an error message unless `User:NAME` can be the principal of a login. It does not repeat the name. */
export function principalNameError(name: string, lengthMax = nameLengthMax): string | undefined {
  if (name === '') return 'Username must not be empty';
  if (name.length > lengthMax) return `Username must not be longer than ${lengthMax} characters`;
  if (/[\p{Cc}\p{Cs}]/u.test(name)) return 'Username must not contain control characters or unpaired surrogates';
  return name === '*' || name === 'ANONYMOUS' ? 'The usernames * and ANONYMOUS are reserved' : undefined;
}

const saltSizeMax = 256;

/** Returns an error if the name or the credentials cannot be stored. The messages are Kafka's, where it has one. */
export function userFailure(name: string, credentials: ScramCredentials): Failure | undefined {
  const given = scramMechanisms.filter((mechanism) => credentials[mechanism] !== undefined);
  const errors = given.map((mechanism) => credentialError(mechanism, credentials[mechanism]));
  const message = principalNameError(name) ?? (given.length === 0 ? 'A user needs a credential' : errors.find(Boolean));
  return message === undefined ? undefined : { error: 'unacceptable-credential', message };
}

/** The credential may come from JSON, so its fields can have any type. */
function credentialError(mechanism: ScramMechanism, credential: Partial<ScramCredential> | undefined): string | undefined {
  const { salt, iterations = 0, storedKey, serverKey } = credential ?? {};
  if (!Number.isInteger(iterations) || iterations < scramIterations.min) return 'Too few iterations';
  if (iterations > scramIterations.max) return 'Too many iterations';
  if (base64Size(salt) < 1 || base64Size(salt) > saltSizeMax) return `The salt must have 1 to ${saltSizeMax} bytes`;
  const size = scramKeySizes[mechanism];
  return base64Size(storedKey) === size && base64Size(serverKey) === size
    ? undefined
    : `${mechanism} needs keys of ${size} bytes`;
}

/** The number of bytes that the value encodes, or -1 if it is not padded base64. */
function base64Size(value: unknown): number {
  if (typeof value !== 'string' || value.length % 4 !== 0 || !/^[A-Za-z0-9+/]*={0,2}$/.test(value)) return -1;
  return Math.floor((value.replace(/==?$/, '').length * 3) / 4);
}
