import { recordWork } from '../../../ts/native/codec.js';
import type { CursorSettings } from '../../../ts/native/cursors.js';

/** The options of `Subscriptions` for native cursors without a fast path. Work never waits for a turn. */
export function cursorOptions(changes: Partial<CursorSettings>) {
  const turns = { run: (work: () => unknown) => void work(), mustYield: false, continueLater: queueMicrotask };
  const settings = { pushSizeMax: 1 << 20, roundSize: 1000, latestValuesSizeMax: 1 << 20, stepCost: 1024, ...changes };
  return {
    shard: 0,
    wallMs: () => 1,
    countCaughtUp: () => undefined,
    countScanned: () => undefined,
    records: recordWork,
    turns,
    settings,
  };
}
