// Reads the schema registry of the cluster that a mirror copies, the *source*. It may be any Confluent-compatible registry, so
// only the routes that all of those have are used.
//
// The URL must not become a way to read other servers that a node can reach. So every request is a GET of a fixed path below it,
// redirects are not followed, only the registry's own credentials are sent, and no error quotes a response.

import type { Send } from '@millrace/client/internal/http/client';
import { nodeSender } from '@millrace/client/internal/http/node';
import { slicesOf } from '@millrace/common/collections';
import { isObject, tryParseJson } from '@millrace/common/json';
import type { SourceRegistry } from '@millrace/protocol/admin/mirror';
import type { SchemaContent, SchemaReference, SubjectVersion } from '../../../model/schema-registry.js';

export interface SchemaVersion extends SchemaContent, SubjectVersion {
  readonly id: number;
  readonly guid?: string | undefined;
  readonly deleted: boolean;
}

export type ConfigFields = Readonly<Record<string, unknown>>;

export interface RegistryContents {
  readonly versions: readonly SchemaVersion[];
  /** The configs by subject, for the subjects that have their own. That of the whole registry has the key ''. */
  readonly configs: ReadonlyMap<string, ConfigFields>;
}

/** Confluent's registry silently cuts a listing of subjects at this length. */
const subjectsLimit = 20_000;
const responseSizeMax = 8 * 2 ** 20;
/** The limit for all responses of one reading, which are kept in memory together. */
const totalSizeMax = 64 * 2 ** 20;
/** Every response counts as at least this large, which also limits the number of requests. */
const responseSizeMin = 256;
const concurrentSubjectsMax = 8;
const requestTimeoutMs = 10_000;

const isText = (value: unknown): value is string => typeof value === 'string';
const isNumber = (value: unknown): value is number => Number.isInteger(value) && Number(value) > 0;
const listOf =
  <T>(isItem: (item: unknown) => item is T) =>
  (value: unknown): value is T[] =>
    Array.isArray(value) && value.every(isItem);
const isReference = (value: unknown): value is SchemaReference =>
  isObject(value) && isText(value['name']) && isText(value['subject']) && Number.isInteger(value['version']);
const isSchema = (value: unknown): value is SchemaVersion =>
  isObject(value) && isNumber(value['id']) && isText(value['schema']) && listOf(isReference)(value['references'] ?? []);
/** In a URL, these subjects would name another route. */
const isSubject = (value: unknown): value is string => isText(value) && !['', '.', '..'].includes(value);

/** Says why the URL cannot be used, or returns `undefined`. After a `?` or a `#`, the fixed paths would have no effect. */
export function registryUrlProblem(text: string): string | undefined {
  const url = text.length > 300 || /[?#]/.test(text) ? null : URL.parse(text);
  const isValid = url !== null && ['http:', 'https:'].includes(url.protocol) && url.username === '' && url.password === '';
  return isValid ? undefined : "the registry's URL must have the form http[s]://HOST[:PORT][/PATH], without a login or a query";
}

/** One reading of the source's registry. */
export class RegistryReader {
  readonly #url: string;
  readonly #headers: Record<string, string>;
  readonly #send: Send;
  readonly #signal: AbortSignal | undefined;
  #totalSize = 0;

  constructor({ url, ssl, login }: SourceRegistry, signal?: AbortSignal) {
    const basic = login && Buffer.from(`${login.username}:${login.password}`).toString('base64');
    this.#url = new URL(url).href.replace(/\/$/, '');
    this.#headers = basic === undefined ? {} : { authorization: `Basic ${basic}` };
    this.#send = nodeSender({ ssl: (ssl ?? false) as object | false }, undefined, responseSizeMax);
    this.#signal = signal;
  }

  /** All subjects, including soft-deleted ones. */
  async subjects(): Promise<readonly string[]> {
    const subjects = await this.#get('/subjects?deleted=true', listOf(isSubject));
    if (subjects.length < subjectsLimit) return subjects;
    throw new Error(`the source's registry has ${subjectsLimit} subjects or more, which is too many to copy`);
  }

  async read(): Promise<RegistryContents> {
    const versions: SchemaVersion[] = [];
    const configs = new Map([['', await this.#get('/config', isObject)]]);
    const readSubject = async (subject: string) => {
      const name = encodeURIComponent(subject);
      const all = await this.#get(`/subjects/${name}/versions?deleted=true`, listOf(isNumber));
      const live = new Set(await this.#get(`/subjects/${name}/versions`, listOf(isNumber), []));
      for (const version of all) {
        const found = await this.#get(`/subjects/${name}/versions/${version}?deleted=true`, isSchema);
        versions.push({ ...contentOf(found), subject, version, id: found.id, guid: found.guid, deleted: !live.has(version) });
      }
      const config = await this.#get(`/config/${name}`, isObject, {});
      if (Object.keys(config).length > 0) configs.set(subject, config);
    };
    for (const subjects of slicesOf(await this.subjects(), concurrentSubjectsMax)) await Promise.all(subjects.map(readSubject));
    return { versions: versions.sort((a, b) => a.id - b.id), configs };
  }

  /** With `ifAbsent`, HTTP 404 is not an error. */
  async #get<T>(path: string, isValid: (json: unknown) => json is T, ifAbsent?: T): Promise<T> {
    this.#signal?.throwIfAborted();
    // The path may contain a subject, which not every reader of the error may see.
    const failure = (reason: string) => new Error(`GET ${this.#url}/${path.split(/[/?]/)[1]}: ${reason}`);
    const request = { method: 'GET', headers: this.#headers, body: null, signal: AbortSignal.timeout(requestTimeoutMs) };
    const { status, text } = await this.#send(this.#url + path, request).catch(({ message }) => Promise.reject(failure(message)));
    this.#totalSize += Math.max(text.length, responseSizeMin);
    if (this.#totalSize > totalSizeMax)
      throw failure(`the registry holds more than the ${totalSizeMax >> 20} MiB that can be copied`);
    if (status === 404 && ifAbsent !== undefined) return ifAbsent;
    if (status !== 200) throw failure(`HTTP ${status}; check the registry's URL and login`);
    const json = tryParseJson(text);
    if (isValid(json)) return json;
    throw failure('the response is not that of a schema registry');
  }
}

/** The fields that define a schema. Registries leave out the type of an Avro schema, and some send null for an absent field. */
export function contentOf({ schemaType, schema, references, metadata, ruleSet }: SchemaContent): SchemaContent {
  return {
    schemaType: schemaType ?? 'AVRO',
    schema,
    references: (references ?? []).map(({ name, subject, version }) => ({ name, subject, version })),
    metadata: metadata ?? undefined,
    ruleSet: ruleSet ?? undefined,
  };
}
