import { cpSync, existsSync, readdirSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { root } from '#paths';
import { installedPath } from './release/components.ts';
import { readManifest, writeLibrary } from './release/library-package.ts';

// Assembles the @millrace/client package in a folder, ready for `npm install FOLDER`, `npm pack` or `npm publish`.

const target = resolve(process.argv[2] ?? join(root, 'dist', 'client'));

if (existsSync(target) && readdirSync(target).length > 0 && !isEarlierCopy()) {
  console.error(`${target} is not empty and would be replaced; name a new folder`);
  process.exit(2);
}
rmSync(target, { recursive: true, force: true });
await writeLibrary('client', target);
copyDependencies(target);
console.log(target);

function isEarlierCopy(): boolean {
  return existsSync(join(target, 'package.json')) && readManifest(target).name === '@millrace/client';
}

/**
 * Copies a package's dependencies, and theirs, into the target. `npm install FOLDER` only links the folder and does not
 * install them. `npm pack` leaves the copies out, so a tarball gets them from the registry as usual.
 */
function copyDependencies(folder: string): void {
  const { dependencies = {} } = readManifest(folder);
  for (const name of Object.keys(dependencies)) {
    const copy = join(target, 'node_modules', name);
    if (existsSync(copy)) continue;
    cpSync(join(root, installedPath('client', name)), copy, { recursive: true, dereference: true });
    copyDependencies(copy);
  }
}
