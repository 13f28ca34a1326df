import { unlessAborted } from '@millrace/common/async';
import { aCount, aFunction, checkedLater, checkOptions, type Shape } from '../arguments.js';
import { type Context, withRetries } from '../context.js';
import { ProtocolError, type RecordError, UnknownTopicError } from '../errors.js';
import type { ConsumerRecord } from './batch.js';
import type { ConsumerEvent } from './events.js';
import { type FetchOptions, type FetchResult, fetchOnce, partitionReadShape } from './fetch.js';
import { listOffsets } from './lookups.js';
import { checkPosition, isPosition, type Position, type StartPosition } from './positions.js';

export interface RangeOptions<Key = Uint8Array | null, Value = Uint8Array | null, T = string>
  extends Omit<FetchOptions<Key, Value, T>, 'offset' | 'minBytes' | 'maxWaitMs'> {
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

export function readPartition<Key, Value>(context: Context, options: RangeOptions<Key, Value>) {
  checkOptions('read', options, rangeShape);
  if (options.from !== undefined) checkPosition('read', options.from);
  const { topic, partition, isolation, signal, onError = context.errorLog.onInvalid } = options;
  const offsetOf = async (from: StartPosition) => {
    signal?.throwIfAborted();
    const [found] = await listOffsets(context, topic, from, [partition], { isolation });
    if (found === undefined)
      throw new ProtocolError('unexpected-reply', `the response contains no offset for ${topic}-${partition}`);
    if (found.error !== undefined) throw found.error;
    return found.offset;
  };
  const ports: RangePorts<Key, Value> = {
    fetch: (one) => fetchOnce(context, one),
    // An election can take longer than the node waits for it.
    offsetOf: (from) => withRetries(context, context.requestTimeoutMs, () => offsetOf(from)),
  };
  return readRange({ ...options, onError }, ports);
}

/** The client operations that `readRange` depends on. */
export interface RangePorts<Key, Value> {
  fetch(options: FetchOptions<Key, Value>): Promise<FetchResult<Key, Value>>;
  /** Resolves a start position to an offset. */
  offsetOf(from: StartPosition): Promise<number>;
}

/** Yields the records in a range of one partition, using one fetch at a time. */
export async function* readRange<Key, Value>(
  options: RangeOptions<Key, Value>,
  ports: RangePorts<Key, Value>,
): AsyncGenerator<ConsumerRecord<Key, Value>, void> {
  const { from = 'beginning', endOffset, onEvent, ...rest } = options;
  const { signal } = rest;
  let limit = endOffset;
  // A response can go beyond the range.
  const onError = (error: RecordError) => error.offset < (limit as number) && options.onError?.(error);
  try {
    // The range ends at the high watermark in the first fetch response. Just after an election, that may still be below records
    // that are committed. A lookup of 'end' waits until the new leader has caught up, so one is made first.
    const caughtUp = endOffset === undefined ? ports.offsetOf('end') : undefined;
    let [at] = await unlessAborted(Promise.all([startOf(from, ports), caughtUp]), signal);
    while (limit === undefined || offsetOf(at) < limit) {
      const { records, next, highWatermark, event } = await ports.fetch({ ...rest, onError, offset: at });
      limit ??= highWatermark;
      if (event?.type === 'topic-recreated') {
        const message = `topic '${event.topic}' was deleted and recreated while it was being read`;
        throw new UnknownTopicError('stale-topic-id', message, false, 'its old offsets are no longer valid; restart the read');
      }
      if (event !== undefined) onEvent?.(event);
      for (const record of records) {
        if (record.offset >= limit || signal?.aborted === true) return;
        yield record;
      }
      // The log ends before the end of the range. Stop instead of waiting for more records.
      if (event === undefined && next.offset <= offsetOf(at)) return;
      at = next;
    }
  } catch (error) {
    if (signal?.aborted !== true) throw error;
  }
}

async function startOf<Key, Value>(from: StartPosition | Position, ports: RangePorts<Key, Value>): Promise<number | Position> {
  if (typeof from !== 'object') return ports.offsetOf(from);
  if (isPosition(from)) return from;
  return 'offset' in from ? from.offset : ports.offsetOf(from);
}

const offsetOf = (at: number | Position) => (typeof at === 'number' ? at : at.offset);
