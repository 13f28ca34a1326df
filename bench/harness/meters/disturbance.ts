import { availableParallelism } from 'node:os';
import { cpuSecondsWithChildrenOf, ticksPerSecond } from './processes.js';
import { stealShare, timesNow } from './steal-time.js';

/**
 * Largest tolerated share of the machine for other load. A baseline is kept for months, so it must come from a quiet
 * machine.
 */
const disturbanceMax = 0.1;
/**
 * Most steal time (as a share of demanded CPU time) that is attributed to our own disk I/O. A virtual disk at full rate
 * caused 0.1 to 0.15, so any more comes from other VMs, however quiet the idle intervals were.
 */
const ownDiskShareMax = 0.15;

/** Other load on the machine while a case was measured. */
export interface Disturbance {
  /** Steal time: the share of the demanded CPU time that the hypervisor withheld. */
  readonly stealShare: number;
  /** Steal time while all disks were idle, if it could be measured. The remainder is caused by our own virtual disk. */
  readonly idleDiskStealShare?: number;
  /** Share of the capacity of all cores used by anything but this process and its children, including kernel threads. */
  readonly otherProcessesShare: number;
}

/** Returns the share of the machine used by other VMs on the host and by other processes. */
function foreignShare({ stealShare, idleDiskStealShare = stealShare, otherProcessesShare }: Disturbance): number {
  const ownDiskShare = Math.min(Math.max(stealShare - idleDiskStealShare, 0), ownDiskShareMax);
  return stealShare - ownDiskShare + otherProcessesShare;
}

/** Returns a warning if there was too much other load for the measurement to be reliable. */
export function disturbanceWarning(disturbance: Disturbance): string | undefined {
  const share = foreignShare(disturbance);
  return share > disturbanceMax ? `OTHER LOAD USED ${Math.round(share * 100)} % OF THE MACHINE` : undefined;
}

/** True if the disturbance exceeds the limit only because of steal time, which our own disk I/O may have caused. */
export function isDisturbedByHostAlone(disturbance: Disturbance): boolean {
  return foreignShare(disturbance) > disturbanceMax && disturbance.otherProcessesShare <= disturbanceMax;
}

/**
 * Returns a function that reports the disturbance since this call. A child's CPU time counts as ours only after it has
 * exited.
 */
export function disturbanceMeter(): () => Disturbance {
  const [before, ownBefore, startTime] = [timesNow(), ownSeconds(), performance.now()];
  return () => {
    const after = timesNow();
    const own = ownSeconds() - ownBefore;
    const all = (after.used - before.used) / ticksPerSecond;
    const capacity = ((performance.now() - startTime) / 1000) * availableParallelism();
    return { stealShare: stealShare(before, after), otherProcessesShare: otherProcessesShare(all, own, capacity) };
  };
}

/** Machine and process ticks are sampled at different moments, so a slightly negative difference is clamped to zero. */
export function otherProcessesShare(all: number, own: number, capacity: number): number {
  return capacity > 0 ? Math.min(Math.max(all - own, 0) / capacity, 1) : 0;
}

function ownSeconds(): number {
  return cpuSecondsWithChildrenOf(process.pid);
}
