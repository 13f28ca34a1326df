import type { Result } from '@millrace/common/result';
import type { Semaphore } from '@millrace/common/semaphore';
import type { Failure } from '@millrace/protocol/errors';
import type { Isolation, Offset } from '@millrace/protocol/offset';
import type { HeldRead } from '../../model/ports.js';
import type { RoutedPartition } from '../partitions/routing.js';
import type { Tails } from '../partitions/tails.js';
import type { Deadlines } from '../requests/deadlines.js';
import type { EpochEnd } from './end-of-epoch.js';

/** One partition to read in a fetch. */
export interface FetchEntry {
  readonly routed: RoutedPartition;
  readonly offset: Offset;
  readonly sizeMax: number;
  /** Leader epoch of the last record that a Kafka consumer read. Absent or negative if unknown. */
  readonly lastEpoch?: number;
}

export interface FetchRequest {
  readonly entries: readonly FetchEntry[];
  /** Maximum bytes across all entries. At least one batch is returned, even if it is larger. */
  readonly sizeMax: number;
  /** The fetch waits until this many bytes are available. */
  readonly sizeMin: number;
  readonly waitMs: number;
  /** Defaults to `read_uncommitted`. */
  readonly isolation?: Isolation | undefined;
  /**
   * Set by a caller that copies the batches before its callback returns. They are then borrowed from the shard's reply and
   * need no fetch memory. Only for a single entry, because a reply does not outlive its own callback.
   */
  readonly isBorrowed?: boolean;
}

/** `batches` is `undefined` if there is no data, or no space left in the response. */
export interface FetchedPartition extends HeldRead {
  /** Set if `lastEpoch` has diverged from the log: the last epoch they share and its end offset. Nothing was read. */
  readonly divergence?: EpochEnd;
}

export interface FetchResult {
  /** One result per entry, in request order. */
  readonly results: readonly Result<FetchedPartition, Failure>[];
  /** Releases the batches. Call it exactly once, after they have been sent or discarded. */
  release(): void;
}

export interface FetchPorts {
  readonly tails: Tails;
  readonly deadlines: Deadlines;
  readonly memory: Semaphore;
  /**
   * Maximum bytes per response, regardless of the request's limit, so that several responses fit in the memory budget at
   * once.
   */
  readonly sizeMax: number;
  /** Maximum number of waiting fetches. Further fetches respond immediately with the available data. */
  readonly waitingMax: number;
}
