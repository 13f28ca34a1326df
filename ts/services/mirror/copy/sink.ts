import type { FetchedPartition } from '../source/logs.js';
import type { Accepted, Position } from './cursor.js';

/** Stores one partition's fetched batches in this cluster. Calls never overlap, and after a failure the next is `open`. */
export interface Sink {
  /** Returns the durable position. */
  open(): Promise<Position>;
  /** Stores the batches together with their position. It is also called for a fetch that has returned none. */
  write(accepted: Accepted, fetched: FetchedPartition): Promise<void>;
  close(): void;
}
