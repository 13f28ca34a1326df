// Conditional writes (compare-and-set), for `client.update` and for `producer.send` with `ifOffset`. The node stores such a
// record only if the latest record of its key is still the one that the writer expects, and otherwise responds with a conflict
// (docs/internals/keys.md). These writes bypass a producer's batches and sequence numbers, because a conflict would leave a gap
// in the sequence and fail other records.
//
// Sending a write again is still safe. Say it expects offset 104 and is stored at 106, but the response is lost. The retry cannot
// be stored, because the key is no longer at 104. All attempts carry the same random *write ID*, which is stored in a header. By
// that, the node recognizes 106 as this write's record and reports success (ts/gateway/tables/conditional-write.ts).

import { type AckedDurability, durabilities, durabilityNameOf } from '@millrace/protocol/proto/enums';
import type { ReadPosition } from '@millrace/protocol/proto/generated/messages';
import { type Context, withRetries } from '../context.js';
import {
  ConflictError,
  DeliveryUncertainError,
  deliveryUncertain,
  errorForName,
  isErrorName,
  type MillraceError,
  toMillraceError,
} from '../errors.js';
import { randomId } from '../random-id.js';
import type { EncodedRecord, RecordMetadata } from '../record.js';
import { readKey } from './get.js';

export interface KeyWrite extends Omit<EncodedRecord, 'size'> {
  readonly topic: string;
  readonly key: Uint8Array;
  readonly minDurability?: AckedDurability;
}

export interface Condition {
  /** The offset that the key's latest record must have, or undefined if the key must have no value. */
  readonly ifOffset: number | undefined;
  /**
   * How far an earlier read of the key has searched its partition. Without `ifOffset`, the key must have no record from there on.
   */
  readonly position?: ReadPosition | null;
}

/** What has become of a write, for a caller that may stop waiting for it. */
export interface WriteProgress {
  /** True while an attempt is in flight, and after one that was stored or has an unknown outcome. */
  mayBeStored: boolean;
  /** No attempt starts after this has aborted. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Throws the error of a failed write. If the record may have been stored, the error is wrapped in a `DeliveryUncertainError`,
 * even if it is the reason of an abort signal. The application can thus rely on any other error to mean "not stored".
 */
export function rejectWrite({ mayBeStored }: WriteProgress, error: unknown): never {
  if (!mayBeStored || error instanceof DeliveryUncertainError) throw error;
  throw Object.assign(deliveryUncertain(toMillraceError(error)), { cause: error });
}

/** Whether the record may have been stored despite this error. Other errors of the node mean that it has rejected the attempt. */
const leavesDoubt = ({ code }: MillraceError) => !isErrorName(code) || code === 'timed-out' || code === 'internal';

export async function writeIf(
  context: Context,
  { topic, key, value, headers, timestamp, minDurability = 'none' }: KeyWrite,
  condition: Condition,
  timeoutMs: number,
  progress: WriteProgress = { mayBeStored: false },
): Promise<RecordMetadata & { readonly offset: number }> {
  const { connection, clock, recentTopics, requestTimeoutMs } = context;
  const startMs = clock.monotonicMs();
  const terms = { ...condition, writeId: randomId(), minDurability: durabilities[minDurability] };
  const attempt = async (remainingMs: number) => {
    await connection.opened(remainingMs);
    progress.signal?.throwIfAborted();
    const isResent = progress.mayBeStored;
    const resentAfterMs = isResent ? Math.ceil(clock.monotonicMs() - startMs) : undefined;
    const body = { writeRecord: { topic, key, change: { ...terms, value, headers, timestampMs: timestamp, resentAfterMs } } };
    progress.mayBeStored = true;
    return connection.request(body, 'writeRecord', Math.min(remainingMs, requestTimeoutMs)).catch((error: MillraceError) => {
      progress.mayBeStored = !(error instanceof ConflictError) && (isResent || leavesDoubt(error) || connection.isClosed);
      throw error;
    });
  };
  try {
    const { partition, result } = await withRetries(context, timeoutMs, (ms) => recentTopics.request(topic, () => attempt(ms)));
    const { baseOffset: offset, appendTimeMs, durability, isDuplicate } = result as NonNullable<typeof result>;
    const acked = durabilityNameOf(durability) ?? 'none';
    return { topic, partition, offset, timestamp: appendTimeMs ?? timestamp, durability: acked, isDuplicate };
  } catch (error) {
    return rejectWrite(progress, error);
  }
}

/** Sends a producer's record that has `ifOffset`. `null` means that the key must have no value. */
export async function sendIf(context: Context, write: KeyWrite, ifOffset: number | null, timeoutMs: number) {
  if (ifOffset !== null) return writeIf(context, write, { ifOffset }, timeoutMs);
  const deadlineMs = context.clock.monotonicMs() + timeoutMs;
  const remainingMs = () => Math.max(1, deadlineMs - context.clock.monotonicMs());
  // "The key has no value" is not a safe condition, because it can become true again. Say a request is delayed, its retry is
  // stored at 200, and another client deletes the key at 201. The delayed request would bring the key back. So the client first
  // reads the key, and then requires that it has no record from that read's position on.
  for (;;) {
    const { batch, position } = await readKey(context, write, remainingMs());
    if (position !== null && batch.length > 0)
      throw errorForName('conflict', 'the write expected its key to have no value, but it has one');
    try {
      return await writeIf(context, write, { ifOffset: undefined, position }, remainingMs());
    } catch (error) {
      if (!(error instanceof ConflictError) || remainingMs() === 1) throw error;
    }
  }
}
