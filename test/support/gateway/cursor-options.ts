import type { KeyReads } from '../../../ts/gateway/partitions/key-reads.js';
import { recordWork } from '../../../ts/native/codec.js';
import type { CursorSettings } from '../../../ts/native/cursors.js';

/** Reads by key without telling the cluster. */
export const keyReads: Pick<KeyReads, 'select'> = {
  select: ({ calls, route }, query, done) => calls.call((port, respond) => port.select(route.handle, query, respond), done),
};

/** The options of `Subscriptions` for native cursors without a fast path. Work never waits for a turn. */
export function cursorOptions(changes: Partial<CursorSettings>) {
  const turns = { run: (work: () => unknown) => void work(), mustYield: false, continueLater: queueMicrotask };
  const settings = { pushSizeMax: 1 << 20, roundSize: 1000, latestValuesSizeMax: 1 << 20, stepCost: 1024, ...changes };
  return {
    shard: 0,
    keyReads,
    wallMs: () => 1,
    countCaughtUp: () => undefined,
    countScanned: () => undefined,
    records: recordWork,
    turns,
    settings,
  };
}
