// The schemas of the calls of a proxy connection that go to share partitions. The batches of an acquisition follow
// the header, which has their sizes in their place.

import { ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { acknowledgeTypes, shareLimits } from '@millrace/protocol/shares';
import {
  type Acknowledgement,
  absences,
  type DeliveredRange,
  type FetchedShare,
  type ShareCalls,
  type SharedPartition,
  type ShareMember,
} from '../../model/groups/share-records.js';
import {
  array,
  between,
  boolean,
  type CallSchemas,
  type CallTable,
  count,
  failure,
  nothing,
  object,
  offset,
  oneOf,
  optional,
  partitionName,
  refine,
  result,
  type Schema,
  text,
  typed,
  unchecked,
} from '../../rpc/schema.js';
import { acknowledgementsProblem, heldProblem, memberProblem } from '../operations/share-checks.js';

interface FetchedHeader extends SharedPartition {
  readonly result: Result<{ readonly ranges: readonly DeliveredRange[]; readonly size: number }, Failure>;
}

export const deliveredRange = { first: offset, last: offset, deliveryCount: count };

const member = { groupId: text, memberId: text };
const partitions = { ...member, partitions: array(object(partitionName), shareLimits.partitionsMax) };
const fromMember = <T extends ShareMember>(request: Schema<T>) => refine(request, (each) => memberProblem(each) === undefined);
const acknowledgements = refine(
  array(
    typed<Acknowledgement>({
      type: oneOf(...acknowledgeTypes),
      first: unchecked,
      last: unchecked,
      delayMs: unchecked,
      error: optional(text),
      isUnprocessed: optional(boolean),
      deliveryCount: unchecked,
      isResent: optional(boolean),
    }),
  ),
  (list) => acknowledgementsProblem(list) === undefined,
);

export const shareCalls: CallTable<Omit<ShareCalls, 'acquire'>> & {
  readonly acquire: CallSchemas<ShareCalls['acquire']['request'], readonly FetchedHeader[]>;
} = {
  acquire: {
    request: fromMember(
      typed({
        ...partitions,
        recordsMax: between(1, shareLimits.recordsMax),
        isRecordsMaxStrict: boolean,
        sizeMax: between(1, shareLimits.sizeMax),
        hasDeadLetterTopic: unchecked,
        sessionTimeoutMs: optional(count),
      }),
    ),
    response: array(
      typed({
        ...partitionName,
        result: result(object({ ranges: array(typed<DeliveredRange>(deliveredRange)), size: count }), failure),
      }),
    ),
  },
  wait: { request: fromMember(typed({ ...partitions, waitMs: count })), response: boolean },
  acknowledge: { request: fromMember(typed({ ...member, ...partitionName, acknowledgements })), response: nothing },
  keepAlive: {
    request: fromMember(
      typed({
        ...member,
        ...partitionName,
        sessionTimeoutMs: count,
        ranges: refine(array(typed<DeliveredRange>(deliveredRange)), (list) => heldProblem(list) === undefined),
      }),
    ),
    response: array(typed<DeliveredRange>(deliveredRange)),
  },
  countLocked: { request: typed({ groupId: text, ...partitionName }), response: count },
  release: {
    request: fromMember(typed({ ...member, ...partitionName, absence: optional(oneOf(...absences)) })),
    response: nothing,
  },
};

/** The bytes of batches that must follow the header of an acquisition. */
export function fetchedSize(header: unknown): number {
  return (header as readonly FetchedHeader[]).reduce((sum, { result }) => sum + (result.ok ? result.value.size : 0), 0);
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
