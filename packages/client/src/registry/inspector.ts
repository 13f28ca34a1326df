import { type Clock, systemClock } from '@millrace/common/clock';
import { messageOf } from '@millrace/common/result';
import type { MillraceError } from '../core/errors.js';
import type { RegistryApi } from './api.js';
import { type Decoder, Decoders } from './decoders.js';
import type { Frame } from './framing.js';
import type { SchemaId, SchemaType } from './schema.js';

// Shows records that were written with a schema as JSON. A frame (framing.ts) is a key or value split into its schema ID and its
// payload. The caller first awaits `load` for a frame, which fetches the schema, and then calls the synchronous `inspect`.
//
// Lookups are limited, because binary data can look like any ID. In each period of 30 s, at most 100 IDs may be missing or
// loading, and a missing one is not asked for again. If the registry is unreachable, nothing is fetched for 30 s.

export interface Inspected {
  readonly id: SchemaId;
  readonly type: SchemaType;
  /** The value as one line of JSON. */
  readonly json: string;
}

const periodMs = 30_000;
/** Binary data can name a different ID in every record. */
const missesPerPeriodMax = 100;
const jsonLengthMax = 32 * 1024 * 1024;
const textDecoder = new TextDecoder();

/**
 * Decodes records for display, in the CLI and the console. Any bytes may look as if they had a schema ID, so this never throws:
 * bytes count as encoded only if the registry has their schema and it decodes all of them.
 */
export class Inspector {
  readonly #decoders: Decoders;
  readonly #onProblem: (message: string) => void;
  readonly #clock: Clock;
  readonly #loading = new Map<SchemaId, Promise<void>>();
  /** The IDs that could not be loaded in this period. */
  readonly #misses = new Set<SchemaId>();
  #isUnreachable = false;
  #periodEndMs = 0;

  constructor(api: RegistryApi, onProblem: (message: string) => void, clock = systemClock) {
    this.#decoders = new Decoders(api, { json: true });
    this.#onProblem = onProblem;
    this.#clock = clock;
  }

  /** Returns a promise if the frame's schema must be fetched before `inspect` can decode it. */
  load({ id }: Frame): Promise<void> | undefined {
    if (this.#decoders.get(id) === undefined && !this.#loading.has(id) && this.#mayFetch(id))
      this.#loading.set(id, this.#fetch(id));
    return this.#loading.get(id);
  }

  inspect({ id, payload }: Frame): Inspected | undefined {
    const decoder = this.#decoders.get(id);
    const json = decoder && decodeToJson(decoder, payload);
    return decoder && json !== undefined ? { id, type: decoder.type, json } : undefined;
  }

  #mayFetch(id: SchemaId): boolean {
    if (this.#clock.monotonicMs() >= this.#periodEndMs) this.#startPeriod(false);
    return !this.#isUnreachable && !this.#misses.has(id) && this.#misses.size + this.#loading.size < missesPerPeriodMax;
  }

  #startPeriod(isUnreachable: boolean): void {
    this.#periodEndMs = this.#clock.monotonicMs() + periodMs;
    this.#isUnreachable = isUnreachable;
    this.#misses.clear();
  }

  async #fetch(id: SchemaId): Promise<void> {
    try {
      await this.#decoders.load(id);
    } catch (error) {
      if ((error as MillraceError).retriable) this.#startPeriod(true);
      this.#onProblem(`records with schema ID ${id} are shown as bytes: ${messageOf(error)}`);
    }
    if (this.#decoders.get(id) === undefined) this.#misses.add(id);
    this.#loading.delete(id);
  }
}

/** Returns the value as one line of JSON, or `undefined` if the decoder does not decode the whole payload. */
export function decodeToJson({ type, decode }: Decoder, payload: Uint8Array): string | undefined {
  try {
    const value = decode(payload);
    // JSON is shown as it was written, which keeps integers beyond 2^53 exact. Its line breaks are never inside a string.
    return type === 'JSON' ? textDecoder.decode(payload).replace(/[\r\n]/g, ' ') : boundedJson(value);
  } catch {
    return undefined;
  }
}

/** Field names and enum symbols come from the schema, so a few bytes could otherwise become gigabytes of text. */
function boundedJson(value: unknown): string {
  let length = 0;
  return JSON.stringify(value, (name, item) => {
    length += name.length + (typeof item === 'string' ? item.length : 1);
    if (length > jsonLengthMax) throw new Error('the value is too large to show');
    return item;
  });
}
