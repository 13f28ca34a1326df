// Loads and caches the public keys (JWKS) with which tokens.ts verifies the JWTs of an external identity provider.

import { createReadStream } from 'node:fs';
import type { Clock } from '@millrace/common/clock';
import type { CryptoKey, JWSHeaderParameters } from 'jose';

const loadTimeoutMs = 5_000;
const documentSizeMax = 1 << 20;
/** Minimum time between loads, so that tokens with made-up key IDs cannot flood the provider. */
const pauseMs = 5_000;
/**
 * Maximum logins that wait for a load. It is high, because a node that has just started may get thousands before it has the keys.
 */
const waitingMax = 4096;

/** Reads a JSON Web Key Set. Redirects are refused, because they could lead from https to http. */
export async function readKeySet(url: string): Promise<unknown> {
  const signal = AbortSignal.timeout(loadTimeoutMs);
  if (new URL(url).protocol === 'file:') return readJson(createReadStream(new URL(url), { signal }));
  const response = await fetch(url, { signal, redirect: 'error', headers: { accept: 'application/json' } });
  if (response.ok && response.body !== null) return readJson(response.body);
  await response.body?.cancel();
  throw new Error(`HTTP status ${response.status}`);
}

async function readJson(source: AsyncIterable<Uint8Array>): Promise<unknown> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  for await (const chunk of source) {
    size += chunk.length;
    if (size > documentSizeMax) throw new Error(`the document is larger than ${documentSizeMax} bytes`);
    chunks.push(chunk);
  }
  try {
    return JSON.parse(Buffer.concat(chunks).toString());
  } catch {
    // The parser's own message quotes the document.
    throw new Error('the document is not JSON');
  }
}

export interface KeySetPorts {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  read(): Promise<unknown>;
  onLoadFailed(reason: string): void;
}

/**
 * One thread's copy of an identity provider's public keys. It is loaded on first use, when it is old, and when a token names
 * an unknown key. While the provider is unreachable, the last keys stay in use.
 */
export class KeySet {
  readonly #refreshMs: number;
  readonly #ports: KeySetPorts;
  #select: ((header: JWSHeaderParameters) => Promise<CryptoKey>) | undefined;
  #loadedAtMs = Number.NEGATIVE_INFINITY;
  #attemptedAtMs = Number.NEGATIVE_INFINITY;
  #hasFailed = false;
  #loading: Promise<void> | undefined;
  #waitingCount = 0;

  constructor(refreshMs: number, ports: KeySetPorts) {
    this.#refreshMs = refreshMs;
    this.#ports = ports;
  }

  /** `unavailable` means that the provider may have the key, but could not be asked. */
  async find(header: JWSHeaderParameters): Promise<readonly CryptoKey[] | 'unknown' | 'unavailable'> {
    if (this.#ports.clock.monotonicMs() - this.#loadedAtMs >= this.#refreshMs) {
      // Wait for the new keys, so that a withdrawn key is rejected at once. If the last load has failed, waiting would only delay
      // every login, so the load runs in the background.
      if (this.#hasFailed) void this.#load();
      else if (!(await this.#awaitLoad())) return 'unavailable';
    }
    const known = await this.#lookUp(header);
    if (known !== undefined) return known;
    if (!(await this.#awaitLoad())) return 'unavailable';
    return (await this.#lookUp(header)) ?? (this.#hasFailed ? 'unavailable' : 'unknown');
  }

  async #lookUp(header: JWSHeaderParameters): Promise<readonly CryptoKey[] | undefined> {
    return this.#select?.(header).then(
      (key) => [key],
      () => undefined,
    );
  }

  /** Returns false if too many logins are already waiting. */
  async #awaitLoad(): Promise<boolean> {
    if (this.#waitingCount >= waitingMax) return false;
    this.#waitingCount += 1;
    await this.#load();
    this.#waitingCount -= 1;
    return true;
  }

  /** Returns the load in progress, after starting one if the pause is over. */
  #load(): Promise<void> | undefined {
    const { clock } = this.#ports;
    if (clock.monotonicMs() - this.#attemptedAtMs < Math.min(pauseMs, this.#refreshMs)) return this.#loading;
    this.#loading ??= this.#replaceKeys().finally(() => {
      this.#attemptedAtMs = clock.monotonicMs();
      this.#loading = undefined;
    });
    return this.#loading;
  }

  async #replaceKeys(): Promise<void> {
    try {
      const { createLocalJWKSet } = await import('jose');
      this.#select = createLocalJWKSet((await this.#ports.read()) as Parameters<typeof createLocalJWKSet>[0]);
      this.#loadedAtMs = this.#ports.clock.monotonicMs();
      this.#hasFailed = false;
    } catch (error) {
      this.#hasFailed = true;
      const { message, cause } = error as Error;
      this.#ports.onLoadFailed(cause instanceof Error ? `${message}: ${cause.message}` : message);
    }
  }
}
