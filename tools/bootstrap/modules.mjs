import { chmodSync, existsSync, readdirSync } from 'node:fs';
import { join, relative } from 'node:path';
import { filesUnder, fingerprint, readStamp, writeStamp } from './fingerprint.mjs';
import { cliMain, consoleOutput, dist, packageLock, packages, root } from './paths.mjs';
import { buildProgram, isProgramComplete, programFolder, programSources } from './program.mjs';
import { removeStale } from './stale.mjs';

// Compiles each TypeScript module to a JavaScript module, for the tools, the benchmarks and scripts that import a package by
// name. Types are only removed here; `npm run check` checks them. Node runs the tools themselves from their sources.

const stampFile = join(dist, '.typescript-stamp');

/** The console is compiled for the browser by console.mjs. */
const libraries = readdirSync(packages).filter((name) => name !== 'console');

/** Each folder of sources, with the folder for its output. */
const projects = [
  { source: join(root, 'ts'), output: dist },
  { source: join(root, 'bench'), output: join(dist, 'bench') },
  ...libraries.map((name) => ({ source: join(packages, name, 'src'), output: join(packages, name, 'lib') })),
];

/**
 * Folders in dist/ that others write to: the bundlers, the conformance tests, tools/client-package.ts and tools/api-reference.ts.
 */
const foreignFolders = [
  consoleOutput,
  programFolder,
  ...['sdk', 'conformance', 'client', 'api-reference', 'simulation'].map((name) => join(dist, name, '/')),
];

/** @typedef {typeof projects[number]} Project */

/** @param {Project} project */
function modulesOf({ source }) {
  const isModule = (/** @type {string} */ path) => /(?<!\.(test|bench|d))\.ts$|\/generated\/[^/]*\.js$/.test(path);
  return filesUnder(source, (path) => isModule(path) && !programSources.includes(path));
}

/** @param {Project} project */
function outputsOf(project) {
  return modulesOf(project).map((path) => join(project.output, relative(project.source, path)).replace(/\.ts$/, '.js'));
}

function inputs() {
  const configuration = join(root, 'config/tsconfig.base.json');
  return fingerprint(root, [...projects.flatMap(modulesOf), ...programSources, configuration, packageLock]);
}

export function areModulesFresh() {
  return readStamp(stampFile) === inputs() && projects.flatMap(outputsOf).every(existsSync) && isProgramComplete();
}

export async function buildModules() {
  const stamp = inputs();
  const esbuild = await import('esbuild');
  /** @type {import('esbuild').BuildOptions} */
  const options = { format: 'esm', platform: 'node', target: 'node26', sourcemap: true, sourcesContent: false };
  await Promise.all([
    ...projects.map((project) =>
      esbuild.build({ ...options, entryPoints: modulesOf(project), outbase: project.source, outdir: project.output }),
    ),
    buildProgram(),
  ]);
  const outputs = new Set([...projects.flatMap(outputsOf), cliMain]);
  for (const { output } of projects) removeStale(output, outputs, foreignFolders);
  chmodSync(cliMain, 0o755);
  writeStamp(stampFile, stamp);
}
