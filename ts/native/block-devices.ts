// Finds the disks that hold a directory, from Linux's sysfs. A node and `millrace tune` use this to name a data directory's disk.
// `millrace doctor` also looks at the physical devices below it, with their models and write caches.

import { existsSync, realpathSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { tryListDirectory, tryReadText } from './system-files.js';

/** Returns the number of the file's device as MAJOR:MINOR, such as 259:1, which is its name in /sys/dev/block. */
export function deviceOf(path: string): string {
  const { dev } = statSync(path);
  const major = Math.floor(dev / 256) % 4096;
  const minor = (dev % 256) + Math.floor(dev / 2 ** 20) * 256;
  return `${major}:${minor}`;
}

/**
 * The name of the whole disk that holds the directory, such as nvme0n1. A filesystem without one is named by its device number.
 */
export function diskOf(directory: string): string {
  const link = join('/sys/dev/block', deviceOf(directory));
  if (!existsSync(link)) return `device ${basename(link)}`;
  return basename(wholeDisk(link));
}

/** Resolves a device's link to its sysfs directory. For a partition, returns the parent directory, which is its disk. */
function wholeDisk(link: string): string {
  const folder = realpathSync(link);
  return existsSync(join(folder, 'partition')) ? dirname(folder) : folder;
}

export interface Device {
  readonly name: string;
  readonly model: string | undefined;
  /** `write back` if the device reports a volatile cache, and otherwise `write through`. */
  readonly writeCache: string | undefined;
}

/** Returns the physical devices that hold the directory: several for a RAID, and none for a filesystem such as tmpfs. */
export function devicesAt(directory: string): readonly Device[] {
  return devicesBelow(join('/sys/dev/block', deviceOf(directory)));
}

/** Follows a block device's sysfs link through partitions, md and dm, down to the physical devices. */
export function devicesBelow(link: string): readonly Device[] {
  if (!existsSync(link)) return [];
  const disk = wholeDisk(link);
  const members = tryListDirectory(join(disk, 'slaves')).flatMap((name) => devicesBelow(join(disk, 'slaves', name)));
  if (members.length > 0) return [...new Map(members.map((device) => [device.name, device])).values()];
  const [model, writeCache] = ['device/model', 'queue/write_cache'].map((file) => tryReadText(join(disk, file)));
  return [{ name: basename(disk), model, writeCache }];
}
