import type { BindingCursors, CursorSettings } from './generated/addon.js';
import { loadAddon } from './load.js';

export type {
  BindingCursors as NativeCursors,
  BindingScan as NativeScan,
  CursorEvent,
  CursorPosition,
  CursorPush,
  CursorSettings,
} from './generated/addon.js';

/** Opens the cursors (native/src/push) of a thread that has no fast path. */
export function openCursors(settings: CursorSettings): BindingCursors {
  return loadAddon().openCursors(settings);
}

/** Whether compaction has removed records between `from` and the end of the batches. */
export function hasGaps(batches: Uint8Array, from: number): boolean {
  return loadAddon().hasGaps(batches, from);
}
