import { sleep } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';

/** Waits until `work` has succeeded or failed, for at most `ms`. Returns whether it has. */
export async function settlesWithin(work: Promise<unknown>, ms: number): Promise<boolean> {
  const timer = new AbortController();
  const hasSettled = await Promise.race([Promise.allSettled([work]).then(() => true), sleep(systemClock, ms, timer.signal)]);
  timer.abort();
  return hasSettled === true;
}
