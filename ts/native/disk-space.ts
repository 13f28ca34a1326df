import { failed, ok, type Result } from '../model/result.js';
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
