import { cpSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '#paths';
import { run } from './run.js';

export const addonPath = 'dist/millrace.node';
const serverBinary = `uws_linux_${process.arch}_${process.versions.modules}.node`;

/** What a node loads, by its path in the repository. A pattern selects among the files of a folder. */
const programFiles: readonly (readonly [path: string, files?: RegExp])[] = [
  ['dist/cli/main.js'],
  ['dist/cli/main.js.map'],
  ['dist/program'],
  ['dist/console'],
  ['dist/sdk/browser', /^\/(sdk(-\w+)?\.js|zstd\.wasm)(\.br|\.gz)?$/],
  ['hardware-profiles'],
  ['package.json'],
  ['node_modules/uWebSockets.js', new RegExp(`^/(package\\.json|uws\\.js|ESM_wrapper\\.mjs|${serverBinary})$`)],
  ['node_modules/piscina', /^\/(package\.json$|dist)(?!.*\.(map|d\.ts)$)/],
  ['node_modules/@bokuweb/zstd-wasm', /^\/(package\.json$|dist)(?!.*\.(map|d\.ts)$)/],
];

/** Files that have another path in the release than in the repository. */
const renamedFiles = {
  'bin/millrace': 'packaging/millrace.sh',
  'share/millrace.service': 'packaging/millrace.service',
  'share/millrace.config.json': 'packaging/millrace.config.jsonc',
};

/** Lays out a program that runs on a host without Node.js: `bin/millrace`, this process's Node.js, and the built node. */
export function writeProgramTree(target: string): void {
  mkdirSync(target, { recursive: true });
  for (const [path, files] of programFiles) {
    const source = join(root, path);
    const filter = (file: string) => files === undefined || file === source || files.test(file.slice(source.length));
    cpSync(source, join(target, path), { recursive: true, dereference: true, filter });
  }
  for (const [path, source] of Object.entries(renamedFiles)) cpSync(join(root, source), join(target, path));
  cpSync(process.execPath, join(target, 'bin/node'), { dereference: true });
  // Function names stay, for backtraces and perf. Line tables would more than double the addon's size.
  run('strip', ['--strip-debug', '-o', join(target, addonPath), join(root, addonPath)]);
}
