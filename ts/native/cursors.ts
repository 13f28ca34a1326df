export type {
  BindingCursors as NativeCursors,
  BindingScan as NativeScan,
  CursorEvent,
  CursorPosition,
  CursorPush,
  CursorSettings,
  LatestRecord,
  SelectionSpec,
} from './generated/addon.js';
