// Checks the calls of a proxy connection that go to share partitions, and their results. The batches of an acquisition follow
// the header, which has their sizes in their place.

import { ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { isTopicId } from '@millrace/protocol/ids';
import { acknowledgeTypes, shareLimits } from '@millrace/protocol/shares';
import type {
  Acknowledgement,
  DeliveredRange,
  FetchedShare,
  ShareCall,
  SharedPartition,
  ShareMember,
} from '../../model/groups/share-records.js';
import { type Check, isCount, isRecord, isText, listOf, shape } from '../../rpc/peer/json.js';
import { acknowledgementsProblem, memberProblem } from '../share/checks.js';

interface FetchedHeader extends SharedPartition {
  readonly result: Result<{ readonly ranges: readonly DeliveredRange[]; readonly size: number }, Failure>;
}

const isBoolean: Check = (value) => typeof value === 'boolean';
const isWithin =
  (min: number, max: number): Check =>
  (value) =>
    isCount(value) && value >= min && value <= max;

const member = { groupId: isText, memberId: isText };
const partition = { topicId: (value: unknown) => isText(value) && isTopicId(value), partition: isCount };
const isPartitions = listOf(shape(partition));
const partitions = {
  ...member,
  partitions: (value: unknown) => isPartitions(value) && (value as unknown[]).length <= shareLimits.partitionsMax,
};
const isTyped = listOf(shape({ type: (value) => acknowledgeTypes.some((type) => type === value) }));

export const isDeliveredRanges = listOf(shape({ first: isCount, last: isCount, deliveryCount: isCount }));

const requests: Readonly<Record<ShareCall['operation'], Check>> = {
  acquire: shape({
    ...partitions,
    recordsMax: isWithin(1, shareLimits.recordsMax),
    isRecordsMaxStrict: isBoolean,
    sizeMax: isWithin(1, shareLimits.sizeMax),
  }),
  wait: shape({ ...partitions, waitMs: isCount }),
  acknowledge: shape({
    ...member,
    ...partition,
    acknowledgements: (value) => isTyped(value) && acknowledgementsProblem(value as readonly Acknowledgement[]) === undefined,
  }),
  release: shape({ ...member, ...partition }),
};

export function isShareCall(call: unknown): boolean {
  if (!isRecord(call)) return false;
  const { operation, request } = call;
  if (!isText(operation) || !Object.hasOwn(requests, operation)) return false;
  return requests[operation as ShareCall['operation']](request) && memberProblem(request as ShareMember) === undefined;
}

export function isShareResult({ operation }: ShareCall, value: unknown, batchesSize: number, isFailure: Check): boolean {
  if (operation !== 'acquire') return operation === 'wait' ? isBoolean(value) : value === undefined;
  const isAcquired = shape({ ranges: isDeliveredRanges, size: isCount });
  const result: Check = (each) => isRecord(each) && (each['ok'] ? isAcquired(each['value']) : isFailure(each['error']));
  if (!listOf(shape({ ...partition, result }))(value)) return false;
  return (value as FetchedHeader[]).reduce((sum, { result }) => sum + (result.ok ? result.value.size : 0), 0) === batchesSize;
}

export function splitFetched(fetched: readonly FetchedShare[]): {
  readonly header: readonly FetchedHeader[];
  readonly batches: readonly Uint8Array[];
} {
  const header = fetched.map(({ result, ...key }) => ({
    ...key,
    result: result.ok ? ok({ ranges: result.value.ranges, size: result.value.batches.length }) : result,
  }));
  return { header, batches: fetched.flatMap(({ result }) => (result.ok ? [result.value.batches] : [])) };
}

/** Copies the batches out of the frame. */
export function joinFetched(header: unknown, batches: Uint8Array): readonly FetchedShare[] {
  let at = 0;
  return (header as readonly FetchedHeader[]).map(({ topicId, partition, result }) => {
    if (!result.ok) return { topicId, partition, result };
    const { ranges, size } = result.value;
    at += size;
    return { topicId, partition, result: ok({ ranges, batches: batches.slice(at - size, at) }) };
  });
}
