// Compares the two I/O backends, io_uring and the thread pool, for each kind of write.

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
