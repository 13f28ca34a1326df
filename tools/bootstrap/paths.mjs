// The paths of the clone. This file is not compiled, so they are also right for code that runs from dist/ and imports `#paths`.
import { fileURLToPath } from 'node:url';

const at = (/** @type {string} */ path) => fileURLToPath(new URL(`../../${path}`, import.meta.url));

export const root = at('.').replace(/\/$/, '');
export const dist = at('dist');
export const consoleOutput = at('dist/console/');
/** A JSON list of the files that are bundled into the browser SDK, which has no source maps. */
export const sdkInputs = at('dist/sdk/browser-inputs.json');
export const packages = at('packages');
export const protoFolder = at('proto');
/** The file in `protoFolder` that imports all others. */
export const protoEntry = 'millrace/v1/session.proto';
export const nodeModules = at('node_modules');
export const packageLock = at('package-lock.json');
export const addon = at('dist/millrace.node');
export const addonTypes = at('ts/native/generated/addon.d.ts');
export const nativeManifest = at('native/Cargo.toml');
export const cliMain = at('dist/cli/main.js');

/** The condition in the `exports` of our packages that selects a TypeScript source and not its compiled module. */
export const sourceCondition = '@millrace/source';
