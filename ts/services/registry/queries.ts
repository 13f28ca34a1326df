// Reads of the registry's state. What is not found is rejected with Confluent's code for it.

import { invalidSchema, SchemaBudget, type SchemaSource } from '@millrace/protocol/schemas/source';
import type {
  IdentifiedSchema,
  RegisteredSchema,
  SchemaContent,
  SchemaKey,
  SchemaListing,
  SchemaReference,
  SubjectVersion,
  VersionKey,
  Visibility,
} from '../../model/schema-registry.js';
import { RegistryError } from './errors.js';
import { registryLimits } from './limits.js';
import type { SchemaRecord, VersionRecord } from './records.js';
import type { RegistryState } from './state.js';

export function schemaOf(state: RegistryState, key: SchemaKey): SchemaRecord {
  const [schema] = state.schemasWith(key);
  if (schema === undefined) throw new RegistryError('schemaNotFound', `Schema ${key} not found`);
  return schema;
}

export function subjectNotFound(subject: string): RegistryError {
  return new RegistryError('subjectNotFound', `Subject '${subject}' not found.`);
}

export function versionsOf(state: RegistryState, subject: string, visibility: Visibility): VersionRecord[] {
  const versions = state.versions(subject, visibility);
  if (versions.length === 0) throw subjectNotFound(subject);
  return versions;
}

export function versionOf(state: RegistryState, { subject, version }: VersionKey, visibility: Visibility): VersionRecord {
  const found = versionsOf(state, subject, visibility).findLast((each) => version === 'latest' || each.version === version);
  if (found === undefined) throw new RegistryError('versionNotFound', `Version ${version} not found.`);
  return found;
}

export function identified({ id, guid, schemaType, references, metadata, ruleSet, schema }: SchemaRecord): IdentifiedSchema {
  return { id, guid, schemaType, references, metadata, ruleSet, schema };
}

export function registered({ subject, version, deleted }: VersionRecord, schema: SchemaRecord): RegisteredSchema {
  return { subject, version, ...identified(schema), deleted };
}

/** The last of the versions whose schema passes the test. */
export function findLatest(
  state: RegistryState,
  versions: readonly VersionRecord[],
  isWanted: (schema: SchemaRecord) => boolean,
): RegisteredSchema | undefined {
  const found = versions.findLast(({ id }) => isWanted(schemaOf(state, id)));
  return found && registered(found, schemaOf(state, found.id));
}

export function listSchemas(
  state: RegistryState,
  { subjects, visibility, latestOnly, start, end }: SchemaListing,
): RegisteredSchema[] {
  const versions = subjects.flatMap((subject) => state.versions(subject, visibility).slice(latestOnly ? -1 : 0));
  let size = 0;
  return versions.slice(start, end).map((version, index) => {
    const row = registered(version, schemaOf(state, version.id));
    size += Buffer.byteLength(JSON.stringify(row)) + 1;
    if (size <= registryLimits.listingSize) return row;
    throw new RegistryError('badRequest', `The listing is too large; request it in parts, with offset and limit=${index}`);
  });
}

/** The subjects of the versions, and of every version that references one of them, directly or indirectly. */
export function subjectsUsing(state: RegistryState, versions: readonly SubjectVersion[]): string[] {
  const reached = new Set(versions);
  const visited = new Set<SchemaRecord>();
  for (const version of reached) {
    for (const schema of state.schemasReferencing(version)) {
      if (visited.has(schema)) continue;
      visited.add(schema);
      for (const user of state.versionsWith(schema.id, 'all')) reached.add(user);
    }
  }
  return [...new Set([...reached].map(({ subject }) => subject))];
}

/** Collects what the schema references. Each schema is visited once, however many paths lead to it. */
export function sourceOf(state: RegistryState, content: SchemaContent, budget = new SchemaBudget()): SchemaSource {
  const dependencies = new Map<string, string>();
  const idsByName = new Map<string, number>();

  function visit(reference: SchemaReference): void {
    const { name, subject, version } = reference;
    budget.spend(10 + name.length + subject.length);
    const target = `the reference "${name}" is to version ${version} of subject '${subject}'`;
    const id = state.version(reference)?.id;
    if (id === undefined) throw invalidSchema(`${target}, which does not exist; register it first`);
    // Clients disagree about which of the two such a name means, and would silently drop the fields that only one has.
    if ((idsByName.get(name) ?? id) !== id)
      throw invalidSchema(
        `${target}, but another direct or indirect reference gives that name to a different schema; make them all use one version`,
      );
    if (dependencies.has(name)) return;
    idsByName.set(name, id);
    const { schemaType, schema, references = [] } = schemaOf(state, id);
    if (schemaType !== content.schemaType) throw invalidSchema(`${target}, which is ${schemaType} and not ${content.schemaType}`);
    budget.nested(() => references.forEach(visit));
    dependencies.set(name, schema);
    if (dependencies.size > registryLimits.dependencies)
      throw invalidSchema(`it references more than ${registryLimits.dependencies} schemas, directly or indirectly`);
  }

  content.references?.forEach(visit);
  return { text: content.schema, references: dependencies };
}
