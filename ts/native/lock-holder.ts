import { statSync } from 'node:fs';
import { join } from 'node:path';
import { deviceOf } from './block-devices.js';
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
    const [, pid, major = '', minor = '', inode] = lockLine.exec(line) ?? [];
    const device = `${Number.parseInt(major, 16)}:${Number.parseInt(minor, 16)}`;
    if (Number(inode) === file.inode && device === file.device) return Number(pid);
  }
  return undefined;
}

/** Returns undefined if the lock file does not exist or is not accessible. */
function lockFile(dataDirectory: string): { readonly inode: number; readonly device: string } | undefined {
  const path = join(dataDirectory, 'lock');
  try {
    return { inode: statSync(path).ino, device: deviceOf(path) };
  } catch {
    return undefined;
  }
}
