import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type StaticFiles, sdkFiles } from '../gateway/http/ports.js';

// This path works from both ts/broker and dist/broker, as each is two levels below the root.
const dist = fileURLToPath(new URL('../../dist', import.meta.url));

type Found = ReturnType<StaticFiles['find']>;

/**
 * Serves the built console and browser SDK. Any client may ask for any path, so the directories are listed once and each file is
 * read once. Source maps are left out, because they are five times as large as the rest.
 */
export class ProgramFiles implements StaticFiles {
  /** Maps each URL path to its file on disk. */
  #files: ReadonlyMap<string, string> | undefined;
  readonly #cache = new Map<string, NonNullable<Found>>();

  find(path: string): Found {
    this.#files ??= new Map([
      ...filesIn(join(dist, 'console')).filter(([name]) => /\.\w+$/.test(name) && !name.endsWith('.map')),
      ...filesIn(join(dist, 'sdk', 'browser')).filter(([name]) => sdkFiles.test(name)),
    ]);
    const file = this.#files.get(path);
    const found = this.#cache.get(path) ?? (file === undefined ? undefined : read(file));
    if (found !== undefined) this.#cache.set(path, found);
    return found;
  }
}

function filesIn(directory: string): (readonly [path: string, file: string])[] {
  const names = existsSync(directory) ? readdirSync(directory, { recursive: true, encoding: 'utf8' }) : [];
  return names.map((name) => [`/${name}`, join(directory, name)]);
}

function read(file: string): Found {
  try {
    const bytes = readFileSync(file);
    return { bytes, etag: `"${createHash('sha256').update(bytes).digest('base64url').slice(0, 22)}"` };
  } catch {
    return undefined;
  }
}
