import type { RecordRow } from './row.js';

/**
 * The record selected in the list. It keeps its own reference to the row, which therefore survives eviction from the
 * buffer.
 */
export interface SelectedRecord {
  /** The row's number in the buffer. */
  readonly number: number;
  readonly row: RecordRow;
}
