import { chmodSync, copyFileSync, existsSync, mkdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { buildAddon, isAddonFresh } from './addon.mjs';
import { buildBundle, isBundleFresh } from './bundle.mjs';
import { buildConsole, consoleOutput, isConsoleFresh } from './console.mjs';
import { filesUnder, fingerprint, readStamp, writeStamp } from './fingerprint.mjs';
import { cliMain, dist, nodeModules, packageLock, root } from './paths.mjs';
import { buildProgram, isProgramComplete, programFolder, programSources } from './program.mjs';
import { removeStale } from './stale.mjs';
import { step } from './step.mjs';

/**
 * @typedef {object} Product
 * @property {() => boolean} isFresh
 * @property {(lock: import('./lock.mjs').Lock) => Promise<void>} make
 */

/**
 * Package folders that the compiler does not manage: those that test/conformance installs, and the output of
 * tools/client-package.ts.
 */
const packages = [join(dist, 'conformance', '/'), join(dist, 'client', '/')];

const typescriptStamp = join(dist, '.typescript-stamp');
const commandLink = join(nodeModules, '.bin', 'millrace');
const clientManifest = join(root, 'packages/client/package.json');
const clientLink = join(nodeModules, '@millrace/client');

/**
 * The chains are built in parallel, and the products of one chain in order. Cargo ends with one large crate that cannot keep
 * every core busy.
 * @type {readonly (readonly Product[])[]}
 */
const chains = [
  [{ isFresh: isAddonFresh, make: buildAddon }],
  [
    { isFresh: isTypescriptFresh, make: buildTypescript },
    { isFresh: isBundleFresh, make: buildBundle },
    { isFresh: isConsoleFresh, make: buildConsole },
    { isFresh: () => existsSync(commandLink), make: linkCommand },
    { isFresh: isClientLinked, make: linkClient },
  ],
];

export function isBuilt() {
  return chains.flat().every((product) => product.isFresh());
}

/** Builds whatever is out of date. @param {import('./lock.mjs').Lock} lock */
export async function build(lock) {
  const results = await Promise.allSettled(
    chains.map(async (chain) => {
      for (const product of chain) if (!product.isFresh()) await product.make(lock);
    }),
  );
  // A failure is reported only now, so that the lock is not released while the other chain is still writing.
  for (const result of results) if (result.status === 'rejected') throw result.reason;
}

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
    await step(`compiling ${name}`, process.execPath, [tsc, '-p', configuration], { lock });
  }
  for (const { source, output } of projects.flatMap(copiesOf)) {
    mkdirSync(dirname(output), { recursive: true });
    copyFileSync(source, output);
  }
  // A missing output would make every later command compile again.
  const missing = outputs.find((output) => !existsSync(output));
  if (missing !== undefined) throw new Error(`${missing} was not compiled: config/tsconfig.build.json excludes its source`);
  await buildProgram();
  removeStale(dist, new Set([...outputs, cliMain]), [consoleOutput, ...packages, programFolder]);
  chmodSync(cliMain, 0o755);
  writeStamp(typescriptStamp, inputs);
}

function isClientLinked() {
  const copy = join(clientLink, 'package.json');
  return existsSync(copy) && readFileSync(copy).equals(readFileSync(clientManifest));
}

/** Lets scripts and tests in the clone import `@millrace/client` by name. The package's `lib` has the same layout as dist/. */
async function linkClient() {
  rmSync(clientLink, { recursive: true, force: true });
  mkdirSync(clientLink, { recursive: true });
  symlinkSync(relative(clientLink, dist), join(clientLink, 'lib'));
  copyFileSync(clientManifest, join(clientLink, 'package.json'));
}

async function linkCommand() {
  mkdirSync(join(nodeModules, '.bin'), { recursive: true });
  rmSync(commandLink, { force: true });
  symlinkSync(relative(join(nodeModules, '.bin'), cliMain), commandLink);
}
