import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { root } from './stages/spawn-stage.js';

// Assembles the @millrace/client package in a folder, ready for `npm install FOLDER`, `npm pack` or `npm publish`.

const target = resolve(process.argv[2] ?? join(root, 'dist', 'client'));
const generated = 'wire/proto/generated';

if (existsSync(target) && readdirSync(target).length > 0 && !existsSync(join(target, 'lib', 'sdk'))) {
  console.error(`${target} is not empty and would be replaced; name a new folder`);
  process.exit(2);
}
rmSync(target, { recursive: true, force: true });
mkdirSync(target, { recursive: true });
const compiler = join(root, 'node_modules', 'typescript', 'bin', 'tsc');
execFileSync(process.execPath, [compiler, '-p', join(root, 'config/tsconfig.client.json'), '--outDir', join(target, 'lib')], {
  stdio: 'inherit',
});
for (const file of ['messages.js', 'messages.d.ts']) {
  cpSync(join(root, 'ts', generated, file), join(target, 'lib', generated, file));
}
for (const file of ['package.json', 'README.md']) cpSync(join(root, 'ts', 'sdk', file), join(target, file));
cpSync(join(root, 'LICENSE'), join(target, 'LICENSE'));
copyDependencies(target);
console.log(target);

/**
 * Copies a package's dependencies, and theirs, into the target. `npm install FOLDER` only links the folder and does not
 * install them. `npm pack` leaves the copies out, so a tarball gets them from the registry as usual.
 */
function copyDependencies(folder: string): void {
  const { dependencies = {} } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as { dependencies?: object };
  for (const name of Object.keys(dependencies)) {
    const copy = join(target, 'node_modules', name);
    if (existsSync(copy)) continue;
    cpSync(join(root, 'node_modules', name), copy, { recursive: true, dereference: true });
    copyDependencies(copy);
  }
}
