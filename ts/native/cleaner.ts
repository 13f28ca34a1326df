import { randomBytes } from 'node:crypto';
import type { PassLimits, PassReport } from './generated/addon.js';
import { loadAddon } from './load.js';

export type { PassLimits, PassReport } from './generated/addon.js';

/** Runs a pass of the log cleaner (native/src/compaction). It blocks the thread, possibly for minutes. */
export function runCleaning(planId: number, limits: PassLimits): PassReport {
  return loadAddon().runCleaning(planId, limits, randomBytes(16));
}

/** Makes the plan's pass stop soon, or not start. Any thread may call this. */
export function cancelCleaning(planId: number): void {
  loadAddon().cancelCleaning(planId);
}
