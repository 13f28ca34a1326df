import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import type { Addon } from './generated/addon.js';

// The path is the same from ts/native and dist/native, because both are two levels below the root.
const inDist = (name: string) => fileURLToPath(new URL(`../../dist/${name}`, import.meta.url));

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
  // The npm package serves two processors, so it also has millrace.arm64.node.
  const addonFile = [`millrace.${process.arch}.node`, 'millrace.node'].map(inDist).find(existsSync);
  if (addonFile === undefined) throw new Error(`${inDist('millrace.node')} is missing: run "npm run build"`);
  const require = createRequire(import.meta.url);
  return require(addonFile) as Addon;
}
