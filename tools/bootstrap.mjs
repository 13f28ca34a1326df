// Entry point of every npm script. It must work on a fresh clone with nothing installed, so this file and bootstrap/ import
// only Node built-ins. It brings the dependencies and the build up to date and then runs the requested tool. The tool is
// imported and not spawned, so it receives signals, sets the exit code and keeps the original pid.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { chooseBuildKind, chosenBuildKind } from './bootstrap/addon.mjs';
import { currentAddonTypes } from './bootstrap/addon-types.mjs';
import { build, isBuilt } from './bootstrap/build.mjs';
import { takeLock } from './bootstrap/lock.mjs';
import { addonTypes, root } from './bootstrap/paths.mjs';
import { UserError } from './bootstrap/problem.mjs';
import { requireHost, requireJava, requireTools } from './bootstrap/requirements.mjs';
import { usageOf } from './bootstrap/usage.mjs';

/**
 * Maps each script to its module and leading arguments. An empty list only builds.
 * @type {Readonly<Record<string, readonly string[]>>}
 */
const scripts = {
  start: ['dist/cli/main.js', 'start'],
  cluster: ['tools/cluster.ts'],
  example: ['tools/example.ts'],
  build: [],
  check: ['tools/test.ts', '--job', 'check'],
  test: ['tools/test.ts'],
  'test:all': ['tools/test.ts', '--job', 'all'],
  conformance: ['tools/test.ts', '--job', 'conformance'],
  sim: ['tools/campaign.ts', 'sim'],
  fuzz: ['tools/campaign.ts', 'fuzz'],
  seeds: ['tools/test.ts', '--job', 'seeds'],
  mutants: ['tools/mutants.ts'],
  sanitize: ['tools/sanitize.ts'],
  package: ['tools/package.ts'],
  'api-reference': ['tools/api-reference.ts'],
  bench: ['dist/bench/runner.js'],
  qualify: ['dist/bench/qualify/qualify.js'],
  soak: ['dist/bench/soak/soak.js'],
  generate: ['tools/generate.ts'],
};

/** These scripts measure or ship the addon, so they use the optimized build whichever kind the clone has chosen. */
const optimizedScripts = ['bench', 'qualify', 'soak', 'package'];

/** Applies the options of `npm run build`. @param {readonly string[]} args */
function applyBuildOptions(args) {
  for (const option of args) {
    if (option === '--incremental') chooseBuildKind('incremental');
    else if (option === '--optimized') chooseBuildKind('optimized');
    else throw new UserError(`unknown option "${option}"; expected --incremental or --optimized`);
  }
}

/** @param {import('./bootstrap/addon.mjs').BuildKind} kind @param {boolean} regeneratesAddonTypes */
async function prepare(kind, regeneratesAddonTypes) {
  await requireTools();
  // The lock is next to node_modules and not inside it, because npm ci deletes that folder.
  const lock = await takeLock(join(root, '.bootstrap-lock'), () => {
    process.stderr.write('waiting for another build in this folder to finish\n');
  });
  try {
    if (regeneratesAddonTypes) writeFileSync(addonTypes, await currentAddonTypes(lock));
    await build(kind, lock);
  } finally {
    lock.release();
  }
}

/** @param {readonly string[]} args */
async function main([script = '', ...args]) {
  const target = scripts[script];
  if (target === undefined) throw new UserError(`unknown script "${script}"; expected one of ${Object.keys(scripts).join(', ')}`);
  const usage = args.includes('--help') ? usageOf(script) : undefined;
  if (usage !== undefined) {
    process.stdout.write(usage);
    return;
  }
  requireHost({ platform: process.platform, nodeVersion: process.versions.node });
  // The first build takes minutes, so what this script needs besides is checked before it.
  if (script === 'qualify') await requireJava();
  if (script === 'build') applyBuildOptions(args);
  const kind = optimizedScripts.includes(script) ? 'optimized' : chosenBuildKind();
  const isGenerating = script === 'generate';
  if (isGenerating || !isBuilt(kind)) await prepare(kind, isGenerating);
  const [module, ...first] = target;
  if (module === undefined) return;
  const path = join(root, module);
  process.argv = [process.execPath, path, ...first, ...args];
  await import(pathToFileURL(path).href);
}

try {
  await main(process.argv.slice(2));
} catch (error) {
  if (!(error instanceof UserError)) throw error;
  process.stderr.write(`${error.message}\n`);
  process.exitCode = 1;
}
