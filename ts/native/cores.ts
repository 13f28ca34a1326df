// Reads CPU utilisation and cgroup throttling from /proc and /sys.

import { parseCores } from '../model/config/core-list.js';
import { tryReadText } from './system-files.js';

/** Busy and total time in an arbitrary unit since an arbitrary moment. Only differences are meaningful. */
export interface BusyTime {
  readonly busy: number;
  readonly all: number;
}

const zero: BusyTime = { busy: 0, all: 0 };

/** The cores that this process may run on. */
export function coresAllowed(): readonly number[] {
  const allowed = /^Cpus_allowed_list:\s*(\S+)$/m.exec(tryReadText('/proc/self/status') ?? '')?.[1];
  return parseCores(allowed ?? '0') ?? [0];
}

export function coresTime(cores: readonly number[]): BusyTime {
  return timeOfCores(tryReadText('/proc/stat') ?? '', cores);
}

/**
 * Parses /proc/stat, whose lines are `cpuN user nice system idle iowait irq softirq steal`, followed by columns already
 * included in those.
 */
export function timeOfCores(stat: string, cores: readonly number[]): BusyTime {
  const wanted = new Set(cores.map((core) => `cpu${core}`));
  let busy = 0;
  let all = 0;
  for (const line of stat.split('\n')) {
    const [name = '', ...times] = line.split(' ');
    if (!wanted.has(name)) continue;
    const sum = times.slice(0, 8).reduce((total, time) => total + Number(time), 0);
    all += sum;
    // A core in iowait is available for other work.
    busy += sum - Number(times[3]) - Number(times[4]);
  }
  return { busy, all };
}

/** The cgroup v2 and v1 paths, as a container sees its own group. */
const quotaFiles = ['/sys/fs/cgroup/cpu.stat', '/sys/fs/cgroup/cpu/cpu.stat'];

export function quotaTime(): BusyTime {
  return timeOfQuota(quotaFiles.map(tryReadText).find((text) => text !== undefined) ?? '');
}

/** Throttled periods out of all periods. Both are 0 without a CPU quota. */
export function timeOfQuota(stat: string): BusyTime {
  const [all, busy] = [/^nr_periods (\d+)$/m, /^nr_throttled (\d+)$/m].map((line) => line.exec(stat)?.[1]);
  return all === undefined || busy === undefined ? zero : { busy: Number(busy), all: Number(all) };
}
