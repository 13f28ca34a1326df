import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { hostArchitecture } from './release/architectures.ts';
import { writeServerPackage } from './release/server-package.ts';

// Assembles the broker's npm package in a new folder, for the Containerfile.

const [, , target] = process.argv;
if (target === undefined || existsSync(target)) {
  console.error('usage: node tools/server-package.ts NEW-FOLDER');
  process.exit(2);
}
await writeServerPackage(resolve(target), [hostArchitecture()]);
