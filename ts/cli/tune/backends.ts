// Decides for `millrace tune` whether a node should write with io_uring or with a pool of threads that make blocking system
// calls. choose.ts uses the decision, and report.ts prints the comparison.
//
// The input has one measurement (`WritePoint`) for each of the two backends and each of the three ways in which a node writes
// (`writeKinds`). A difference is significant if the smaller value is below 75 % of the larger: 700 MB/s against 1,000 MB/s is,
// and 800 MB/s is not.

import { type Choice, significanceRatio } from './choice.js';
import { type WriteKind, type WritePoint, writeKinds } from './measurements.js';

export const backendNames = { uring: 'io_uring', fallback: 'thread pool' } as const;

/** The rate with the faster backend, or 0 if the measurement has failed. */
export function bestRate(writes: readonly WritePoint[], kind: WriteKind): number {
  return Math.max(0, ...writes.filter((point) => point.kind === kind).map(({ rate }) => rate));
}

/** The backend that is significantly faster, or else the one that uses significantly less CPU. */
export function betterBackend(writes: readonly WritePoint[], kind: WriteKind): WritePoint['io'] | undefined {
  const points = writes.filter((point) => point.kind === kind);
  const faster = points.find((point) => points.some((other) => other.rate < point.rate * significanceRatio));
  return (faster ?? points.find((point) => points.some((other) => point.cpu < other.cpu * significanceRatio)))?.io;
}

/** Keeps io_uring unless the thread pool is better at most kinds of write and worse at none. */
export function ioChoice(writes: readonly WritePoint[]): Choice {
  const setting = 'io';
  if (!writes.some(({ io }) => io === 'uring'))
    return { setting, reason: 'io_uring is unavailable, which the node detects automatically' };
  const winsOf = (io: WritePoint['io']) => writeKinds.filter((kind) => betterBackend(writes, kind) === io).length;
  const [uring, threads] = [winsOf('uring'), winsOf('fallback')];
  const score = `of ${writeKinds.length} kinds of write, io_uring is better at ${uring} and the thread pool at ${threads}`;
  return uring === 0 && threads > writeKinds.length / 2
    ? { setting, value: 'fallback', reason: `use the thread pool: ${score}` }
    : { setting, reason: `keep io_uring: ${score}` };
}
