export type {
  BindingCursors as NativeCursors,
  BindingScan as NativeScan,
  CursorEvent,
  CursorPosition,
  CursorPush,
  CursorSettings,
  HistoryMatch,
  HistoryProgress,
  LatestRecord,
  SelectionSpec,
} from './generated/addon.js';
