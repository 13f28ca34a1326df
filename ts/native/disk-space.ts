import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from './failure.js';
import { loadAddon } from './load.js';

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
