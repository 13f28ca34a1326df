import { aCount, aFunction, aNumber, aSignal, aString, checkedLater, checkOptions, required, type Shape } from '../arguments.js';
import type { Deserializer } from '../serde.js';
import type { ConsumerEvent } from './events.js';
import { type IsolationOption, isolationShape } from './isolation.js';
import { checkPosition, type Position, type StartPosition } from './positions.js';

export interface FetchOptions<Key = Uint8Array | null, Value = Uint8Array | null> extends IsolationOption {
  readonly topic: string;
  readonly partition: number;
  /**
   * The offset or position to fetch from. Passing the previous fetch's `next` position also detects log truncation and
   * topic recreation.
   */
  readonly offset: number | Position;
  /**
   * Maximum size of the stored batches to return, in bytes. The first batch is returned even if it is larger. Default: 1
   * MiB, capped at the server's limit.
   */
  readonly maxBytes?: number;
  /** Waits until this many bytes are available, for at most `maxWaitMs`. Default: 0 (no wait). */
  readonly minBytes?: number;
  readonly maxWaitMs?: number;
  readonly keyDeserializer?: Deserializer<Key>;
  readonly valueDeserializer?: Deserializer<Value>;
  /** Aborting rejects the fetch with the signal's reason. */
  readonly signal?: AbortSignal;
}

/** The options that `fetch` and `read` share. */
export const partitionReadShape = {
  topic: required(aString),
  partition: required(aCount),
  maxBytes: aNumber,
  keyDeserializer: aFunction,
  valueDeserializer: aFunction,
  signal: aSignal,
  ...isolationShape,
};

export interface RangeOptions<Key = Uint8Array | null, Value = Uint8Array | null>
  extends Omit<FetchOptions<Key, Value>, 'offset' | 'minBytes' | 'maxWaitMs'> {
  /** Where the range starts. Default: `beginning`. */
  readonly from?: StartPosition | Position;
  /**
   * Exclusive end offset. Defaults to the high watermark when reading starts. A committed read also ends at an open transaction.
   */
  readonly endOffset?: number;
  /** Called if records in the range were deleted, or the log was truncated while reading. */
  readonly onEvent?: (event: ConsumerEvent) => void;
  /** Aborting ends the iteration without an error. */
  readonly signal?: AbortSignal;
}

const rangeShape: Shape<RangeOptions> = { ...partitionReadShape, from: checkedLater, endOffset: aCount, onEvent: aFunction };

export function checkRangeOptions(options: RangeOptions<unknown, unknown>): void {
  checkOptions('read', options, rangeShape);
  if (options.from !== undefined) checkPosition('read', options.from);
}
