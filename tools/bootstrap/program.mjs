import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { cliMain, dist, root, sourceCondition } from './paths.mjs';

// Bundles the program that runs and ships, so that each thread loads only a few files. Loading one file per module took
// longer than the rest of startup (decision 0096). The output of modules.mjs is used
// only by tests and tools.

export const programFolder = join(dist, 'program', '/');

/**
 * Entry points of the threads and processes that the command starts. modules.mjs leaves them out, so that only the
 * bundled copy exists.
 */
const entryPoints = {
  'data-worker': 'ts/broker/threads/data-worker.ts',
  'record-worker': 'ts/broker/record-worker.ts',
  'cleaner-worker': 'ts/broker/cleaner/cleaner-worker.ts',
  'generator-worker': 'ts/load/generator-worker.ts',
  'pacer-worker': 'ts/load/pacer-worker.ts',
};
const command = 'ts/cli/main.ts';
/** Split into chunks, so that each service's thread loads only its own code. */
const serviceWorker = 'ts/broker/services/service-worker.ts';

export const programSources = [command, serviceWorker, ...Object.values(entryPoints)].map((source) => join(root, source));
const outputs = [cliMain, ...['service-worker', ...Object.keys(entryPoints)].map((name) => join(programFolder, `${name}.js`))];

export function isProgramComplete() {
  return outputs.every(existsSync);
}

/** A test may build a changed program in another folder. @param {string} outdir @param {import('esbuild').Plugin[]} plugins */
export async function buildProgram(outdir = dist, plugins = []) {
  const esbuild = await import('esbuild');
  rmSync(join(outdir, 'program'), { recursive: true, force: true });
  /** @type {import('esbuild').BuildOptions} */
  const options = {
    absWorkingDir: root,
    outdir,
    plugins,
    bundle: true,
    conditions: [sourceCondition],
    format: 'esm',
    platform: 'node',
    target: 'node26',
    sourcemap: true,
    sourcesContent: false,
    // These packages load files relative to their own location: WebAssembly or a worker script.
    external: ['@bokuweb/zstd-wasm', 'piscina'],
    // Bundled CommonJS packages need `require` for Node's built-in modules.
    banner: { js: "import { createRequire as requireFrom } from 'node:module';\nconst require = requireFrom(import.meta.url);" },
  };
  // All outputs are two folders below the root, like most sources, so relative paths work from both.
  const inFolder = Object.entries(entryPoints).map(([name, source]) => [`program/${name}`, source]);
  await Promise.all([
    esbuild.build({
      ...options,
      entryPoints: { 'cli/main': command },
      splitting: true,
      chunkNames: 'program/[name]-[hash]',
    }),
    esbuild.build({
      ...options,
      entryPoints: { 'program/service-worker': serviceWorker },
      splitting: true,
      chunkNames: 'program/service-[name]-[hash]',
    }),
    esbuild.build({ ...options, entryPoints: Object.fromEntries(inFolder) }),
  ]);
}
