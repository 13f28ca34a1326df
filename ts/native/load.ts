import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import type { DoctorBinding } from './doctor-binding.js';
import type { LogBinding } from './log-binding.js';
import type { NetBinding } from './net-binding.js';
import type { ProcessBinding } from './process-binding.js';
import type { RingBinding, WakeupBinding } from './ring-binding.js';

/** Everything that native/src/binding exports. All wrappers in this folder get their native functions through this type. */
export type Addon = DoctorBinding & LogBinding & NetBinding & ProcessBinding & RingBinding & WakeupBinding;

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
