/** Records within this interval are due together, because a timer per record would cost more than sending it. */
const groupMs = 20;

/** Returns when a record is due at the given rate per second, in milliseconds after the first. */
export function dueMsOf(index: number, rate: number): number {
  return Math.floor((index * 1000) / rate / groupMs) * groupMs;
}
