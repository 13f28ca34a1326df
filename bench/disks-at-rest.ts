// The work of a virtual disk is its host's, and some hosts take the time for it from our own cores: who writes at full rate then loses a tenth
// and more to nobody but himself. What neighbours take shows while no disk has work.
import { readFileSync } from 'node:fs';
import { ticksPerSecond } from './processes.js';
import { type CpuTimes, stolenShare, timesNow } from './stolen.js';

export interface Sample extends CpuTimes {
  /** Since the machine started, of all disks together: the time in which they had work. */
  readonly diskMs: number;
}

const intervalMs = 250;
/** A block now and then is no work. */
const diskMsMax = intervalMs / 20;
/** In ticks. Of fewer a few that were stolen by chance are several percent. */
const wantedMin = 3 * ticksPerSecond;
const nothing: CpuTimes = { used: 0, stolen: 0 };

/** In /proc/diskstats it is the tenth number behind the name. */
export function diskMsOf(diskstats: string): number {
  return diskstats.split('\n').reduce((sum, line) => sum + Number(line.trim().split(/\s+/)[12] ?? 0), 0);
}

/** Of the CPU time that was wanted while the disks rested; nothing if that was too little to tell. */
export function stolenAtRest(samples: readonly Sample[]): number | undefined {
  let sum = nothing;
  for (const [index, after] of samples.entries()) {
    const before = samples[index - 1];
    if (before === undefined || after.diskMs - before.diskMs > diskMsMax) continue;
    sum = { used: sum.used + after.used - before.used, stolen: sum.stolen + after.stolen - before.stolen };
  }
  return sum.used + sum.stolen < wantedMin ? undefined : stolenShare(nothing, sum);
}

/** Takes samples until it is ended. */
export function restMeter(): { readonly share: () => number | undefined; readonly end: () => void } {
  const samples: Sample[] = [];
  const take = () => samples.push({ ...timesNow(), diskMs: diskMsOf(readFileSync('/proc/diskstats', 'utf8')) });
  const timer = setInterval(take, intervalMs);
  return { share: () => stolenAtRest(samples), end: () => clearInterval(timer) };
}
