import { unlinkSync } from 'node:fs';
import { join } from 'node:path';
import { holdDiskSpace } from '../../native/system-files.js';
import type { Reserve } from './disk-watch.js';

/**
 * The files `reserve.1` and up, which hold disk space for offset commits and transaction markers. They are separate from the
 * store's `reserve`, so that consumers cannot use up what a restart or a deletion needs. Nor can they use up
 * `reserve.cleaner`, without which the commits could never be compacted again.
 */
export function consumerReserve(data: string): Reserve {
  const paths = [1, 2, 3, 4].map((number) => join(data, `reserve.${number}`));
  const cleaner = join(data, 'reserve.cleaner');
  return {
    partsCount: paths.length,
    fill: (partSize) => void [cleaner, ...paths].every((path) => holdDiskSpace(path, partSize)),
    releasePart: () => paths.some(remove),
    releaseCleanerPart: () => void remove(cleaner),
    fillCleanerPart: (partSize) => holdDiskSpace(cleaner, partSize),
  };
}

/** Returns false if the file is gone already, or the disk has failed, which the store reports. */
function remove(path: string): boolean {
  try {
    unlinkSync(path);
    return true;
  } catch {
    return false;
  }
}
