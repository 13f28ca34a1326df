// Works out which of a node's drives is at each path of its `data` setting (docs/internals/drives.md#startup).
//
// Once a node has had several drives, each holds the file drives.json, which names that drive and lists all of them. So any one
// drive shows which others should be there.
//
// Say /mnt/nvme1 held a known drive, and is now empty. It may be a replacement, or the drive may just not be mounted. Taking a
// bare mount point for a replacement would give up the drive's replicas and fill the root filesystem. So the list also records
// each directory's path inside its filesystem. That is `/` on a mounted drive, but `/mnt/nvme1` on the root filesystem
// underneath. If it has changed, the drive is missing.

import {
  closeSync,
  existsSync,
  fsyncSync,
  openSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { failed, ok, type Result } from '@millrace/common/result';
import { tryReadText } from '../../native/system-files.js';
import { array, count, object, parseJson, type TypeOf, text } from '../../rpc/schema.js';

const listedDrive = object({ id: count, path: text, pathInFilesystem: text });
type ListedDrive = TypeOf<typeof listedDrive>;

const driveFile = object({
  /** Identifies the node's data as a whole. It is the directory ID of the node's first drive. */
  directoryId: text,
  driveId: count,
  /** The node's start count is this number plus the number of times that this drive has been opened. */
  startsMissed: count,
  /** Rises whenever the list changes. */
  version: count,
  drives: array(listedDrive),
  /** The IDs of the drives that the node opened in the last run in which this drive took part. */
  opened: array(count),
});
export type DriveFile = TypeOf<typeof driveFile>;

/** What a directory holds. `standalone` is the data of a node that has only ever had one drive. */
export type Contents =
  | { readonly kind: 'empty' | 'standalone' }
  | { readonly kind: 'drive'; readonly file: DriveFile }
  | { readonly kind: 'unreadable'; readonly problem: string };

export interface FoundDirectory {
  readonly path: string;
  readonly pathInFilesystem: string;
  /** A mount point above the path that /etc/fstab lists, but that is not mounted. */
  readonly unmounted?: string | undefined;
  readonly contents: Contents;
}

export interface PlannedDrive extends Omit<ListedDrive, 'id'> {
  /** The drive's ID. Absent for a drive that gets its ID in this start. */
  readonly id?: number;
  /** `new` is a drive that the operator has added, and `replacement` one that has taken the place of a known drive. */
  readonly action: 'open' | 'new' | 'replacement' | 'missing' | 'failed';
  readonly problem?: string;
  readonly file?: DriveFile;
}

export interface DrivePlan {
  /** The file with the newest list. Absent if the node has never had several drives. */
  readonly newest: DriveFile | undefined;
  readonly drives: readonly PlannedDrive[];
}

/** Returns an error message if the directories cannot belong to one node. With `mustExist`, no empty directory is used. */
export function planDrives(found: readonly FoundDirectory[], mustExist: boolean): Result<DrivePlan, string> {
  const files = found.flatMap(({ contents }) => (contents.kind === 'drive' ? [contents.file] : []));
  const [newest] = files.toSorted((a, b) => b.version - a.version);
  const conflict = findConflict(found);
  if (conflict !== undefined) return failed(conflict);
  const absent = newest?.drives.filter(({ id }) => !files.some(({ driveId }) => driveId === id)) ?? [];
  // When a drive dies, the kernel may number the others differently. Say drive A at /mnt/1 dies, and drive B moves from /mnt/2 to
  // /mnt/1. A is then *displaced*, and the empty /mnt/2 stands for A instead of B.
  const displaced = absent.filter(({ path }) => found.some((each) => each.path === path && each.contents.kind === 'drive'));
  const drives: PlannedDrive[] = [];
  for (const { path, pathInFilesystem, unmounted, contents } of found) {
    const listed = contents.kind === 'drive' ? undefined : newest?.drives.find((drive) => drive.path === path);
    const owner = listed === undefined || absent.includes(listed) ? listed : displaced.shift();
    const expected = listed && owner && { ...listed, id: owner.id };
    const isBare = listed !== undefined && listed.pathInFilesystem !== pathInFilesystem;
    const place = { path, pathInFilesystem };
    if (contents.kind === 'drive') drives.push({ ...place, id: contents.file.driveId, action: 'open', file: contents.file });
    else if (contents.kind === 'standalone') drives.push({ ...place, action: 'open' });
    else if (contents.kind === 'unreadable' && expected !== undefined)
      drives.push({ ...expected, action: 'failed', problem: contents.problem });
    else if (contents.kind === 'unreadable') return failed(`cannot read the data directory ${path}: ${contents.problem}`);
    else if (expected !== undefined && (mustExist || unmounted !== undefined || isBare))
      drives.push({ ...expected, action: 'missing' });
    else if (expected !== undefined) drives.push({ ...place, action: 'replacement' });
    else if (unmounted !== undefined)
      return failed(`${path} is empty, and the disk that /etc/fstab lists for ${unmounted} is not mounted: mount it`);
    else if (isBare)
      return failed(`${path} is empty, and its drive is mounted elsewhere: mount a drive there, or take it out of --data`);
    else if (mustExist)
      return failed(
        `${path} is empty, and --data-must-exist forbids a new data directory: mount its disk, or start once without that option`,
      );
    else drives.push({ ...place, action: 'new' });
  }
  return ok({ newest, drives });
}

function findConflict(found: readonly FoundDirectory[]): string | undefined {
  const used = found.filter(({ contents }) => contents.kind === 'drive' || contents.kind === 'standalone');
  for (const [index, one] of used.entries()) {
    for (const other of used.slice(index + 1)) {
      const [a, b] = [one, other].map(({ contents }) => (contents.kind === 'drive' ? contents.file : undefined));
      const both = `${one.path} and ${other.path}`;
      if (a === undefined || a.directoryId !== b?.directoryId)
        return `${both} hold the data of different nodes: check --data, and empty a drive before you add it to another node`;
      if (a.driveId === b.driveId) return `${both} are the same drive, or copies of it: list only one of them in --data`;
    }
  }
  return undefined;
}

const fileIn = (data: string) => join(data, 'drives.json');

/** Whether the directory is a drive of a node that has had several. */
export function isOneOfSeveralDrives(data: string): boolean {
  return existsSync(fileIn(data));
}

/** `path` must be absolute. */
export function examineDirectory(path: string): FoundDirectory {
  return {
    path,
    pathInFilesystem: pathInFilesystem(realPathOf(path)),
    unmounted: unmountedDisk(path),
    contents: readContents(path),
  };
}

function readContents(path: string): Contents {
  const list = (directory: string) => {
    try {
      return readdirSync(directory);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
      throw error;
    }
  };
  try {
    const names = list(path);
    const hasData = list(join(path, 'metadata')).length + list(join(path, 'topics')).length > 0;
    if (!names.includes('drives.json')) return { kind: hasData ? 'standalone' : 'empty' };
    if (!hasData && !names.some((name) => name.startsWith('superblock'))) return { kind: 'empty' };
    const file = parseJson(driveFile, readFileSync(fileIn(path)));
    return file === undefined ? { kind: 'unreadable', problem: `${fileIn(path)} is damaged` } : { kind: 'drive', file };
  } catch (error) {
    return { kind: 'unreadable', problem: (error as Error).message };
  }
}

/** Replaces the drive's file atomically and durably. Throws if it cannot. */
export function writeDriveFile(data: string, file: DriveFile): void {
  writeFileSync(`${fileIn(data)}.new`, `${JSON.stringify(file, undefined, 2)}\n`, { flush: true, mode: 0o600 });
  renameSync(`${fileIn(data)}.new`, fileIn(data));
  const directory = openSync(data, 'r');
  try {
    fsyncSync(directory);
  } finally {
    closeSync(directory);
  }
}

/** Resolves symbolic links as far as the path exists. */
export function realPathOf(path: string): string {
  try {
    return realpathSync(path);
  } catch {
    return dirname(path) === path ? path : join(realPathOf(dirname(path)), basename(path));
  }
}

/** The path from the root of the filesystem that holds `path`. A bind mount, such as systemd's, does not change it. */
export function pathInFilesystem(path: string, mountInfo = read('/proc/self/mountinfo')): string {
  const mounts = mountInfo.split('\n').map((line) => line.split(' ').slice(3, 5).map(unescapeSpaces));
  const above = mounts.filter(([, point]) => point === '/' || `${path}/`.startsWith(`${point}/`));
  // Of two mounts on one point, the later hides the earlier.
  const [root = '/', point = '/'] = above.toSorted(([, a = ''], [, b = '']) => a.length - b.length).at(-1) ?? [];
  return join(root, relative(point, path));
}

/**
 * Returns the mount point that `fstab` lists above the absolute `path` but `mounts` lacks, if any. A data directory created
 * there lands on the filesystem underneath, and the real data reappears over it once the disk is mounted.
 */
export function unmountedDisk(path: string, fstab = read('/etc/fstab'), mounts = read('/proc/self/mounts')): string | undefined {
  const mounted = new Set(mountPoints(mounts));
  return mountPoints(fstab).find((point) => `${path}/`.startsWith(`${point}/`) && !mounted.has(point));
}

/** The second field of each line, except for the root and for swap. */
function mountPoints(table: string): readonly string[] {
  return [...table.matchAll(/^[ \t]*[^#\s]\S*[ \t]+(\/\S*[^\s/])\/*[ \t]/gm)].map(([, point = '']) => unescapeSpaces(point));
}

function unescapeSpaces(field: string): string {
  return field.replaceAll('\\040', ' ');
}

/** Containers often have no fstab, so a missing table counts as empty. */
function read(file: string): string {
  return tryReadText(file) ?? '';
}
