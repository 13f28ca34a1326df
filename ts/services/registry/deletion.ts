// Decides what the schema registry writes to delete a version or a whole subject. The functions only return the changes, which
// registry.ts stores in one atomic update.
//
// As in Confluent's registry, a *soft* delete hides a version, but its schema ID still resolves. A version that is not deleted is
// *live*. A *permanent* delete must follow a soft one. Neither may remove a version that another schema references, so every
// schema that can be fetched can also be parsed.

import type { VersionKey } from '../../model/schema-registry.js';
import { RegistryError } from './errors.js';
import { schemaOf, versionOf, versionsOf } from './queries.js';
import { type Change, put, remove, type Update, type VersionRecord } from './records.js';
import { checkWritable, removalOfSettings } from './settings.js';
import type { RegistryState } from './state.js';

/** This many fit into one batch, even with the longest subject. */
const versionsPerUpdateMax = 400;

export function deleteVersion(state: RegistryState, key: VersionKey, isPermanent: boolean): Update<number> {
  const found = versionOf(state, key, key.version === 'latest' && !isPermanent ? 'live' : 'all');
  const name = `Subject '${found.subject}' Version ${found.version}`;
  if (isPermanent && !found.deleted) throw new RegistryError('versionNotSoftDeleted', notSoftDeleted(name));
  if (!isPermanent && found.deleted) throw new RegistryError('versionSoftDeleted', softDeleted(name));
  checkUnreferenced(state, [found], isPermanent);
  return { changes: deletionOf(state, key.subject, [found], isPermanent), result: found.version };
}

/** Deletes the subject's newest versions. The caller repeats this until `isDone`. */
export function deleteSubject(
  state: RegistryState,
  subject: string,
  isPermanent: boolean,
): Update<{ versions: number[]; isDone: boolean }> {
  const all = versionsOf(state, subject, 'all');
  const live = all.filter(({ deleted }) => !deleted);
  if (isPermanent && live.length > 0) throw new RegistryError('subjectNotSoftDeleted', notSoftDeleted(`Subject '${subject}'`));
  if (!isPermanent && live.length === 0) throw new RegistryError('subjectSoftDeleted', softDeleted(`Subject '${subject}'`));
  const remaining = isPermanent ? all : live;
  const next = remaining.slice(-versionsPerUpdateMax);
  // The first check fails before anything is deleted if the subject cannot be deleted whole. The second makes sure that this step
  // alone leaves no reference dangling.
  for (const versions of [remaining, next]) checkUnreferenced(state, versions, isPermanent);
  const result = { versions: next.map(({ version }) => version), isDone: next.length === remaining.length };
  return { changes: deletionOf(state, subject, next, isPermanent), result };
}

const notSoftDeleted = (name: string) => `${name} was not deleted first before being permanently deleted`;
const softDeleted = (name: string) => `${name} was soft deleted. Set permanent=true to delete permanently`;

function checkUnreferenced(state: RegistryState, versions: readonly VersionRecord[], isPermanent: boolean): void {
  const deleting = new Set(versions);
  for (const version of versions) {
    for (const { id } of state.schemasReferencing(version)) {
      if (state.versionsWith(id, isPermanent ? 'all' : 'live').every((user) => deleting.has(user))) continue;
      const problem = `One or more references exist to version ${version.version} of subject '${version.subject}'`;
      throw new RegistryError('referenceExists', `${problem}; first delete schema ${id}${isPermanent ? ' permanently' : ''}`);
    }
  }
}

/** As in Confluent's registry, a subject's config and mode go with its last version. */
function deletionOf(state: RegistryState, subject: string, versions: readonly VersionRecord[], isPermanent: boolean): Change[] {
  checkWritable(state, subject);
  const isLast = state.versions(subject, isPermanent ? 'all' : 'live').length === versions.length;
  const settings = isLast ? removalOfSettings(state, subject) : [];
  if (!isPermanent) return [...versions.map((version) => put({ ...version, deleted: true })), ...settings];
  const deleting = new Set(versions);
  const ids = [...new Set(versions.map(({ id }) => id))];
  const unused = ids.filter((id) => state.versionsWith(id, 'all').every((version) => deleting.has(version)));
  return [...versions.map(remove), ...unused.map((id) => remove(schemaOf(state, id))), ...settings];
}
