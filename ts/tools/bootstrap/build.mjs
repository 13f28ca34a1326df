import { chmodSync, copyFileSync, existsSync, mkdirSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { buildBundle, isBundleFresh } from './bundle.mjs';
import { buildConsole, consoleOutput, isConsoleFresh } from './console.mjs';
import { filesUnder, fingerprint, readStamp, writeStamp } from './fingerprint.mjs';
import { addon, cliMain, dist, nativeManifest, nodeModules, packageLock, root } from './paths.mjs';
import { UserError } from './problem.mjs';
import { buildProgram, isProgramComplete, programFolder, programSources } from './program.mjs';
import { removeStale } from './stale.mjs';
import { step } from './step.mjs';

/**
 * @typedef {object} Product
 * @property {string} name
 * @property {() => boolean} isFresh
 * @property {(lock: import('./lock.mjs').Lock) => Promise<void>} make
 */

/**
 * Package folders that the compiler does not manage: those that test/conformance installs, and the output of
 * tools/client-package.ts.
 */
const packages = [join(dist, 'conformance', '/'), join(dist, 'client', '/')];

const typescriptStamp = join(dist, '.typescript-stamp');
const nativeStamp = join(dist, '.native-stamp');
const commandLink = join(nodeModules, '.bin', 'millrace');

/** @type {readonly Product[]} */
export const products = [
  { name: 'TypeScript', isFresh: isTypescriptFresh, make: buildTypescript },
  { name: 'browser SDK', isFresh: isBundleFresh, make: buildBundle },
  { name: 'console', isFresh: isConsoleFresh, make: buildConsole },
  { name: 'native addon', isFresh: isNativeFresh, make: buildNative },
  { name: 'command', isFresh: () => existsSync(commandLink), make: linkCommand },
];

/** The console is compiled for the browser by a separate build product. */
const consoleSources = join(root, 'ts', 'console', '/');

/** The TypeScript projects to compile, each with its own configuration. */
const projects = [
  { name: 'TypeScript', folder: 'ts', output: dist, configuration: 'config/tsconfig.build.json', record: 'build.tsbuildinfo' },
  {
    name: 'the benchmarks',
    folder: 'bench',
    output: join(dist, 'bench'),
    configuration: 'config/tsconfig.bench.json',
    record: 'bench.tsbuildinfo',
  },
];

/** @param {string} folder */
function typescriptSources(folder) {
  return filesUnder(
    join(root, folder),
    (path) => path.endsWith('.ts') && !/(\.(test|bench)|\.d)\.ts$/.test(path) && !path.startsWith(consoleSources),
  );
}

/**
 * Returns generated JavaScript and its declarations. The compiler reads only the declarations.
 * @param {string} folder
 */
function generatedSources(folder) {
  return filesUnder(join(root, folder), (path) => /\/generated\/[^/]*\.(js|d\.ts)$/.test(path));
}

function typescriptInputs() {
  const configuration = ['config/tsconfig.base.json', ...projects.map((project) => project.configuration)].map((name) =>
    join(root, name),
  );
  const sources = projects.flatMap(({ folder }) => [...typescriptSources(folder), ...generatedSources(folder)]);
  return fingerprint(root, [...sources, ...configuration, packageLock]);
}

/** @param {typeof projects[number]} project @param {string} source */
function outputOf({ folder, output }, source) {
  return join(output, relative(join(root, folder), source)).replace(/\.ts$/, '.js');
}

/** @param {typeof projects[number]} project */
function copiesOf(project) {
  const sources = generatedSources(project.folder).filter((source) => source.endsWith('.js'));
  return sources.map((source) => ({ source, output: outputOf(project, source) }));
}

/** @param {typeof projects[number]} project */
function outputsOf(project) {
  const modules = typescriptSources(project.folder).filter((source) => !programSources.includes(source));
  const compiled = modules.map((source) => outputOf(project, source));
  return [...compiled, ...copiesOf(project).map(({ output }) => output)];
}

function isTypescriptFresh() {
  return (
    readStamp(typescriptStamp) === typescriptInputs() && projects.flatMap(outputsOf).every(existsSync) && isProgramComplete()
  );
}

/** @param {import('./lock.mjs').Lock} lock */
async function buildTypescript(lock) {
  const inputs = typescriptInputs();
  const outputs = projects.flatMap(outputsOf);
  const hasAllOutputs = outputs.every(existsSync);
  const tsc = join(nodeModules, 'typescript', 'bin', 'tsc');
  for (const { name, configuration, record } of projects) {
    // The incremental build info does not notice deleted outputs.
    if (!hasAllOutputs) rmSync(join(dist, record), { force: true });
    await step(`compiling ${name}`, process.execPath, [tsc, '-p', configuration], lock);
  }
  for (const { source, output } of projects.flatMap(copiesOf)) {
    mkdirSync(dirname(output), { recursive: true });
    copyFileSync(source, output);
  }
  await buildProgram();
  removeStale(dist, new Set([...outputs, cliMain]), [consoleOutput, ...packages, programFolder]);
  chmodSync(cliMain, 0o755);
  writeStamp(typescriptStamp, inputs);
}

function nativeInputs() {
  const sources = filesUnder(join(root, 'native', 'src'));
  const manifests = ['Cargo.toml', 'Cargo.lock', 'build.rs'].map((name) => join(root, 'native', name));
  return fingerprint(root, [...sources, ...manifests]);
}

function isNativeFresh() {
  return readStamp(nativeStamp) === nativeInputs() && existsSync(addon);
}

/** @param {import('./lock.mjs').Lock} lock */
async function buildNative(lock) {
  const inputs = nativeInputs();
  const args = ['build', '--release', '--locked', '--lib', '--manifest-path', nativeManifest];
  const output = await step('compiling the native addon', 'cargo', [...args, '--message-format=json-render-diagnostics'], lock);
  mkdirSync(dist, { recursive: true });
  // Replace the addon by renaming, so that a process that has the old one mapped is unaffected.
  copyFileSync(libraryIn(output), `${addon}.draft`);
  renameSync(`${addon}.draft`, addon);
  writeStamp(nativeStamp, inputs);
}

// Takes the path from cargo's output, because CARGO_TARGET_DIR or a configured target can change it.
/** @param {string} output cargo's messages, one JSON object per line @returns {string} */
function libraryIn(output) {
  for (const line of output.split('\n').filter((text) => text.startsWith('{'))) {
    /** @type {{ reason: string, target?: { name: string }, filenames?: string[] }} */
    const message = JSON.parse(line);
    if (message.reason !== 'compiler-artifact' || message.target?.name !== 'millrace_native') continue;
    const library = message.filenames?.find((name) => name.endsWith('.so'));
    if (library !== undefined) return library;
  }
  throw new UserError('cargo reported no shared library for millrace_native');
}

async function linkCommand() {
  mkdirSync(join(nodeModules, '.bin'), { recursive: true });
  rmSync(commandLink, { force: true });
  symlinkSync(relative(join(nodeModules, '.bin'), cliMain), commandLink);
}
