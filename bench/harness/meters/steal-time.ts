import { readFileSync } from 'node:fs';

/** Cumulative CPU times since boot, in clock ticks. */
export interface CpuTimes {
  readonly used: number;
  /** Steal time: CPU time that the VM demanded but the hypervisor withheld. */
  readonly stolen: number;
}

/** Parses the all-cores line of /proc/stat: user, nice, system, idle, iowait, irq, softirq and steal. */
export function timesOf(stat: string): CpuTimes {
  const [user = 0, nice = 0, system = 0, , , irq = 0, softirq = 0, stolen = 0] = (/^cpu\s+(.*)$/m.exec(stat)?.[1] ?? '')
    .split(' ')
    .map(Number);
  return { used: user + nice + system + irq + softirq, stolen };
}

/** Returns the stolen share of the CPU time demanded between two samples. */
export function stealShare(before: CpuTimes, after: CpuTimes): number {
  const stolen = after.stolen - before.stolen;
  const demanded = after.used - before.used + stolen;
  return demanded > 0 ? stolen / demanded : 0;
}

/**
 * Returns a function that reports the steal share since this call. Above a few percent, latencies and server-bound rates
 * say more about the host than about Millrace.
 */
export function stolenMeter(): () => number {
  const before = timesNow();
  return () => stealShare(before, timesNow());
}

export function timesNow(): CpuTimes {
  return timesOf(readFileSync('/proc/stat', 'utf8'));
}
