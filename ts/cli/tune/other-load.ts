// Measures what other programs use while this one measures: the host's counters, minus those of this process and its ended
// children.
//
// The kernel also works for this process, in threads and filesystem journals that are not charged to it. So only CPU time in user
// mode counts, and a share of this process's own I/O is allowed for the filesystem.

import { coresAllowed } from '../../native/cores.js';
import { tryReadText } from '../../native/system-files.js';

export interface OtherLoad {
  readonly cores: number;
  /** Reads and writes on the measured disks, in MB/s. It is 0 if the kernel does not count them. */
  readonly diskRate: number;
}

const ticksPerSecond = 100;
const sectorSize = 512;
const filesystemShare = 0.05;
/** The most that a host uses while it still counts as idle. */
const idle: OtherLoad = { cores: 0.25, diskRate: 2 };

const sum = (values: readonly unknown[]) => values.reduce<number>((total, value) => total + Number(value), 0);
const sumOfColumns = (line: string | undefined, ...columns: number[]) => sum(columns.map((at) => line?.split(/\s+/)[at] ?? 0));

/** Returns a function that gives the mean load of other programs since this call. */
export function watchOtherLoad(disks: readonly string[], read = tryReadText, now = () => performance.now()): () => OtherLoad {
  const cores = new Set(coresAllowed().map((core) => `cpu${core}`));
  const sample = () => {
    const lines = (read('/proc/stat') ?? '').split('\n').filter((line) => cores.has(line.split(' ')[0] ?? ''));
    // The columns are user and nice; utime and cutime; and sectors read and written.
    const hostTicks = sum(lines.map((line) => sumOfColumns(line, 1, 2)));
    const ownTicks = sumOfColumns(read('/proc/self/stat')?.split(') ').at(-1), 11, 13);
    const sectors = sum([...new Set(disks)].map((disk) => sumOfColumns(read(`/sys/block/${disk}/stat`), 2, 6)));
    const ownSizes = read('/proc/self/io')?.match(/(?<=^(?:read|write)_bytes: )\d+/gm);
    const size = ownSizes ? sectors * sectorSize - sum(ownSizes) * (1 + filesystemShare) : 0;
    return { seconds: now() / 1000, cores: (hostTicks - ownTicks) / ticksPerSecond, diskRate: size / 1e6 };
  };
  const before = sample();
  return () => {
    const after = sample();
    const mean = (name: keyof OtherLoad) => Math.max(0, (after[name] - before[name]) / (after.seconds - before.seconds));
    return { cores: mean('cores'), diskRate: mean('diskRate') };
  };
}

export function otherLoadWarnings({ cores, diskRate }: OtherLoad, during: string): readonly string[] {
  const uses = [
    cores > idle.cores && `used ${cores.toFixed(1)} cores`,
    diskRate > idle.diskRate && `read and wrote ${Math.round(diskRate)} MB/s on the same drives`,
  ].filter(Boolean);
  const advice = 'The results understate this machine; stop those programs and measure again.';
  return uses.length === 0 ? [] : [`Other programs ${uses.join(' and ')} during ${during}. ${advice}`];
}
