// The checks of `millrace doctor` for a data directory: permissions, filesystem, write cache, O_DIRECT and free space. Each turns
// measured facts (facts.ts) into a row of the report, with a verdict and advice. verdicts.ts has the checks of the machine.

import type { Facts } from './facts.js';
import { type Row, row, size } from './format.js';
import type { Mount } from './proc.js';

export function directoryRows(facts: Facts): readonly Row[] {
  const writable = writableRow(facts);
  if (writable.verdict === 'fail') return [writable, filesystemRow(facts.mount)];
  return [writable, filesystemRow(facts.mount), ...writeCacheRows(facts), directRow(facts), freeRow(facts)];
}

function writableRow({ dataDirectory, probedDirectory, directory }: Facts): Row {
  const value = dataDirectory === probedDirectory ? dataDirectory : `${dataDirectory} (would be created in ${probedDirectory})`;
  if (directory.error === '') return row('data directory', value);
  const advice = 'choose another directory with --data, or give this user write permission';
  return row('data directory', `${value}: ${directory.error}`, 'fail', advice);
}

const measuredFilesystems = ['ext4', 'xfs'];
const memoryFilesystems = ['tmpfs', 'ramfs'];

function filesystemRow(mount: Mount | undefined): Row {
  const check = 'filesystem';
  if (mount === undefined) return row(check, 'unknown');
  const { type, source, options } = mount;
  const value = `${type} on ${source} at ${mount.point} (${options.join(',')})`;
  const unsafeOption = options.find((option) => ['nobarrier', 'barrier=0'].includes(option));
  if (unsafeOption !== undefined)
    return row(check, value, 'warn', `with ${unsafeOption}, a sync does not reach stable media; remount without it`);
  if (memoryFilesystems.includes(type))
    return row(check, value, 'warn', 'this filesystem is in memory, so data does not survive a reboot');
  if (measuredFilesystems.includes(type)) return row(check, value);
  return row(check, value, 'warn', `Millrace is only benchmarked on ${measuredFilesystems.join(' and ')}`);
}

function writeCacheRows({ devices }: Facts): readonly Row[] {
  const check = 'write cache';
  if (devices.length === 0) return [row(check, 'unknown, because this filesystem does not name its devices')];
  const advice =
    'each sync waits for a cache flush, and acknowledged records survive a power cut only if the device honours it; prefer drives with power-loss protection';
  return devices.map(({ name, model, writeCache = 'unknown' }) => {
    const device = model ? `${name} (${model})` : name;
    return writeCache === 'write back'
      ? row(check, `${device}: volatile (write back)`, 'warn', advice)
      : row(check, `${device}: ${writeCache}`);
  });
}

const blockSize = 4096;

function directRow({ directory }: Facts): Row {
  const { directError, directMemoryAlignment: memory, directPositionAlignment: position } = directory;
  if (directError !== '') {
    return row('O_DIRECT', directError, 'fail', 'the journal requires O_DIRECT; put the data directory on ext4 or xfs');
  }
  if (position === 0) return row('O_DIRECT', 'supported; this kernel or filesystem does not report the alignment');
  const value = `supported; alignment ${memory} bytes in memory, ${position} bytes on disk`;
  if (blockSize % memory === 0 && blockSize % position === 0) return row('O_DIRECT', value);
  return row('O_DIRECT', value, 'fail', `the journal writes ${blockSize}-byte blocks; use a device whose alignment divides that`);
}

const freeRecommended = 10 * 2 ** 30;
const freeNeeded = 256 * 2 ** 20;

function freeRow({ directory: { freeSize, totalSize } }: Facts): Row {
  const value = `${size(freeSize)} of ${size(totalSize)}`;
  if (freeSize < freeNeeded)
    return row('free space', value, 'fail', `a node needs at least ${size(freeNeeded)} for its journals`);
  if (freeSize >= freeRecommended) return row('free space', value);
  return row('free space', value, 'warn', `${size(freeRecommended)} or more is recommended, so that retention has space to work`);
}

interface DriveLocation {
  readonly path: string;
  readonly disk: string;
  readonly isOnRootFilesystem: boolean;
}

/** Checks that several data directories are on drives of their own. */
export function layoutRows(drives: readonly DriveLocation[]): readonly Row[] {
  if (drives.length < 2) return [];
  const warnings = drives.flatMap(({ path, disk, isOnRootFilesystem }) => {
    if (isOnRootFilesystem && drives.some((other) => !other.isOnRootFilesystem))
      return [row('drives', `${path} is on the root filesystem`, 'warn', 'check that its drive is mounted')];
    const first = drives.find((other) => other.disk === disk)?.path;
    const advice = 'these directories fail together and compete for one device; give each drive one data directory';
    return first === path ? [] : [row('drives', `${first} and ${path} are both on ${disk}`, 'warn', advice)];
  });
  return warnings.length > 0
    ? warnings
    : [row('drives', `${drives.length} separate devices: ${drives.map(({ disk }) => disk).join(', ')}`)];
}
