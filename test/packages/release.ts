import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../support/cli/command-wrapper.js';

/** The path of a file that `npm run package` has written. */
export function releaseFile(pattern: RegExp): string {
  const folder = join(root, 'dist/release');
  const name = existsSync(folder) ? readdirSync(folder).find((file) => pattern.test(file)) : undefined;
  if (name === undefined) throw new Error(`no file in dist/release matches ${pattern}; run npm run package first`);
  return join(folder, name);
}
