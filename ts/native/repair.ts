import type { BindingStore } from './generated/addon.js';

export type { RepairOutcome, ScrubCursor, SegmentDamage } from './generated/addon.js';

/**
 * The calls into Rust that find and repair damaged segments (native/src/storage/repair). The scrub is the background read of all
 * stored records that looks for damage. These calls run on the shard's thread. Each only starts a step, which the store's next
 * ticks carry out, and a `repairNoticed` event announces the outcome.
 */
export type StoreRepair = Pick<
  BindingStore,
  'checkSegment' | 'copyBatches' | 'patchSegment' | 'setBeingReplaced' | 'takeRepairNotices'
>;
