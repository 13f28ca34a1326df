// A node's copy in memory of the schema registry's topic, __schemas, with indexes for the lookups that requests need. A *subject*
// has numbered *versions*, and each version names a *schema* by its ID. Several versions can share one schema. A soft-deleted
// version stays here with `deleted` set, and `Visibility` says whether a query includes those.

import { appendTo } from '@millrace/common/collections';
import type {
  RegistryConfig,
  RegistryMode,
  SchemaKey,
  SettingScope,
  SubjectVersion,
  Visibility,
} from '../../model/schema-registry.js';
import { type RegistryRecord, type SchemaRecord, sizeOf, type VersionRecord, versionKeyOf } from './records.js';

/** The records of __schemas, indexed. Only `apply` changes it. */
export class RegistryState {
  readonly #schemas = new Map<number, SchemaRecord>();
  readonly #schemasByGuid = new MultiMap<string, SchemaRecord>();
  readonly #schemasByDigest = new MultiMap<string, SchemaRecord>();
  readonly #schemasByReference = new MultiMap<string, SchemaRecord>();
  readonly #versions = new Map<string, VersionRecord>();
  readonly #versionsBySubject = new MultiMap<string, VersionRecord>();
  readonly #versionsById = new MultiMap<number, VersionRecord>();
  readonly #configs = new Map<SettingScope, RegistryConfig>();
  readonly #modes = new Map<SettingScope, RegistryMode>();
  #lastId = 0;
  #size = 0;

  /** `previous` is the object that was applied for the same key before. */
  apply(record: RegistryRecord | undefined, previous: RegistryRecord | undefined): void {
    if (previous !== undefined) this.#index(previous, 'delete');
    if (record !== undefined) this.#index(record, 'set');
  }

  #index(record: RegistryRecord, action: 'set' | 'delete'): void {
    this.#size += action === 'set' ? sizeOf(record) : -sizeOf(record);
    switch (record.kind) {
      case 'schema':
        this.#schemas[action](record.id, record);
        this.#schemasByGuid[action](record.guid, record);
        this.#schemasByDigest[action](record.digest, record);
        for (const reference of record.references ?? []) this.#schemasByReference[action](versionKeyOf(reference), record);
        break;
      case 'version':
        this.#versions[action](versionKeyOf(record), record);
        this.#versionsBySubject[action](record.subject, record);
        this.#versionsById[action](record.id, record);
        break;
      case 'config':
        this.#configs[action](record.scope, record.config);
        break;
      case 'mode':
        this.#modes[action](record.scope, record.mode);
        break;
      case 'last-id':
        this.#lastId = record.id;
    }
  }

  get lastId(): number {
    return this.#lastId;
  }

  get usage() {
    return { subjects: this.#versionsBySubject.lists.size, schemas: this.#schemas.size, size: this.#size };
  }

  get configs(): ReadonlyMap<SettingScope, RegistryConfig> {
    return this.#configs;
  }

  get modes(): ReadonlyMap<SettingScope, RegistryMode> {
    return this.#modes;
  }

  /** Imports can give one schema, and so one GUID, several IDs. */
  schemasWith(key: SchemaKey): readonly SchemaRecord[] {
    if (typeof key === 'string') return this.#schemasByGuid.get(key);
    const schema = this.#schemas.get(key);
    return schema === undefined ? [] : [schema];
  }

  schemasWithDigest(digest: string): readonly SchemaRecord[] {
    return this.#schemasByDigest.get(digest);
  }

  schemasReferencing(version: SubjectVersion): readonly SchemaRecord[] {
    return this.#schemasByReference.get(versionKeyOf(version));
  }

  /** A subject is deleted when all its versions are. */
  subjects(visibility: Visibility): string[] {
    const subjects: string[] = [];
    for (const [subject, versions] of this.#versionsBySubject.lists)
      if (isVisible({ deleted: versions.every(({ deleted }) => deleted) }, visibility)) subjects.push(subject);
    return subjects;
  }

  version(key: SubjectVersion): VersionRecord | undefined {
    return this.#versions.get(versionKeyOf(key));
  }

  /** In ascending order. */
  versions(subject: string, visibility: Visibility): VersionRecord[] {
    const versions = this.#versionsBySubject.get(subject).filter((each) => isVisible(each, visibility));
    return versions.sort((left, right) => left.version - right.version);
  }

  versionsWith(key: SchemaKey, visibility: Visibility): VersionRecord[] {
    return this.schemasWith(key).flatMap(({ id }) => this.#versionsById.get(id).filter((each) => isVisible(each, visibility)));
  }
}

function isVisible({ deleted }: { readonly deleted: boolean }, visibility: Visibility): boolean {
  return visibility === 'all' || deleted === (visibility === 'deleted');
}

/** Most keys have one value, so the values are kept in arrays. No array is empty. */
class MultiMap<Key, Value> {
  readonly lists = new Map<Key, Value[]>();

  get(key: Key): readonly Value[] {
    return this.lists.get(key) ?? [];
  }

  set(key: Key, value: Value): void {
    appendTo(this.lists, key, value);
  }

  delete(key: Key, value: Value): void {
    const list = this.lists.get(key) ?? [];
    list.splice(list.indexOf(value), 1);
    if (list.length === 0) this.lists.delete(key);
  }
}
