import { type PassReport, runCleaning } from '../../native/cleaning.js';
import type { CleanTask } from './pool.js';

/** The task that a `CleanerPool` thread runs. */
export function clean({ planId, limits }: CleanTask): PassReport {
  return runCleaning(planId, limits);
}
