import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { hostArchitecture } from '../../tools/release/architectures.js';
import { root } from '../support/cli/command-wrapper.js';

/** What the names of the tarball and the .deb contain. */
const marks = { x64: /linux-x64|_amd64/, arm64: /linux-arm64|_arm64/ };

/** The path of a file that `npm run package` has written, for an architecture or for all. */
export function releaseFile(pattern: RegExp, architecture = hostArchitecture()): string {
  const foreign = marks[architecture === 'x64' ? 'arm64' : 'x64'];
  const folder = join(root, 'dist/release');
  const name = (existsSync(folder) ? readdirSync(folder) : []).find((file) => pattern.test(file) && !foreign.test(file));
  if (name === undefined)
    throw new Error(`no file in dist/release matches ${pattern} for ${architecture}; run npm run package first`);
  return join(folder, name);
}
