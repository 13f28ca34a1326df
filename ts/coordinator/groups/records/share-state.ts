// The state of a share partition. Kafka keeps this in a topic of its own, so the record type is ours. It lies far above
// Kafka's types, and Kafka's tools skip it like any unknown type.
//
// A *share partition* is one partition as consumed by one share group (KIP-932). Its state is the next offset to deliver, and the
// *unfinished* ranges below that, each with its delivery count. Records that wait out a long delay can be *parked*: they move
// into *pages*, which are further records of this type, so that the main record stays small. The leader epoch, state epoch and
// version fence outdated writers (../share/share-state.ts).

import { failed, ok, type Result } from '@millrace/common/result';
import { int8, int32, int64, rows, string, topicId } from '@millrace/protocol/kafka/field';
import { isOffset, type Offset } from '@millrace/protocol/offset';
import { shareLimits } from '@millrace/protocol/shares';
import { archiveCauses, pageLimits, type SharePartitionKey, type ShareState } from '../../../model/groups/share-requests.js';
import { VersionedCodec } from './stored.js';

/** A share partition's state and the fences for its writer. */
export interface StoredShare {
  /** The highest epoch of a leader that has opened the state, or -1. */
  readonly leaderEpoch: number;
  readonly stateEpoch: number;
  /** The version of `state` within the state epoch, or 0 if it is from an earlier one. */
  readonly version: number;
  /** Absent until the leader has chosen the start offset. */
  readonly state: ShareState | undefined;
}

export interface ShareStateRecord extends SharePartitionKey {
  readonly kind: 'share-state';
  /** The ID of a parked page, or 0 for the partition's own state. */
  readonly page: number;
  /** `undefined` for a tombstone. */
  readonly stored: StoredShare | undefined;
}

export const shareStateType = 1000;

const keyCodec = new VersionedCodec(
  'share state key',
  { groupId: string, topicId, partition: int32, page: int32 },
  { last: shareStateType },
);
const valueCodec = new VersionedCodec(
  'share state',
  {
    leaderEpoch: int32,
    stateEpoch: int64,
    version: int64,
    /** -1 if there is no state. */
    nextOffset: int64,
    logEpoch: int32,
    unfinished: rows({
      first: int64,
      count: int32,
      deliveryCount: int32,
      delayMs: int32.tagged(0).default(0),
      archiveCause: int8.tagged(1).default(-1),
      error: string.tagged(2).default(''),
    }),
    writtenAtMs: int64.tagged(0).default(0),
    reclaimMs: int32.tagged(1).default(0),
  },
  { last: 0, flexibleFrom: 0 },
);

export function encodeShareState({ stored, ...key }: ShareStateRecord): { key: Uint8Array; value: Uint8Array | undefined } {
  const {
    nextOffset = -1,
    leaderEpoch: logEpoch = -1,
    unfinished: ranges = [],
    writtenAtMs = 0,
    reclaimMs = 0,
  } = stored?.state ?? {};
  const unfinished = ranges.map(({ first, last, deliveryCount, delayMs = 0, archiveCause, error = '' }) => ({
    error,
    first,
    count: last - first + 1,
    deliveryCount,
    delayMs,
    archiveCause: archiveCause === undefined ? -1 : archiveCauses.indexOf(archiveCause),
  }));
  return {
    key: keyCodec.encode(shareStateType, key),
    value: stored && valueCodec.encode(0, { ...stored, nextOffset, logEpoch, unfinished, writtenAtMs, reclaimMs }),
  };
}

export function decodeShareState(keyBytes: Uint8Array, value: Uint8Array | undefined): Result<ShareStateRecord, string> {
  const key = { kind: 'share-state', ...keyCodec.decode(keyBytes) } as const;
  if (value === undefined) return ok({ ...key, stored: undefined });
  const { nextOffset, logEpoch, unfinished: ranges, writtenAtMs, reclaimMs, ...fences } = valueCodec.decode(value);
  if (nextOffset === -1) return ok({ ...key, stored: { ...fences, state: undefined } });
  const unfinished = ranges.map(({ first, count, deliveryCount, delayMs, archiveCause, error }) => ({
    first: first as Offset,
    last: (first + count - 1) as Offset,
    deliveryCount,
    ...(delayMs !== 0 && { delayMs }),
    ...(error !== '' && { error }),
    ...(archiveCause >= 0 && { archiveCause: archiveCauses[archiveCause] }),
  }));
  const state = {
    nextOffset: nextOffset as Offset,
    unfinished,
    leaderEpoch: logEpoch < 0 ? undefined : logEpoch,
    ...(writtenAtMs !== 0 && { writtenAtMs }),
    ...(reclaimMs !== 0 && { reclaimMs }),
  };
  if (!isValidShareState(state)) return failed(`invalid share state for partition ${key.partition} of topic ${key.topicId}`);
  return ok({ ...key, stored: { ...fences, state } });
}

/** The most bytes that an unfinished range adds to a record, without its error. */
export const storedRangeSize = 23;

/** Whether a count fits in the record's 32 signed bits. A message from another node can carry more. */
export const isStorableCount = (count: number): boolean => count >= 0 && count === (count | 0);

export function isValidShareState({ nextOffset, unfinished, leaderEpoch = 0, reclaimMs = 0 }: ShareState): boolean {
  const isInOrder = unfinished.every(({ first, last }, index) => first > (unfinished[index - 1]?.last ?? -1) && last >= first);
  const fits = unfinished.every(
    ({ first, last, deliveryCount, delayMs = 0, error = '' }) =>
      error.length <= shareLimits.errorLengthMax &&
      isStorableCount(last - first + 1) &&
      isStorableCount(deliveryCount) &&
      isStorableCount(delayMs),
  );
  return (
    isOffset(nextOffset) &&
    isStorableCount(leaderEpoch) &&
    isStorableCount(reclaimMs) &&
    isInOrder &&
    fits &&
    (unfinished.at(-1)?.last ?? -1) < nextOffset
  );
}

export function isValidPage(state: ShareState): boolean {
  const { nextOffset, unfinished } = state;
  const first = unfinished[0]?.first ?? -1;
  return (
    isValidShareState(state) && first >= 0 && isStorableCount(nextOffset - first) && unfinished.length <= pageLimits.recordsMax
  );
}
