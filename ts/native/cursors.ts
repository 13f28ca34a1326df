// The types of the native code that pushes records to WebSocket subscriptions and tables, under the names that the gateway uses.
// A cursor is one subscription's position in one partition. generated/addon.d.ts describes each type.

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
