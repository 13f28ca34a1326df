import { BrokenInvariant } from '@millrace/common/assert';
import { fatal } from '../native/process.js';
import { applySourceMaps } from './source-maps.js';

/** Exits the whole process on an uncaught error in any thread, because a partly working broker is worse than a stopped one. */
export function exitOnFailure(error: unknown): never {
  const text = error instanceof Error ? applySourceMaps(error.stack ?? error.message) : String(error);
  fatal(error instanceof BrokenInvariant ? 'invariantBroken' : 'failed', `uncaught error in a thread: ${text}`);
}
