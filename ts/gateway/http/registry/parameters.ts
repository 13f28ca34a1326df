import { registryNumberMax, type SchemaKey, type VersionKey, type Visibility } from '../../../model/schema-registry.js';
import { rejection } from './responses.js';

export const parameterDescriptions = {
  subject: 'Name of the subject',
  version: 'A version number, or "latest"',
  id: 'ID of the schema',
  guid: 'GUID of the schema',
  namespace: 'Namespace of the resource',
  resource: 'Name of the resource',
  deleted: '"true" includes what is soft-deleted',
  deletedOnly: '"true" returns only what is soft-deleted',
  format: '"serialized" returns a Protobuf schema as a descriptor in base64',
  normalize: '"true" ignores differences in order that have no meaning',
  verbose: '"true" adds the reasons',
  permanent: '"true" removes what was soft-deleted before',
  defaultToGlobal: '"true" falls back to the setting of the registry',
  force: '"true" allows IMPORT although schemas exist',
  subjectPrefix: 'Only subjects that start with this',
  latestOnly: '"true" returns only the latest version of each subject',
  key: 'Name of a metadata property; may be repeated',
  value: 'Value of the metadata property',
  offset: 'Number of results to skip',
  limit: 'Maximum number of results',
} as const;
export type ParameterName = keyof typeof parameterDescriptions;

/** The path and query parameters of a request to the registry. */
export class RegistryParameters {
  readonly #path: Readonly<Record<string, string>>;
  readonly #query: URLSearchParams;

  constructor(path: Readonly<Record<string, string>>, query: URLSearchParams) {
    this.#path = path;
    this.#query = query;
  }

  /** Empty if the request is about the whole registry. */
  get subject(): string {
    return this.#path['subject'] ?? '';
  }

  get versionKey(): VersionKey {
    const { subject = '', version = '' } = this.#path;
    if (version === 'latest' || version === '-1') return { subject, version: 'latest' };
    if (/^[1-9]\d*$/.test(version) && Number(version) <= registryNumberMax) return { subject, version: Number(version) };
    throw rejection('invalidVersion', `The version '${version}' is not valid; use a number from 1 to 2^31-1, or "latest"`);
  }

  get schemaKey(): SchemaKey {
    const { id = '', guid } = this.#path;
    if (guid !== undefined) return guid.toLowerCase();
    if (!/^\d+$/.test(id)) throw rejection('schemaNotFound', `Schema ${id} not found`);
    return Number(id);
  }

  get visibility(): Visibility {
    if (this.flag('deletedOnly')) return 'deleted';
    return this.flag('deleted') ? 'all' : 'live';
  }

  /** Clients put `:*:` first to mean every context, and `:.:` to mean the default one. */
  get subjectPrefix(): string {
    return (this.#query.get('subjectPrefix') ?? '').replace(/^:[*.]:/, '');
  }

  get isSerialized(): boolean {
    return this.#query.get('format') === 'serialized';
  }

  get metadata(): ReadonlyMap<string, string> {
    const values = this.#query.getAll('value');
    return new Map(this.#query.getAll('key').map((key, index) => [key, values[index] ?? '']));
  }

  get range(): { readonly start: number; readonly end: number } {
    const start = Math.max(this.#integer('offset'), 0);
    const limit = this.#integer('limit');
    return { start, end: limit > 0 ? start + limit : Number.POSITIVE_INFINITY };
  }

  page<T>(items: readonly T[]): readonly T[] {
    const { start, end } = this.range;
    return items.slice(start, end);
  }

  /** Python's client writes `True`. */
  flag(name: ParameterName): boolean {
    return this.#query.get(name)?.toLowerCase() === 'true';
  }

  #integer(name: ParameterName): number {
    const value = Number(this.#query.get(name));
    if (!Number.isInteger(value)) throw rejection('badRequest', `${name} must be an integer`);
    return value;
  }
}
