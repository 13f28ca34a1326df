import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { StaticFiles } from '../gateway/http/ports.js';

// This path works from both ts/broker and dist/broker, as each is two levels below the root.
const dist = fileURLToPath(new URL('../../dist', import.meta.url));

/** The browser SDK, and the codecs that it loads from its own directory on first use. */
const sdkFiles = /^\/(sdk(-\w+)?\.js|zstd\.wasm)$/;

type Found = ReturnType<StaticFiles['find']>;

/** Serves the built console and browser SDK. There are few files, so each is read on first request and then cached. */
export class ProgramFiles implements StaticFiles {
  readonly #cache = new Map<string, NonNullable<Found>>();

  find(path: string): Found {
    const cached = this.#cache.get(path);
    if (cached !== undefined) return cached;
    const found = read(path);
    // Do not cache misses, or requests for arbitrary paths could exhaust memory.
    if (found !== undefined) this.#cache.set(path, found);
    return found;
  }
}

function read(path: string): Found {
  const file = sdkFiles.test(path) ? join(dist, 'sdk', 'browser', path) : join(dist, 'console', path);
  try {
    const bytes = readFileSync(file);
    return { bytes, etag: `"${createHash('sha256').update(bytes).digest('base64url').slice(0, 22)}"` };
  } catch {
    return undefined;
  }
}
