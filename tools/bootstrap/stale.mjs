import { rmSync } from 'node:fs';
import { filesUnder } from './fingerprint.mjs';

/**
 * Removes compiled modules whose source was deleted, so that they can no longer be imported.
 * @param {string} folder
 * @param {ReadonlySet<string>} outputs the current compiler outputs
 * @param {readonly string[]} others subfolders managed by other tools, each with a trailing slash
 */
export function removeStale(folder, outputs, others) {
  const isOurs = (/** @type {string} */ path) => /\.js(\.map)?$/.test(path) && !others.some((other) => path.startsWith(other));
  for (const file of filesUnder(folder, isOurs)) {
    if (!outputs.has(file.replace(/\.map$/, ''))) rmSync(file);
  }
}
