import type { Clock } from '@millrace/common/clock';
import type { Result } from '@millrace/common/result';
import type { RegistryApi } from '../../model/schema-registry.js';
import { type RemoteService, remoteService, type ServiceCaller } from '../../model/services.js';

export interface SubjectId {
  readonly subject: string;
  /** A schema's number or GUID. */
  readonly id: number | string;
}

/** Whether the ID is registered under the subject, or why the registry cannot say. */
export type LookupResult = Result<boolean, { readonly message?: string }>;

/** An entry that is used after this time is confirmed in the background, so that steady producers never wait. */
export const refreshMs = 5000;
/**
 * An entry is not used after this time. It bounds how long a deleted schema is accepted, and covers a failover of the registry.
 */
export const expiryMs = 30_000;
const entriesMax = 10_000;
const lookupsMax = 64;

interface Entry {
  readonly confirmedMs: number;
  refreshAtMs: number;
}

/** The schema IDs that the registry has recently confirmed. Unknown IDs are not kept, so that a new schema works at once. */
export class SchemaIdCache {
  readonly #registry: RemoteService<RegistryApi>;
  readonly #clock: Clock;
  /** In the order in which they were confirmed. */
  readonly #entries = new Map<string, Entry>();
  readonly #lookups = new Set<string>();

  constructor(services: ServiceCaller, clock: Clock) {
    this.#registry = remoteService(services, 'registry');
    this.#clock = clock;
  }

  has(wanted: SubjectId): boolean {
    const entry = this.#entries.get(cacheKey(wanted));
    const nowMs = this.#clock.monotonicMs();
    if (entry === undefined || nowMs >= entry.confirmedMs + expiryMs) return false;
    if (nowMs >= entry.refreshAtMs && this.tryLookUp(wanted)) entry.refreshAtMs = nowMs + refreshMs;
    return true;
  }

  /** Starts a lookup. Returns false if one for the same ID, or too many others, are in flight. */
  tryLookUp(wanted: SubjectId, done?: (result: LookupResult) => void): boolean {
    const key = cacheKey(wanted);
    if (this.#lookups.has(key) || this.#lookups.size >= lookupsMax) return false;
    this.#lookups.add(key);
    const startedMs = this.#clock.monotonicMs();
    void this.#registry.hasSchemaId({ subject: wanted.subject, id: wanted.id }).then((call) => {
      const result = call.ok ? call.value : call;
      this.#lookups.delete(key);
      if (result.ok) this.#entries.delete(key);
      if (result.ok && result.value) this.#add(key, startedMs);
      done?.(result);
    });
    return true;
  }

  #add(key: string, confirmedMs: number): void {
    this.#entries.set(key, { confirmedMs, refreshAtMs: confirmedMs + refreshMs });
    const [oldest = key] = this.#entries.keys();
    if (this.#entries.size > entriesMax) this.#entries.delete(oldest);
  }
}

function cacheKey({ subject, id }: SubjectId): string {
  return `${id}/${subject}`;
}
