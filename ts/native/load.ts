import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import type { Addon } from './generated/addon.js';

// The path is the same from ts/native and dist/native, because both are two levels below the root.
const addonFile = fileURLToPath(new URL('../../dist/millrace.node', import.meta.url));

let loaded: Addon | undefined;

/**
 * Loads the native addon. This is the only place that imports the .node file. Node gives each calling thread its own
 * instance.
 */
export function loadAddon(): Addon {
  loaded ??= requireAddon();
  return loaded;
}

function requireAddon(): Addon {
  if (!existsSync(addonFile)) throw new Error(`${addonFile} is missing: run "npm run build"`);
  const require = createRequire(import.meta.url);
  return require(addonFile) as Addon;
}
