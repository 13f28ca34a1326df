// Measures CPU steal time while the disks are idle. The host does the work of a virtual disk, and some hosts take that time
// from the VM's own cores, so a benchmark writing at full rate loses 10% or more to its own I/O. Steal time caused by other
// VMs is visible only while no disk is busy.
import { readFileSync } from 'node:fs';
import { ticksPerSecond } from './processes.js';
import { type CpuTimes, stealShare, timesNow } from './steal-time.js';

export interface Sample extends CpuTimes {
  /** Total busy time of all disks since boot. */
  readonly diskMs: number;
}

const intervalMs = 250;
/** Disks count as idle up to this busy time per interval, which allows for an occasional block. */
const diskMsMax = intervalMs / 20;
/** Minimum sample size in clock ticks. Below it, a few randomly stolen ticks amount to several percent. */
const demandedTicksMin = 3 * ticksPerSecond;
const zeroTimes: CpuTimes = { used: 0, stolen: 0 };

/** Sums the busy time of all disks, the tenth number after the device name in /proc/diskstats. */
export function diskMsOf(diskstats: string): number {
  return diskstats.split('\n').reduce((sum, line) => sum + Number(line.trim().split(/\s+/)[12] ?? 0), 0);
}

/** Returns the stolen share of the CPU time demanded while the disks were idle, or `undefined` if the sample is too small. */
export function stolenWhileDisksIdle(samples: readonly Sample[]): number | undefined {
  let sum = zeroTimes;
  for (const [index, after] of samples.entries()) {
    const before = samples[index - 1];
    if (before === undefined || after.diskMs - before.diskMs > diskMsMax) continue;
    sum = { used: sum.used + after.used - before.used, stolen: sum.stolen + after.stolen - before.stolen };
  }
  return sum.used + sum.stolen < demandedTicksMin ? undefined : stealShare(zeroTimes, sum);
}

/** Samples CPU and disk times until stopped. */
export function idleStealMeter(): { readonly share: () => number | undefined; readonly stop: () => void } {
  const samples: Sample[] = [];
  const takeSample = () => samples.push({ ...timesNow(), diskMs: diskMsOf(readFileSync('/proc/diskstats', 'utf8')) });
  const timer = setInterval(takeSample, intervalMs);
  return { share: () => stolenWhileDisksIdle(samples), stop: () => clearInterval(timer) };
}
