import { statfsSync } from 'node:fs';
import { sleep } from './scenario.js';

/** Longer than a broker's delay before it removes files, and than a disk needs to free the largest file. */
const settleMs = 1500;

/** Returns the free bytes on the directory's filesystem, or the sum for several directories. */
export function freeSizeOf(directories: string | readonly string[]): number {
  const filesystems = [directories].flat().map((directory) => statfsSync(directory));
  return filesystems.reduce((sum, { bavail, bsize }) => sum + bavail * bsize, 0);
}

/**
 * Waits until free space stops growing. Files are removed after the response to a topic deletion, and discarding their
 * blocks keeps a disk busy for almost a second per GB.
 */
export async function untilFreed(freeSize: () => number, wait = () => sleep(settleMs)): Promise<void> {
  for (let before = 0, now = freeSize(); now > before; [before, now] = [now, freeSize()]) await wait();
}
