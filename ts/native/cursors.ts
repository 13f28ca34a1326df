import { loadAddon } from './load.js';

export type {
  BindingCursors as NativeCursors,
  BindingScan as NativeScan,
  CursorEvent,
  CursorPosition,
  CursorPush,
  CursorSettings,
} from './generated/addon.js';

/** Whether compaction has removed records between `from` and the end of the batches. */
export function hasGaps(batches: Uint8Array, from: number): boolean {
  return loadAddon().hasGaps(batches, from);
}
