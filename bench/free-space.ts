import { statfsSync } from 'node:fs';
import { sleep } from './scenario.js';

/** Longer than a broker waits before it removes files, and than a disk takes for the largest. */
const stillMs = 1500;

/** Bytes, on the filesystem of that directory. */
export function freeSizeOf(directory: string): number {
  const { bavail, bsize } = statfsSync(directory);
  return bavail * bsize;
}

/** Files go behind the answer to a deletion, and a disk that is told of their blocks does little else for most of a second a GB. */
export async function untilFreed(freeSize: () => number, wait = () => sleep(stillMs)): Promise<void> {
  for (let before = 0, now = freeSize(); now > before; [before, now] = [now, freeSize()]) await wait();
}
