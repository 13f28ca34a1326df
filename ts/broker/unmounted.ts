import { readFileSync } from 'node:fs';

/**
 * Returns the mount point that `fstab` lists above the absolute `path` but `mounts` lacks, if any. A data directory created
 * there lands on the filesystem underneath, and the real data reappears over it once the disk is mounted.
 */
export function unmountedDisk(path: string, fstab = read('/etc/fstab'), mounts = read('/proc/self/mounts')): string | undefined {
  const mounted = new Set(mountPoints(mounts));
  return mountPoints(fstab).find((point) => `${path}/`.startsWith(`${point}/`) && !mounted.has(point));
}

/** The second field of each line, except for the root and for swap. Both files escape a space as \040. */
function mountPoints(table: string): readonly string[] {
  return [...table.matchAll(/^[ \t]*[^#\s]\S*[ \t]+(\/\S*[^\s/])\/*[ \t]/gm)].map(([, point = '']) =>
    point.replaceAll('\\040', ' '),
  );
}

function read(file: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch {
    // Containers often have no fstab.
    return '';
  }
}
