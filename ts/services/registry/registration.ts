// Decides what the schema registry writes when a client registers a schema under a subject (registrar.ts). The `Candidate` is
// that schema, already parsed and hashed. Normally the registry assigns the ID. In IMPORT mode, which serves to copy another
// registry, the request brings it in `imported`.
//
// The schema, its version and the highest ID so far are written in one atomic update, and the updates of all nodes are serial, so
// no two schemas get the same ID.

import { hash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { invalidSchema } from '@millrace/protocol/schemas/source';
import { type RegisteredSchema, type RegisterRequest, registryNumberMax } from '../../model/schema-registry.js';
import { type Candidate, matches } from './candidate.js';
import { RegistryError } from './errors.js';
import { checkCapacity, checkSchemaSize, checkSubjectName, registryLimits } from './limits.js';
import { findLatest, registered, schemaOf } from './queries.js';
import { put, type SchemaRecord, type Update, type VersionRecord } from './records.js';
import { checkWritable, effectiveMode } from './settings.js';
import type { RegistryState } from './state.js';

const notPermitted = (message: string) => new RegistryError('notPermitted', message);

/** Has no changes if the subject already has the schema. Compatibility is the caller's to check. */
export function planRegistration(state: RegistryState, request: RegisterRequest, candidate: Candidate): Update<RegisteredSchema> {
  const existing = findExisting(state, request, candidate);
  if (existing !== undefined) return { changes: [], result: existing };
  checkAllowed(state, request, candidate);
  const { subject, imported } = request;
  const schema = imported === undefined ? assignedSchema(state, subject, candidate) : importedSchema(state, imported, candidate);
  const { id } = schema;
  const deleted = imported?.deleted ?? false;
  const version: VersionRecord = { kind: 'version', subject, version: versionNumberFor(state, request), id, deleted };
  const changes = [put(version)];
  if (state.schemasWith(id).length === 0) changes.unshift(put(schema));
  if (id > state.lastId) changes.unshift(put({ kind: 'last-id', id }));
  checkSchemaSize(JSON.stringify(changes), registryLimits.updateSize);
  checkCapacity(state, changes);
  return { changes, result: registered(version, schema) };
}

function findExisting(state: RegistryState, { subject, version, imported }: RegisterRequest, candidate: Candidate) {
  const versions = state
    .versions(subject, imported?.deleted ? 'all' : 'live')
    .filter((each) => each.version === (version ?? each.version) && each.id === (imported?.id ?? each.id));
  return findLatest(state, versions, (stored) => matches(candidate, stored));
}

function checkAllowed(state: RegistryState, { subject, imported }: RegisterRequest, { content }: Candidate): void {
  checkSubjectName(subject);
  checkWritable(state, subject);
  const isImporting = effectiveMode(state, subject) === 'IMPORT';
  if (isImporting && imported === undefined) throw notPermitted(`Subject ${subject} is in import mode, so a schema needs an id`);
  if (!isImporting && imported !== undefined) throw notPermitted(`Subject ${subject} is not in import mode; omit the id`);
  const deleted = isImporting ? undefined : content.references?.find((reference) => state.version(reference)?.deleted);
  if (deleted !== undefined) throw invalidSchema(`the reference "${deleted.name}" is to a deleted version`);
}

/** Subjects with the same schema share its ID. Metadata and rules that are not given carry over from the latest version. */
function assignedSchema(state: RegistryState, subject: string, candidate: Candidate): SchemaRecord {
  const latest = state.versions(subject, 'live').at(-1);
  const previous = latest && schemaOf(state, latest.id);
  const { metadata = previous?.metadata, ruleSet = previous?.ruleSet } = candidate.content;
  const fresh = recordOf({ ...candidate, content: { ...candidate.content, metadata, ruleSet } }, state.lastId + 1);
  const schema = state.schemasWithDigest(fresh.digest).find((stored) => isSameSchema(stored, fresh)) ?? fresh;
  if (schema.id > registryNumberMax) throw notPermitted(`No schema id is left, because ${registryNumberMax} has been used`);
  return schema;
}

function importedSchema(
  state: RegistryState,
  { id, guid }: NonNullable<RegisterRequest['imported']>,
  candidate: Candidate,
): SchemaRecord {
  const fresh = recordOf(candidate, id, guid);
  for (const key of [id, fresh.guid])
    if (!state.schemasWith(key).every((stored) => isSameSchema(stored, fresh)))
      throw notPermitted(`Overwrite new schema with id ${key} is not permitted: the id belongs to another schema`);
  return state.schemasWith(id)[0] ?? fresh;
}

function recordOf(candidate: Candidate, id: number, guid = guidOf(candidate)): SchemaRecord {
  const { content, digest, normalizedDigest } = candidate;
  return { kind: 'schema', id, guid, digest, normalizedDigest, ...content };
}

/** A hash of the content, so a schema has the same GUID in every cluster. */
function guidOf({ digest, content }: Candidate): string {
  const hex = hash('sha256', JSON.stringify([digest, content.metadata, content.ruleSet]));
  return hex.replace(/(.{8})(.{4})(.{4})(.{4})(.{12}).*/, '$1-$2-$3-$4-$5');
}

function isSameSchema(left: SchemaRecord, right: SchemaRecord): boolean {
  return left.digest === right.digest && isDeepStrictEqual([left.metadata, left.ruleSet], [right.metadata, right.ruleSet]);
}

function versionNumberFor(state: RegistryState, { subject, version: given, imported }: RegisterRequest): number {
  const versions = state.versions(subject, 'all');
  const next = (versions.at(-1)?.version ?? 0) + 1;
  const version = given ?? next;
  if (imported === undefined && version !== next) throw invalidSchema(`the next version is ${next}, and not ${version}`);
  const taken = state.version({ subject, version });
  // Importing a soft-deleted version again brings it back.
  if (taken !== undefined && taken.id !== imported?.id)
    throw notPermitted(`Version ${version} of subject ${subject} already exists, with schema id ${taken.id}`);
  if (versions.length >= registryLimits.versionsPerSubject || version > registryNumberMax)
    throw notPermitted(`Subject ${subject} can take no more versions; permanently delete some`);
  return version;
}
