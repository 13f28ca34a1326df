import type { FilteredFeedsOptions } from '../../../ts/gateway/subscriptions/filtered/feeds.js';
import type { SubscriptionsOptions } from '../../../ts/gateway/subscriptions/subscriptions.js';
import { recordWork } from '../../../ts/native/codec.js';

/** The options of `Subscriptions` that concern filters. By default, work never waits for a turn. */
export function filterOptions(changes: Partial<FilteredFeedsOptions> = {}): Pick<SubscriptionsOptions, 'filtered' | 'wallMs'> {
  const turns = { run: (work: () => unknown) => void work(), mustYield: false, continueLater: queueMicrotask };
  const counts = { countScanned: () => undefined, countEvicted: () => undefined };
  return { wallMs: () => 1, filtered: { records: recordWork, turns, latestValuesSizeMax: 1 << 20, ...counts, ...changes } };
}
