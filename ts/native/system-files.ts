import { readdirSync, readFileSync } from 'node:fs';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from './failure.js';
import { loadAddon } from './load.js';

// Helpers for reading /proc and /sys. Containers hide much of both, so anything unreadable is treated as unknown.

export function tryReadText(path: string): string | undefined {
  try {
    return readFileSync(path, 'utf8').trim();
  } catch {
    return undefined;
  }
}

export function tryListDirectory(folder: string): readonly string[] {
  try {
    return readdirSync(folder);
  } catch {
    return [];
  }
}

export interface DiskSpace {
  /** Bytes available to an unprivileged process. */
  readonly freeSize: number;
  readonly totalSize: number;
}

/** Free and total space of the filesystem that holds `path`. Costs one system call. */
export function diskSpace(path: string): Result<DiskSpace, Failure> {
  const { error, freeSize, totalSize } = loadAddon().diskSpace(path);
  return error === '' ? ok({ freeSize, totalSize }) : failed({ code: 'io', message: `${path}: ${error}` });
}

/** Creates an empty file that holds `size` bytes of disk space. Returns false if it cannot. */
export function holdDiskSpace(path: string, size: number): boolean {
  return loadAddon().holdDiskSpace(path, size);
}
