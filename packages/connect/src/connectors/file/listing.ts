// Finds the files that a source's patterns select, and their rotated versions.

import { readdir, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { type NamePattern, wildcardPattern } from '../../config/patterns.js';

export interface ListedFile {
  readonly name: string;
  readonly inode: string;
  readonly size: number;
  readonly modifiedAtMs: number;
  /** The name under which the file was written: `app.log` for `app.log.1`. Undefined if no pattern selects it. */
  readonly logName: string | undefined;
}

const directoryCountMax = 10_000;
const compressedSuffix = /\.(gz|bz2|xz|zst|lz4|zip)$/;
/** The separators at which a number or a date may begin, as in `app.log.1` and `app.log-20260131`. */
const rotationSuffix = /[.-](?=\d)/g;

export function ignoreMissing(error: NodeJS.ErrnoException): undefined {
  if (error.code !== 'ENOENT' && error.code !== 'ENOTDIR') throw error;
}

export function isRotated({ name, logName }: ListedFile): boolean {
  return name !== logName;
}

/** The part of a pattern before its first wildcard. */
export function fixedPrefixOf(pattern: string): string {
  return /[*?]/.test(pattern) ? fixedPrefixOf(dirname(pattern)) : pattern;
}

/** Returns the patterns for file names, by each directory that they apply to. */
export async function expandDirectories(patterns: readonly string[]): Promise<ReadonlyMap<string, readonly NamePattern[]>> {
  const result = new Map<string, readonly NamePattern[]>();
  for (const pattern of patterns) {
    let directories = ['/'];
    for (const segment of dirname(pattern).split('/')) directories = await descend(directories, segment);
    for (const directory of directories)
      result.set(directory, [...(result.get(directory) ?? []), wildcardPattern(basename(pattern))]);
  }
  return result;
}

/** Returns the subdirectories that match one segment of a pattern. Wildcards do not follow links, which could form a cycle. */
async function descend(parents: readonly string[], segment: string): Promise<string[]> {
  if (!/[*?]/.test(segment)) return parents.map((parent) => join(parent, segment));
  const isRecursive = segment === '**';
  const pattern = wildcardPattern(segment);
  const found = isRecursive ? [...parents] : [];
  // A recursive search also visits the directories that it appends.
  for (const parent of isRecursive ? found : parents) {
    for (const entry of (await readdir(parent, { withFileTypes: true }).catch(ignoreMissing)) ?? []) {
      if (entry.isDirectory() && pattern.test(entry.name)) found.push(join(parent, entry.name));
    }
    if (found.length > directoryCountMax)
      throw new Error(`more than ${directoryCountMax} directories match; use a narrower pattern`);
  }
  return found;
}

/** Lists the selected files, and those with one of `inodes` under any name. Each log's oldest file comes first. */
export async function listFiles(
  directory: string,
  patterns: readonly NamePattern[],
  inodes: ReadonlySet<string>,
): Promise<readonly ListedFile[]> {
  const names = new Set((await readdir(directory).catch(ignoreMissing))?.filter((name) => !compressedSuffix.test(name)));
  const named = [...names].map((name) => ({ name, logName: logNameOf(name, patterns, names) }));
  const files = new Map<string, ListedFile>();
  for (const { name, logName } of named.filter((each) => each.logName !== undefined)) {
    const file = await describe(directory, name, logName).catch(ignoreMissing);
    if (file !== undefined && !files.has(file.inode)) files.set(file.inode, file);
  }
  const unseen = new Set([...inodes].filter((inode) => !files.has(inode)));
  for (const { name } of named.filter((each) => each.logName === undefined)) {
    if (unseen.size === 0) break;
    // These files are not the source's, so it does not matter if one cannot be examined.
    const file = await describe(directory, name, undefined).catch(() => undefined);
    if (file !== undefined && unseen.delete(file.inode)) files.set(file.inode, file);
  }
  return [...files.values()].sort(oldestFirst);
}

async function describe(directory: string, name: string, logName: string | undefined): Promise<ListedFile | undefined> {
  const stats = await stat(join(directory, name), { bigint: true });
  if (!stats.isFile()) return undefined;
  return { name, logName, inode: String(stats.ino), size: Number(stats.size), modifiedAtMs: Number(stats.mtimeMs) };
}

function logNameOf(name: string, patterns: readonly NamePattern[], siblings: ReadonlySet<string>): string | undefined {
  const isSelected = (candidate: string) => patterns.some((pattern) => pattern.test(candidate));
  const bases = [...name.matchAll(rotationSuffix)]
    .filter(({ index }) => /^[\d._-]*$/.test(name.slice(index)))
    .map(({ index }) => name.slice(0, index))
    .filter(isSelected);
  if (!isSelected(name)) return bases[0];
  // Under the pattern `*`, `worker-1` is a log of its own, but `app.log.1` is not.
  return bases.find((base) => siblings.has(base) || base.endsWith('.log')) ?? name;
}

function oldestFirst(a: ListedFile, b: ListedFile): number {
  const numberOf = ({ name }: ListedFile) => Number(/\.(\d{1,3})$/.exec(name)?.[1] ?? 0);
  return (
    Number(isRotated(b)) - Number(isRotated(a)) ||
    a.modifiedAtMs - b.modifiedAtMs ||
    numberOf(b) - numberOf(a) ||
    (a.name < b.name ? -1 : 1)
  );
}
