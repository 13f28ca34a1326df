import type { BindingStore } from './generated/addon.js';

export type { RepairOutcome, ScrubCursor, SegmentDamage } from './generated/addon.js';

/**
 * The store's side of the scrub and of repair (native/src/storage/repair). Runs on the shard's thread. A step needs a tick, and
 * its outcome is announced by a `repairNoticed` event.
 */
export type StoreRepair = Pick<
  BindingStore,
  'checkSegment' | 'copyBatches' | 'patchSegment' | 'setBeingReplaced' | 'takeRepairNotices'
>;
