// The controller commands that store SCRAM users and the cluster's secret keys in the metadata, and that revoke tokens. A request
// carries keys derived from a password, and never the password itself. *Initial users* are those that a node is given at startup.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { scramMechanisms } from '@millrace/protocol/security/credentials';
import type { SubjectRevocation } from '../../model/security/revocations.js';
import {
  encodeUser,
  findUser,
  type InitialUser,
  initialUserMarker,
  secretNames,
  type User,
  type UserChange,
  userChangesMax,
  userFailure,
  usersMax,
} from '../../model/security/users.js';
import {
  anyObject,
  array,
  boolean,
  count,
  object,
  oneOf,
  optional,
  type Schema,
  type TypeOf,
  text,
  typed,
  unchecked,
  union,
} from '../../rpc/schema.js';
import type { Image } from '../metadata/image.js';
import type { MetadataRecord } from '../metadata/records/record.js';
import { once, repeatable } from './command.js';
import { type Decision, securityEntry } from './decision.js';
import { revokeSubject } from './revocations.js';

/** Random values from the sender of a command. The command stores those that it needs, and stays a pure function. */
const fresh = object({ userId: text, tokenKey: text, decoyKey: text, voucherKey: text });
export type FreshValues = TypeOf<typeof fresh>;

const userChange: Schema<UserChange> = union(
  object({ name: text, kind: oneOf('create', 'replace', 'merge'), credentials: anyObject, firstId: optional(text) }),
  object({ name: text, kind: oneOf('delete'), mechanism: optional(oneOf(...scramMechanisms)) }),
);
const initialUser = typed<InitialUser>({ name: text, id: text, firstId: unchecked, credentials: anyObject });

export const userCommands = {
  alterUsers: once(object({ changes: array(userChange), fresh }), alterUsers),
  storeInitialUsers: repeatable(object({ users: array(initialUser), fresh }), storeInitialUsers),
  createTokenKey: once(object({ replacesExisting: boolean, fresh }), createTokenKey),
  // `once` forbids sending the command again after a lost response, which would also revoke the tokens issued in between.
  revokeSubject: once(typed<SubjectRevocation>({ name: text, subject: text, atMs: count, untilMs: count }), revokeSubject),
};

/** Applies the changes in order. Each succeeds or fails by itself. */
export function alterUsers(
  image: Image,
  { changes, fresh }: { readonly changes: readonly UserChange[]; readonly fresh: FreshValues },
): Decision<readonly Result<void, Failure>[]> {
  const failure = countFailure(changes.length);
  if (failure !== undefined) return failed(failure);
  const changed = new Map<string, User | undefined>();
  let count = image.security.users.size;
  const response = changes.map((change): Result<void, Failure> => {
    const before = changed.has(change.name) ? changed.get(change.name) : findUser(image.security, change.name);
    const after = changedUser(before, change, fresh.userId);
    if (!after.ok) return after;
    if (before === undefined && count >= usersMax)
      return failed({ error: 'policy-violation', message: `the cluster has ${usersMax} users, which is the limit` });
    count += Number(before === undefined) - Number(after.value === undefined);
    changed.set(change.name, after.value);
    return ok(undefined);
  });
  const records = Array.from(changed, ([name, user]) => securityEntry('users', name, user && encodeUser(user)));
  return ok({ records: records.length === 0 ? [] : [...missingSecrets(image, fresh), ...records], response });
}

function countFailure(count: number): Failure | undefined {
  if (count <= userChangesMax) return undefined;
  return { error: 'invalid-request', message: `a request may change at most ${userChangesMax} users, not ${count}` };
}

/** Returns `undefined` if the change deletes the user. */
function changedUser(before: User | undefined, change: UserChange, freshId: string): Result<User | undefined, Failure> {
  const ids = { id: freshId, firstId: before?.firstId ?? before?.id };
  if (change.kind === 'delete') {
    const { mechanism } = change;
    if (mechanism === undefined) return before === undefined ? failed({ error: 'unknown-user' }) : ok(undefined);
    const { [mechanism]: deleted, ...credentials } = before?.credentials ?? {};
    if (before === undefined || deleted === undefined)
      return failed({ error: 'unknown-user', message: 'Attempt to delete a user credential that does not exist' });
    return ok(Object.keys(credentials).length === 0 ? undefined : { ...ids, credentials });
  }
  const failure = userFailure(change.name, change.credentials);
  if (failure !== undefined) return failed(failure);
  if (change.kind === 'create' && before !== undefined) return failed({ error: 'user-exists' });
  if (change.kind === 'replace' && before === undefined) return failed({ error: 'unknown-user' });
  const kept = change.kind === 'merge' ? before?.credentials : {};
  return ok({ ...ids, firstId: ids.firstId ?? change.firstId, credentials: { ...kept, ...change.credentials } });
}

/**
 * Stores each user once in the cluster's life, so a restart brings back neither a deleted user nor an old password. A user that
 * already has the name is kept.
 */
export function storeInitialUsers(
  image: Image,
  { users, fresh }: { readonly users: readonly InitialUser[]; readonly fresh: FreshValues },
): Decision<undefined> {
  const invalid = users.map(({ name, credentials }) => userFailure(name, credentials)).find(Boolean);
  const failure = countFailure(users.length) ?? invalid;
  if (failure !== undefined) return failed(failure);
  const { users: stored, secrets } = image.security;
  const records = users
    .filter((user) => !secrets.has(initialUserMarker(user)))
    .flatMap((user) => [
      securityEntry('secrets', initialUserMarker(user), user.name),
      ...(stored.has(user.name) ? [] : [securityEntry('users', user.name, encodeUser(user))]),
    ]);
  return ok({ records: [...missingSecrets(image, fresh), ...records], response: undefined });
}

/**
 * Creates the key that signs tokens. Replacing it revokes every token that the cluster has issued. Also creates the key that
 * signs Connect vouchers, with which a worker proves for which user it acts. That key is never replaced.
 */
export function createTokenKey(
  image: Image,
  { replacesExisting, fresh }: { readonly replacesExisting: boolean; readonly fresh: FreshValues },
): Decision<undefined> {
  const isKept = !replacesExisting && image.security.secrets.has(secretNames.tokenKey);
  const records = isKept ? [] : [securityEntry('secrets', secretNames.tokenKey, fresh.tokenKey)];
  if (!replacesExisting && !image.security.secrets.has(secretNames.voucherKey))
    records.push(securityEntry('secrets', secretNames.voucherKey, fresh.voucherKey));
  return ok({ records, response: undefined });
}

function missingSecrets({ security }: Image, fresh: FreshValues): readonly MetadataRecord[] {
  return (['tokenKey', 'decoyKey'] as const)
    .filter((secret) => !security.secrets.has(secretNames[secret]))
    .map((secret) => securityEntry('secrets', secretNames[secret], fresh[secret]));
}
