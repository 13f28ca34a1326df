import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '#paths';
import { findServerLibrary, serverLibraryPin } from '#ts/native/server-library';
import { type Architecture, addonPathOf, binaryTool } from './architectures.ts';
import { copyDocuments } from './documents.ts';
import { PackagingError, run } from './run.ts';

/** The packages that the program loads from their own folders. */
export const unbundledPackages = ['node_modules/piscina', 'node_modules/@bokuweb/zstd-wasm'];

/** The documents in a release. They keep their paths under `share/doc`, so that the links between them work. */
const documents = [
  'README.md',
  'CHANGELOG.md',
  'LICENSE',
  'docs',
  'packages/client/README.md',
  'examples/market/page.tsx',
  'examples/alerts.yml',
  'examples/grafana-dashboard.json',
  // Not the whole folder, which has a cluster's secrets if the playbook was run in place.
  ...'.gitignore files group_vars inventory.yml millrace.yml tasks templates'
    .split(' ')
    .map((name) => `packaging/ansible/${name}`),
];

/** What a node loads, by its path in the repository. A pattern selects among the files of a folder. */
const programFiles: readonly (readonly [path: string, files?: RegExp])[] = [
  ['dist/cli/main.js'],
  ['dist/cli/main.js.map'],
  ['dist/program'],
  ['dist/console'],
  ['dist/sdk/browser', /^\/(sdk(-\w+)*\.js|zstd\.wasm)(\.br|\.gz)?$/],
  ['hardware-profiles'],
  ...unbundledPackages.map((path) => [path, /^\/(package\.json$|dist)(?!.*\.(map|d\.ts)$)/] as const),
];

/** Files that have another path in the release than in the repository. */
const renamedFiles = {
  'bin/millrace': 'packaging/millrace.sh',
  'share/millrace.service': 'packaging/millrace.service',
  'share/millrace.config.json': 'packaging/millrace.config.jsonc',
};

/** Lays out the release, apart from Node.js and the addon: `bin/millrace`, the built node and its documents. */
export function writeProgramTree(target: string): void {
  mkdirSync(target, { recursive: true });
  for (const [path, files] of programFiles) {
    const source = join(root, path);
    const filter = (file: string) => files === undefined || file === source || files.test(file.slice(source.length));
    cpSync(source, join(target, path), { recursive: true, dereference: true, filter });
  }
  for (const [path, source] of Object.entries(renamedFiles)) cpSync(join(root, source), join(target, path));
  copyDocuments(root, documents, join(target, 'share/doc'));
  // The manifest omits the dependencies, because scanners would report those that the release does not contain.
  const { name, version, license, type } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  writeFileSync(join(target, 'package.json'), JSON.stringify({ name, version, license, type }, undefined, 2));
}

/** Copies an architecture's addon to `path`. */
export function writeAddon(architecture: Architecture, path: string): void {
  // Function names stay, for backtraces and perf. Line tables would more than double the addon's size.
  run(binaryTool('strip', architecture), ['--strip-debug', '-o', path, join(root, addonPathOf(architecture))]);
}

/** Copies the pinned binary of uWebSockets.js into a release for these architectures. It exists only for x64. */
export function writeServerLibrary(architectures: readonly Architecture[], target: string): void {
  if (!architectures.includes('x64')) return;
  const binary = findServerLibrary();
  if (!binary.ok) throw new PackagingError(`cannot package uWebSockets.js: ${binary.error}`);
  cpSync(binary.value, join(target, serverLibraryPin.pathInRelease));
}
