// Applies `maxPollIntervalMs` to the only user code that an instance awaits: `mapAsync`, and a deserializer's `prepare`. All
// other callbacks are synchronous. If one of them never returns, the heartbeats stop too, and the group's session timeout moves
// the tasks.

import { type Prepare, prepareOnly } from '@millrace/client';
import { unlessAborted } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import { StuckHandlers } from '@millrace/common/stuck-handlers';
import type { WatchedCall } from '../contract.js';

export type StuckCalls = StuckHandlers<WatchedCall>;

export function watchCalls(maxPollIntervalMs: number, onStuck: (error: Error) => void): StuckCalls {
  const problem = `the call did not finish within maxPollIntervalMs (${maxPollIntervalMs} ms); give it a timeout, or raise the limit`;
  return new StuckHandlers<WatchedCall>({
    clock: systemClock,
    maxPollIntervalMs,
    errorOf: (call) => call.errorOf(problem),
    isPaused: () => false,
    onStuck,
    onUnstuck: () => undefined,
  });
}

/** Like `prepareOnly`, with the limit on each call of `prepare`. */
export function watchedPrepareOnly(calls: StuckCalls, prepare: Prepare | undefined): ReturnType<typeof prepareOnly> {
  if (prepare === undefined) return prepareOnly(undefined);
  return prepareOnly(async (records, part, signal) => {
    const call: WatchedCall = { errorOf: (problem) => new Error(`prepare of a ${part} deserializer failed: ${problem}`) };
    calls.start(call);
    try {
      await unlessAborted(Promise.resolve(prepare(records, part, signal)), signal);
    } finally {
      calls.end(call);
    }
  });
}
