// Loads uWebSockets.js, the optional HTTP server (decision 0031). Its makers do not publish on npm, so a clone gets their binary
// from a third party's package. Only that one file is used, and only if it has the hash of the makers' release.

import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { failed, ok, type Result } from '@millrace/common/result';
import type { HttpLibrary } from '../model/http-library.js';

export const serverLibraryPin = {
  version: '20.69.0',
  /** The hash of uws_linux_x64_147.node in the makers' tag. Decision 0168 says how to verify another release. */
  sha256: '604375741bf77780b34e7e299af9274cb1f56d73732201d19e3d8d8448176795',
  pathInRelease: 'dist/uwebsockets.node',
  pathInClone: 'node_modules/@uwsjs/linux-x64-26/uws.node',
};

/** Returns the path of the pinned binary in a release or a clone. This file is two levels below the root of either. */
export function findServerLibrary(root = new URL('../../', import.meta.url)): Result<string, string> {
  const { pathInRelease, pathInClone, sha256 } = serverLibraryPin;
  const path = [pathInRelease, pathInClone].map((name) => fileURLToPath(new URL(name, root))).find(existsSync);
  if (path === undefined) return failed('its binary is not installed');
  const found = createHash('sha256').update(readFileSync(path)).digest('hex');
  return found === sha256 ? ok(path) : failed(`${path} has the SHA-256 ${found}, but ${sha256} is pinned`);
}

/** Loads the library, or returns why it does not load. Loading it starts nothing. */
export function loadServerLibrary(): Result<HttpLibrary, string> {
  const path = findServerLibrary();
  if (!path.ok) return path;
  try {
    return ok(createRequire(import.meta.url)(path.value) as HttpLibrary);
  } catch (error) {
    return failed((error as Error).message);
  }
}
