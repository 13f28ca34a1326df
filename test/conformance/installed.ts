import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { mkdir, readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const builds = fileURLToPath(new URL('../../dist/conformance', import.meta.url));

/** Installations started by this process. */
const installations = new Map<string, Promise<string>>();

/**
 * Returns a directory that `build` fills once per distinct content of the pin files. Directories of earlier pins are
 * removed.
 */
export function installed(name: string, pins: readonly string[], build: (home: string) => Promise<void>): Promise<string> {
  const hash = createHash('sha256');
  for (const path of pins) hash.update(readFileSync(path));
  const pinned = `${name}-${hash.digest('hex').slice(0, 16)}`;
  const installation = installations.get(pinned) ?? install(name, pinned, build);
  installations.set(pinned, installation);
  return installation;
}

async function install(name: string, pinned: string, build: (home: string) => Promise<void>): Promise<string> {
  const home = join(builds, pinned);
  if (existsSync(home)) return home;
  // Another test file may be installing concurrently. Each builds in its own draft directory, and the first rename wins.
  const draft = `${home}.${process.pid}`;
  await mkdir(draft, { recursive: true });
  try {
    await build(draft);
    await rename(draft, home).catch((error) => {
      if (!existsSync(home)) throw error;
    });
  } finally {
    await rm(draft, { recursive: true, force: true });
  }
  const outdated = (await readdir(builds)).filter((each) => each.startsWith(`${name}-`) && !each.startsWith(pinned));
  await Promise.all(outdated.map((each) => rm(join(builds, each), { recursive: true, force: true })));
  return home;
}
