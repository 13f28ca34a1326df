import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { SchemaContent, SchemaKey } from '../../../model/schema-registry.js';
import type { ScanSchema } from '../ports.js';
import { RegistryAccess } from '../registry/call.js';
import { Rejection } from '../registry/responses.js';
import type { RouteContext } from '../route.js';

/** Binary data can name a different schema ID in every record. Beyond these limits, a request's records count as undecoded. */
const lookupsMax = 256;
const sizeMax = 4 << 20;

/** The schemas that one request of a search has needed. They are read with the permissions of the request's client. */
export class SearchSchemas {
  /** A schema is `undefined` here if it does not exist, or the client may not read it. */
  readonly loaded = new Map<SchemaKey, ScanSchema | undefined>();
  readonly #registry: RegistryAccess;
  #lookupsCount = 0;
  #size = 0;

  constructor(context: RouteContext) {
    this.#registry = new RegistryAccess(context);
  }

  /** Whether the request should read no further, so that the next read has a whole budget. */
  get isSpent(): boolean {
    return this.#lookupsCount >= lookupsMax / 2 || this.#size >= sizeMax / 2;
  }

  get #isFull(): boolean {
    return this.#lookupsCount >= lookupsMax || this.#size >= sizeMax;
  }

  /** Returns whether it has loaded any schema. Fails if the registry is unavailable. */
  async load(ids: readonly SchemaKey[]): Promise<Result<boolean, Failure>> {
    let hasNew = false;
    for (const id of ids) {
      if (this.#isFull) break;
      this.loaded.set(id, undefined);
      try {
        this.loaded.set(id, await this.#fetch(id));
        hasNew = true;
      } catch (error) {
        if (!(error instanceof Rejection)) throw error;
        const { reason } = error;
        if ('error' in reason && !reason.error.endsWith('-authorization-failed')) return failed(reason);
      }
    }
    return ok(hasNew);
  }

  async #fetch(id: SchemaKey): Promise<ScanSchema | undefined> {
    const options = { client: this.#registry.client, visibility: 'all', isSerialized: false } as const;
    const references = new Map<string, string>();
    const seen = new Set<string>();
    /** Adds each reference after those that it refers to. Returns false if the budget does not suffice. */
    const visit = async (referrer: SchemaContent): Promise<boolean> => {
      this.#size += referrer.schema.length;
      for (const { name, subject, version } of referrer.references ?? []) {
        if (seen.has(name)) continue;
        if (this.#isFull) return false;
        seen.add(name);
        this.#lookupsCount += 1;
        const referenced = await this.#registry.invoke('version', { subject, version }, options);
        if (!(await visit(referenced))) return false;
        references.set(name, referenced.schema);
      }
      return true;
    };
    this.#lookupsCount += 1;
    await this.#registry.requireReadable(id);
    const schema = await this.#registry.invoke('schema', id, options);
    return (await visit(schema)) ? { guid: schema.guid, type: schema.schemaType, text: schema.schema, references } : undefined;
  }
}
