import { BrokenInvariant } from '../model/assert.js';
import { fatal } from '../native/process.js';
import { serverProblem } from '../native/server-library.js';
import { applySourceMaps } from './source-maps.js';

/** Exits the whole process on an uncaught error in any thread, because a partly working broker is worse than a stopped one. */
export function exitOnFailure(error: unknown): never {
  // Every thread loads the server library. A failure to load it is an environment problem and not a bug, so it needs no
  // stack trace.
  const problem = error instanceof Error ? serverProblem(error.message) : undefined;
  if (problem !== undefined) fatal('failed', problem);
  const text = error instanceof Error ? applySourceMaps(error.stack ?? error.message) : String(error);
  fatal(error instanceof BrokenInvariant ? 'invariantBroken' : 'failed', `uncaught error in a thread: ${text}`);
}
