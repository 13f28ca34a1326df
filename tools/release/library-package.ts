import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { root } from '../stages/spawn-stage.js';
import { run } from './run.js';

/** The npm packages, each with the function that lays it out in a new folder, ready for `npm pack`. */
export const libraryPackages = { client: writeClientPackage, streams: writeStreamsPackage, connect: writeConnectPackage };

export function writeClientPackage(target: string): void {
  compile('config/tsconfig.client.json', target);
  for (const file of ['messages.js', 'messages.d.ts']) {
    cpSync(join(root, 'packages/protocol/src/proto/generated', file), join(target, 'lib/wire/proto/generated', file));
  }
  embedZstdWasm(target);
  copyDescription('packages/client/src', target);
}

/** Replaces packages/client/src/core/compression/zstd-wasm.ts, which says why. */
function embedZstdWasm(target: string): void {
  const base64 = readFileSync(join(root, 'node_modules/@bokuweb/zstd-wasm/dist/web/zstd.wasm'), 'base64');
  const code = `export const zstdWasm = async () => Uint8Array.from(atob('${base64}'), (char) => char.charCodeAt(0));\n`;
  writeFileSync(join(target, 'lib/sdk/core/compression/zstd-wasm.js'), code);
}

/** The SDK is a peer dependency and not a copy, so that an application has only one `MillraceError` class. */
function writeStreamsPackage(target: string): void {
  compile('config/tsconfig.streams.json', target);
  for (const folder of ['sdk', 'wire']) rmSync(join(target, 'lib', folder), { recursive: true });
  mkdirSync(join(target, 'lib/sdk/node'), { recursive: true });
  for (const file of ['index.js', 'index.d.ts']) {
    writeFileSync(join(target, 'lib/sdk/node', file), "export * from '@millrace/client';\n");
  }
  copyDescription('packages/streams/src', target);
  const peerDependencies = { '@millrace/client': readManifest(join(root, 'packages/client/src')).version };
  writeFileSync(join(target, 'package.json'), JSON.stringify({ ...readManifest(target), peerDependencies }, undefined, 2));
}

function writeConnectPackage(target: string): void {
  compile('config/tsconfig.connect.json', target);
  copyDescription('packages/connect/src', target);
}

export function readManifest(folder: string): { readonly version: string; readonly dependencies?: object } {
  return JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
}

function compile(configuration: string, target: string): void {
  run(process.execPath, ['node_modules/typescript/bin/tsc', '-p', configuration, '--outDir', join(target, 'lib')]);
}

function copyDescription(source: string, target: string): void {
  const paths = [join(source, 'package.json'), join(source, 'README.md'), 'LICENSE'].map((path) => join(root, path));
  for (const path of paths.filter(existsSync)) cpSync(path, join(target, basename(path)));
}
