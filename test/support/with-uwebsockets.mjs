// Runs a command so that its tests serve HTTP with uWebSockets.js, in their own gateways and in the nodes that they start:
//
//   node test/support/with-uwebsockets.mjs node_modules/.bin/vitest run test/integration/http
//
// It needs a build. The library's binary needs glibc 2.38. On an older system, the command finds a copy of Node.js on its PATH that is
// linked to conda-forge's glibc, and the rest of the system keeps its own. Running Node.js under that glibc's loader would not
// do, because `process.execPath` would then be the loader, and tests start their nodes with it.

import { execFileSync } from 'node:child_process';
import { copyFileSync, existsSync, mkdirSync, renameSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { dist } from '#paths';

const sysroot = {
  name: 'sysroot_linux-64',
  version: '2.39',
  build: 'he3f20f0_6',
  sha256: 'bcbe694a9660abbe76ba25fa1fca3127b8752fc29b733de72a904c21d144ace1',
};
const patchelf = {
  name: 'patchelf',
  version: '0.19.2',
  build: 'hee9eb32_0',
  sha256: '74ba13a7cd793cae441317d1963f824b1c45f49adde34f9801b3c766986592c5',
};

const cache = join(dist, 'newer-glibc');

/** @param {string} path */
const importBuilt = (path) => import(pathToFileURL(join(dist, path)).href);

/** Installs a package on first use, and returns its folder. @param {import('../../bench/peers/conda.js').CondaPackage} pinned */
async function install(pinned) {
  /** @type {typeof import('../../bench/peers/conda.js')} */
  const { condaProgram } = await importBuilt('bench/peers/conda.js');
  const prefix = join(cache, `${pinned.name}-${pinned.version}`);
  const installed = condaProgram(pinned, prefix);
  if ('unavailable' in installed) throw new Error(`cannot install ${pinned.name}: ${installed.unavailable}`);
  return prefix;
}

/** Returns the path of a copy of this Node.js that uses the sysroot's loader and C library. */
async function nodeWithNewerGlibc() {
  const glibc = join(await install(sysroot), 'x86_64-conda-linux-gnu/sysroot/lib64');
  const node = join(cache, `node-${process.version}-glibc-${sysroot.version}`, 'node');
  if (existsSync(node)) return node;
  const tool = join(await install(patchelf), 'bin/patchelf');
  // Node's other libraries, such as libstdc++, stay where they are.
  const libraries = execFileSync('ldd', [process.execPath], { encoding: 'utf8' }).matchAll(/=> (\/.*)\/[^/]+ \(0x/g);
  const folders = new Set([glibc, ...libraries.map(([, folder]) => folder)]);
  const partial = `${node}.${process.pid}`;
  mkdirSync(dirname(node), { recursive: true });
  copyFileSync(process.execPath, partial);
  // Unlike a RUNPATH, an RPATH also applies to the addons that the program loads.
  const searchPath = ['--force-rpath', '--set-rpath', [...folders].join(':')];
  execFileSync(tool, ['--set-interpreter', join(glibc, 'ld-linux-x86-64.so.2'), ...searchPath, partial]);
  renameSync(partial, node);
  return node;
}

/** @type {typeof import('../../ts/native/server-library.js')} */
const { loadServerLibrary } = await importBuilt('native/server-library.js');
const loaded = loadServerLibrary();
if (!loaded.ok && !loaded.error.includes('GLIBC_')) throw new Error(`uWebSockets.js does not load: ${loaded.error}`);
const node = loaded.ok ? process.execPath : await nodeWithNewerGlibc();
const command = process.argv.slice(2).map((word) => (word === process.execPath ? node : word));
const env = { ...process.env, PATH: `${dirname(node)}${delimiter}${process.env['PATH']}`, MILLRACE_HTTP_SERVER: 'library' };
// The command replaces this process, so that it gets the signals and decides the exit code.
process.execve?.('/usr/bin/env', ['env', ...command], env);
