// The file that the `initial-users` setting names. It holds derived keys and no password:
//
//   { "admin": { "id": "…", "credentials": { "SCRAM-SHA-256": { "salt", "iterations", "storedKey", "serverKey" }, … } } }

import { randomBytes } from 'node:crypto';
import { isObject, tryParseJson } from '@millrace/common/json';
import { failed, ok, type Result } from '@millrace/common/result';
import { scramMechanisms } from '@millrace/protocol/security/credentials';
import { developmentLogin, developmentUser } from '../model/config/development.js';
import type { SecurityTables } from '../model/security/tables.js';
import {
  findUser,
  type InitialUser,
  initialUserMarker,
  type User,
  userChangesMax,
  userFailure,
} from '../model/security/users.js';
import { deriveCredentials, matchesPassword, passwordError } from './scram-keys.js';

/** Returns the file's text for these passwords by user name, or an error message. */
export async function formatInitialUsers(passwords: Readonly<Record<string, string>>): Promise<Result<string, string>> {
  const users: [string, User][] = [];
  for (const [name, password] of Object.entries(passwords)) {
    const credentials = await deriveCredentials(password);
    const error = passwordError(password) ?? userFailure(name, credentials)?.message;
    if (error !== undefined) return failed(error);
    users.push([name, { id: randomBytes(12).toString('base64url'), credentials }]);
  }
  return ok(`${JSON.stringify(Object.fromEntries(users), undefined, 2)}\n`);
}

/** An error message never quotes the keys. */
export function parseInitialUsers(text: string): Result<readonly InitialUser[], string> {
  const content = tryParseJson(text);
  if (!isObject(content)) return failed('it must contain a JSON object with a user for each name');
  if (Object.keys(content).length > userChangesMax) return failed(`it has more than ${userChangesMax} users`);
  const users: InitialUser[] = [];
  for (const [name, value] of Object.entries(content)) {
    const { id, credentials } = (value ?? {}) as Partial<User>;
    if (typeof id !== 'string' || !/^[\w-]{8,64}$/.test(id) || users.some((user) => user.id === id))
      return failed(`user ${JSON.stringify(name)} needs an id of its own, with 8 to 64 letters and digits`);
    const user = { id, credentials: credentials ?? {} };
    const failure = userFailure(name, user.credentials);
    if (failure !== undefined) return failed(`user ${JSON.stringify(name)} is invalid: ${failure.message}`);
    users.push({ name, ...user });
  }
  return ok(users);
}

/**
 * Whether this is the user of `--dev` with its public password. Every mechanism is checked, because Kafka's tools change only one
 * at a time, and the other could still have that password.
 */
export async function hasDevelopmentLogin({ name, credentials }: Pick<InitialUser, 'name' | 'credentials'>): Promise<boolean> {
  if (name !== developmentUser.name || userFailure(name, credentials) !== undefined) return false;
  for (const mechanism of scramMechanisms) {
    const credential = credentials[mechanism];
    if (credential !== undefined && (await matchesPassword(mechanism, credential, developmentLogin.password))) return true;
  }
  return false;
}

/** Why a node must not start in this cluster, or `undefined` if it may. */
export async function developmentStartError(isDevelopment: boolean, tables: SecurityTables): Promise<string | undefined> {
  const wasDevelopment = tables.secrets.has(initialUserMarker(developmentUser));
  // `tables.users` alone does not show whether the cluster is secured: it is empty if all users log in with certificates or
  // OAuth.
  if (isDevelopment && !wasDevelopment && (tables.users.size > 0 || tables.nodes.size > 0))
    return 'this cluster has its own users, and --dev would add one with a public password: start without --dev, or with another --data';
  const user = findUser(tables, developmentUser.name);
  if (!isDevelopment && wasDevelopment && user !== undefined && (await hasDevelopmentLogin({ ...developmentUser, ...user })))
    return 'this cluster has the user of --dev, whose password is public: start with --dev, or with another --data';
  return undefined;
}
