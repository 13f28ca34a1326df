import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';

/**
 * Returns all files under a folder, sorted.
 * Freshness is decided by content and not by modification time, which a checkout or copy changes.
 * @param {string} folder
 * @param {(path: string) => boolean} [isWanted]
 * @returns {string[]}
 */
export function filesUnder(folder, isWanted = () => true) {
  return readdirSync(folder, { withFileTypes: true })
    .flatMap((entry) => {
      const path = join(folder, entry.name);
      if (entry.isDirectory()) return filesUnder(path, isWanted);
      return entry.isFile() && isWanted(path) ? [path] : [];
    })
    .sort();
}

/**
 * Hashes the names and contents of the files.
 * @param {string} root file names are hashed relative to this folder
 * @param {readonly string[]} files
 */
export function fingerprint(root, files) {
  const hash = createHash('sha256');
  for (const file of files) {
    hash.update(`${relative(root, file)}\0`);
    hash.update(createHash('sha256').update(readFileSync(file)).digest());
  }
  return hash.digest('hex');
}

/** @param {string} file @returns {string | undefined} */
export function readStamp(file) {
  try {
    return readFileSync(file, 'utf8');
  } catch {
    return undefined;
  }
}

/**
 * Call this after the work that the stamp records, so that interrupted work has no stamp and is redone.
 * @param {string} file
 * @param {string} stamp
 */
export function writeStamp(file, stamp) {
  const draft = `${file}.${process.pid}`;
  writeFileSync(draft, stamp);
  renameSync(draft, file);
}
