import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { hostArchitecture } from './release/architectures.js';
import { writeServerPackage } from './release/server-package.js';

// Assembles the broker's npm package in a new folder, for the Containerfile.

const [, , target] = process.argv;
if (target === undefined || existsSync(target)) {
  console.error('usage: node dist/tools/server-package.js NEW-FOLDER');
  process.exit(2);
}
await writeServerPackage(resolve(target), [hostArchitecture()]);
