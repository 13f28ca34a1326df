// Builds the simulator: its own addon, and one bundle of the node, the SDK and this folder on the simulated runtime.
import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { copyFileSync, existsSync, globSync, mkdirSync, readFileSync, renameSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { dist, root, sourceCondition } from '#paths';
import { cargoOptionsOf, chosenBuildKind, nativeFingerprint } from '../../tools/bootstrap/addon.mjs';
import { readStamp, writeStamp } from '../../tools/bootstrap/fingerprint.mjs';

/**
 * A text that occurs once in a source file, and its replacement.
 * @typedef {{ file: string, find: string, replace: string }} Edit
 */

const output = join(dist, 'simulation');
const runtime = fileURLToPath(new URL('runtime/', import.meta.url));
/** The keys of `modules` in runtime/modules.ts. */
const simulatedModules =
  /^(node:)?(crypto|dns\/promises|fs|fs\/promises|http|net|os|piscina|timers|timers\/promises|v8|worker_threads|zlib)$/;

/**
 * Compiles the addon with the release profile, so that it shares the release build's dependencies. Only this crate gets other
 * flags: it compiles in half the time, and checks its debug assertions. Cargo is asked for a static library too, because it gives
 * every cdylib of a crate the same file name, and this one would replace the shipped one.
 */
export async function buildAddon() {
  const kind = chosenBuildKind();
  const addon = join(output, 'millrace.node');
  const stampFile = join(output, '.native-stamp');
  const stamp = nativeFingerprint(kind);
  if (readStamp(stampFile) === stamp && existsSync(addon)) return;
  const cargo = ['rustc', ...cargoOptionsOf(kind), '--lib', '--features', 'simulation'];
  const units = kind === 'optimized' ? ['-Ccodegen-units=16'] : [];
  const rustc = ['--crate-type', 'cdylib', '-Copt-level=1', '-Clto=off', '-Cdebug-assertions', '-Cdebuginfo=0', ...units];
  const args = [...cargo, '--crate-type=staticlib', '--message-format=json-render-diagnostics', '--', ...rustc];
  const { stdout } = await promisify(execFile)('cargo', args, { maxBuffer: 2 ** 26 });
  const [, release] = /"([^"]*)\/libmillrace_native\.a"/.exec(stdout) ?? [];
  if (release === undefined) throw new Error('cargo reported no library for millrace-native');
  // Cargo does not report the shared library, whose name contains a hash of the flags.
  const libraries = globSync('build/millrace-native/*/out/libmillrace_native-*.so', { cwd: release });
  const [library = ''] = libraries.map((name) => join(release, name)).sort((a, b) => statSync(b).mtimeMs - statSync(a).mtimeMs);
  mkdirSync(output, { recursive: true });
  copyFileSync(library, `${addon}.${process.pid}`);
  renameSync(`${addon}.${process.pid}`, addon);
  writeStamp(stampFile, stamp);
}

/** Returns the path of a new bundle, which the caller deletes. @param {readonly Edit[]} edits */
export async function buildBundle(edits) {
  const outfile = join(output, `${randomUUID()}.js`);
  await build({
    entryPoints: [fileURLToPath(new URL('main.ts', import.meta.url))],
    outfile,
    bundle: true,
    conditions: [sourceCondition],
    format: 'esm',
    platform: 'node',
    target: 'node26',
    sourcemap: true,
    sourcesContent: false,
    external: ['@bokuweb/zstd-wasm'],
    // Bundled CommonJS packages need `require` for Node's built-in modules.
    banner: { js: "import { createRequire as requireFrom } from 'node:module';\nconst require = requireFrom(import.meta.url);" },
    plugins: [{ name: 'simulated-runtime', setup: (plugin) => substitute(plugin, edits) }],
  });
  return outfile;
}

/** @param {import('esbuild').PluginBuild} plugin @param {readonly Edit[]} edits */
function substitute(plugin, edits) {
  const namespace = 'simulated';
  plugin.onResolve({ filter: simulatedModules }, ({ path, importer }) =>
    importer.startsWith(runtime) ? undefined : { path: path.replace('node:', ''), namespace },
  );
  plugin.onResolve({ filter: /^\.\/load\.js$/ }, ({ resolveDir }) =>
    resolveDir === join(root, 'ts/native') ? { path: 'addon', namespace } : undefined,
  );
  plugin.onLoad({ filter: /./, namespace }, ({ path }) => ({
    contents: `module.exports = require('./modules.ts').modules['${path}'];`,
    resolveDir: runtime,
  }));
  // The helpers that load compiled modules get their sources instead, which then run on the simulated runtime too.
  plugin.onLoad({ filter: /\/test\/support\/.*\.mjs$/ }, ({ path }) => ({
    contents: readFileSync(path, 'utf8').replaceAll(/loadBuilt\('(bench\/.*)\.js'\)/g, `import('${root}/$1.ts')`),
  }));
  plugin.onLoad({ filter: /\.ts$/ }, ({ path }) => {
    const own = edits.filter(({ file }) => join(root, file) === path);
    const edited = own.reduce((text, { find, replace }) => text.replace(find, () => replace), readFileSync(path, 'utf8'));
    // A module's counters would otherwise make a run depend on the runs before it.
    const reset = '$& (globalThis.moduleResets ??= []).push(() => $1);';
    return { contents: edited.replaceAll(/^let (\w+(?:Count|Id|Ms) = .*);$/gm, reset), loader: 'ts' };
  });
}
