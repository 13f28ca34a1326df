import { type Stats, statSync } from 'node:fs';
import { join } from 'node:path';
import { tryReadText } from './system-files.js';

/** Matches a line of /proc/locks: `number: FLOCK ADVISORY WRITE pid major:minor:inode`. */
const lockLine = /^\d+: FLOCK +\S+ +\S+ +(\d+) ([0-9a-f]+):([0-9a-f]+):(\d+) /;

/**
 * The pid of the process that has locked the data directory (a node or a `millrace log` command), or undefined if none is
 * visible.
 */
export function lockHolder(dataDirectory: string): number | undefined {
  const file = lockFile(dataDirectory);
  if (file === undefined) return undefined;
  for (const line of (tryReadText('/proc/locks') ?? '').split('\n')) {
    const [, pid, major, minor, inode] = lockLine.exec(line) ?? [];
    const device = (Number.parseInt(major ?? '', 16) << 8) | Number.parseInt(minor ?? '', 16);
    if (Number(inode) === file.ino && device === deviceOf(file.dev)) return Number(pid);
  }
  return undefined;
}

/** Returns undefined if the lock file does not exist or is not accessible. */
function lockFile(dataDirectory: string): Stats | undefined {
  try {
    return statSync(join(dataDirectory, 'lock'));
  } catch {
    return undefined;
  }
}

/**
 * Converts a device number to the form in /proc/locks. `stat` stores the upper bits of the minor number above the major
 * number.
 */
function deviceOf(dev: number): number {
  const major = (dev >> 8) & 0xfff;
  const minor = (dev & 0xff) | ((dev >> 12) & 0xfff00);
  return (major << 8) | minor;
}
