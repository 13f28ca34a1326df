import { availableParallelism } from 'node:os';
import { cpuSecondsWithChildrenOf, ticksPerSecond } from './processes.js';
import { stolenShare, timesNow } from './stolen.js';

/** Of the machine, by others: what is kept for months was taken on a calm one. */
const disturbanceMax = 0.1;
/** Of the time that is wanted. At its full rate a virtual disk took 0.1 to 0.15: more is somebody else, however calm its rests were. */
const ownDiskShareMax = 0.15;

/** What else had the machine while a case was measured. */
export interface Disturbance {
  /** Of the CPU time that was wanted: what the host of a virtual machine took. */
  readonly stolenShare: number;
  /** The same while no disk had work, where that could be told: the rest of it is the work of our own virtual disk. */
  readonly stolenAtRestShare?: number;
  /** Of the CPU time of all cores: what neither this process nor a child of its used, the kernel's own threads included. */
  readonly othersShare: number;
}

/** Of the machine: what neighbours on its host and other processes had. */
export function foreignShare({ stolenShare, stolenAtRestShare = stolenShare, othersShare }: Disturbance): number {
  const ownDiskShare = Math.min(Math.max(stolenShare - stolenAtRestShare, 0), ownDiskShareMax);
  return stolenShare - ownDiskShare + othersShare;
}

/** In words where it is more than figures to rely on may have. */
export function disturbanceWords(disturbance: Disturbance): string | undefined {
  const share = foreignShare(disturbance);
  return share > disturbanceMax ? `OTHERS HAD ${Math.round(share * 100)} % OF THE MACHINE` : undefined;
}

/** It would be calm enough if what the host took were the work of our own disk. */
export function isDisturbedByHostAlone(disturbance: Disturbance): boolean {
  return foreignShare(disturbance) > disturbanceMax && disturbance.othersShare <= disturbanceMax;
}

/** From the call on; children count once they have ended. */
export function disturbanceMeter(): () => Disturbance {
  const [before, ownBefore, begin] = [timesNow(), ownSeconds(), performance.now()];
  return () => {
    const after = timesNow();
    const own = ownSeconds() - ownBefore;
    const all = (after.used - before.used) / ticksPerSecond;
    const possible = ((performance.now() - begin) / 1000) * availableParallelism();
    return { stolenShare: stolenShare(before, after), othersShare: othersShare(all, own, possible) };
  };
}

/** Ticks are counted at other moments for the machine than for a process: a bit below nothing is nothing. */
export function othersShare(all: number, own: number, possible: number): number {
  return possible > 0 ? Math.min(Math.max(all - own, 0) / possible, 1) : 0;
}

function ownSeconds(): number {
  return cpuSecondsWithChildrenOf(process.pid);
}
