import { tryParseJson } from '@millrace/common/json';
import { aBoolean, aCount, checkOptions } from '../core/arguments.js';
import type { GatewayAddresses } from '../core/client.js';
import { AuthenticationError, errorForName, type MillraceError } from '../core/errors.js';
import { HttpClient, type HttpOptions, type HttpResponse, httpOptionsShape, type Send } from '../http/client.js';
import { RegistryError } from './errors.js';
import {
  type CompatibilityLevel,
  type RegistryMode,
  type Schema,
  type SchemaDefinition,
  type SchemaId,
  type SchemaType,
  type SchemaVersion,
  schemaOf,
} from './schema.js';

/** A schema in a response, which leaves out the type if it is Avro. */
type WireSchema = Omit<SchemaVersion, 'type' | 'references'> & { schemaType?: SchemaType; references?: Schema['references'] };

export interface ReadOptions {
  /** Includes soft-deleted subjects and versions. */
  readonly deleted?: boolean;
  /** Aborting stops the retries. */
  readonly signal?: AbortSignal | undefined;
}

export interface CompatibilityResult {
  readonly isCompatible: boolean;
  /** The fields and the rules that they break. */
  readonly messages: readonly string[];
}

const segment = (name: string | undefined) => (name === undefined ? '' : `/${encodeURIComponent(name)}`);

function fromWire({ schemaType = 'AVRO', schema, references = [] }: WireSchema): Schema {
  return { type: schemaType, schema, references };
}

function versionFromWire(wire: WireSchema): SchemaVersion {
  return { subject: wire.subject, version: wire.version, id: wire.id, ...fromWire(wire) };
}

function toWire(definition: SchemaDefinition): object {
  const { type, schema, references } = schemaOf(definition);
  return { schemaType: type, schema, references };
}

/** The requests of Confluent's Schema Registry API. Nothing is cached. */
export class RegistryApi {
  readonly #http: HttpClient;

  /** Internal. Use `schemaRegistry`. */
  constructor(http: HttpClient) {
    this.#http = http;
  }

  listSubjects(options: ReadOptions = {}): Promise<string[]> {
    return this.#get('/subjects', options);
  }

  /** The latest version of every subject that starts with `prefix`. */
  async listLatest(prefix = ''): Promise<SchemaVersion[]> {
    const path = `/schemas?latestOnly=true&subjectPrefix=${encodeURIComponent(prefix)}`;
    return (await this.#get<WireSchema[]>(path)).map(versionFromWire);
  }

  /** The IDs and GUIDs of all subjects that this client may read, including soft-deleted ones. */
  async listIds(options: Pick<ReadOptions, 'signal'> = {}): Promise<Set<SchemaId>> {
    const ids = new Set<SchemaId>();
    for (let offset = 0; ;) {
      const page = await this.#get<{ id: number; guid: string }[]>(`/schemas?deleted=true&offset=${offset}&limit=200`, options);
      if (page.length === 0) return ids;
      for (const { id, guid } of page) ids.add(id).add(guid);
      offset += page.length;
    }
  }

  listVersions(subject: string, options: ReadOptions = {}): Promise<number[]> {
    return this.#get(`/subjects${segment(subject)}/versions`, options);
  }

  /** The subjects and versions that have the schema with this ID, and that this client may read. */
  listVersionsWithId(id: number, options: ReadOptions = {}): Promise<Pick<SchemaVersion, 'subject' | 'version'>[]> {
    return this.#get(`/schemas/ids/${id}/versions`, options);
  }

  async getVersion(subject: string, version: number | 'latest' = 'latest', options: ReadOptions = {}): Promise<SchemaVersion> {
    return versionFromWire(await this.#get(`/subjects${segment(subject)}/versions/${version}`, options));
  }

  async getSchema(id: SchemaId, options: Pick<ReadOptions, 'signal'> = {}): Promise<Schema> {
    return fromWire(await this.#get(typeof id === 'number' ? `/schemas/ids/${id}` : `/schemas/guids${segment(id)}`, options));
  }

  /** Adds the schema as the subject's next version, unless the subject has it already. Returns its ID. */
  async register(subject: string, schema: SchemaDefinition): Promise<number> {
    return (await this.#http.change<WireSchema>('POST', `/subjects${segment(subject)}/versions`, toWire(schema))).id;
  }

  /** Finds the version of a subject that has this schema. */
  async lookup(subject: string, schema: SchemaDefinition): Promise<SchemaVersion> {
    return versionFromWire(await this.#http.request('POST', `/subjects${segment(subject)}`, toWire(schema)));
  }

  /** Tests whether `register` would accept the schema under the subject's compatibility level. */
  async checkCompatibility(subject: string, schema: SchemaDefinition): Promise<CompatibilityResult> {
    const path = `/compatibility/subjects${segment(subject)}/versions?verbose=true`;
    const result = await this.#http.request<{ is_compatible: boolean; messages?: string[] }>('POST', path, toWire(schema));
    return { isCompatible: result.is_compatible, messages: result.messages ?? [] };
  }

  /**
   * Deletes one version or all of them, and returns their numbers. Records stay readable after that soft delete. A second call
   * with `permanent` also removes the schemas.
   */
  async delete(subject: string, options: { version?: number | undefined; permanent?: boolean } = {}): Promise<number[]> {
    checkOptions('delete', options, { version: aCount, permanent: aBoolean });
    const { version, permanent = false } = options;
    const path = `/subjects${segment(subject)}${version === undefined ? '' : `/versions/${version}`}?permanent=${permanent}`;
    return [await this.#http.change<number | number[]>('DELETE', path)].flat();
  }

  /** The level that applies to a subject or, without one, the registry's default. */
  async getCompatibility(subject?: string): Promise<CompatibilityLevel> {
    const path = `/config${segment(subject)}?defaultToGlobal=true`;
    return (await this.#get<{ compatibilityLevel: CompatibilityLevel }>(path)).compatibilityLevel;
  }

  /** A level of null restores the default. */
  async setCompatibility(compatibility: CompatibilityLevel | null, subject?: string): Promise<void> {
    await this.#set(`/config${segment(subject)}`, compatibility === null ? undefined : { compatibility });
  }

  /** The mode that applies to a subject or, without one, the registry's default. */
  async getMode(subject?: string): Promise<RegistryMode> {
    return (await this.#get<{ mode: RegistryMode }>(`/mode${segment(subject)}?defaultToGlobal=true`)).mode;
  }

  /** A mode of null restores the default. */
  async setMode(mode: RegistryMode | null, subject?: string): Promise<void> {
    await this.#set(`/mode${segment(subject)}`, mode === null ? undefined : { mode });
  }

  #get<T>(path: string, { deleted, signal }: ReadOptions = {}): Promise<T> {
    return this.#http.request('GET', deleted ? `${path}?deleted=true` : path, undefined, signal);
  }

  #set(path: string, setting: object | undefined): Promise<unknown> {
    return this.#http.change(setting === undefined ? 'DELETE' : 'PUT', path, setting);
  }
}

export interface RegistryOptions extends HttpOptions {
  /** Set this for a registry that is served at the root of its address, as Confluent's is, and not under /registry. */
  readonly standalone?: boolean | undefined;
}

export function registryHttp(addresses: GatewayAddresses, options: RegistryOptions, send: Send): HttpClient {
  checkOptions('schemaRegistry', options, { ...httpOptionsShape, standalone: aBoolean });
  const basePath = options.standalone ? '' : '/registry';
  return new HttpClient(addresses, options, send, { name: 'the schema registry', basePath, timePath: '/time', errorFrom });
}

function errorFrom({ host, pathname }: URL, { status, text }: HttpResponse): MillraceError {
  // The gateway uses its own error format for a request that it rejects before routing it.
  const body: { error_code?: number; message?: string; error?: { name?: string; message?: string } } = Object(tryParseJson(text));
  const message = body.message ?? body.error?.message ?? `${host}${pathname} returned HTTP ${status}`;
  if (status === 401) return new AuthenticationError('authentication-failed', message);
  if (body.error?.name === 'deadline-exceeded') return errorForName('deadline-exceeded', message);
  return new RegistryError(status, body.error_code ?? status, message);
}
