// The handler of Kafka's ListOffsets API, which finds the offset for a timestamp or for a boundary of the log. A result that
// depends on the log's end is given only after this node has confirmed that it still leads the partition. A deposed leader would
// report an old end, and a consumer would reset its position to it.

import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import type { Decoded, Encodable } from '@millrace/protocol/kafka/field';
import { listOffsets } from '@millrace/protocol/kafka/schema/02-list-offsets';
import type { Isolation } from '@millrace/protocol/offset';
import { actions } from '@millrace/protocol/security/actions';
import type { FoundOffset, PartitionDescription } from '../../../model/ports.js';
import { remoteReadPending } from '../../../model/tiering.js';
import { newestRecord } from '../../operations/list-offsets.js';
import { visibleEndOf } from '../../partitions/isolation.js';
import type { RoutedPartition } from '../../partitions/routing.js';
import { eachAllowedPartition } from './each-partition.js';
import { apiHandler, codeOf, consumerCodeOf, isolationOf, type RequestContext } from './handler.js';
import { confirmLeadership, findLed, mayHaveSuccessor, notLeader } from './leadership.js';

type Request = Decoded<typeof listOffsets.request.fields>;
type PartitionRequest = Request['topics'][number]['partitions'][number];
type PartitionResponse = Encodable<typeof listOffsets.response.fields>['topics'][number]['partitions'][number];
type Report = (response: PartitionResponse) => void;

/** Kafka's special timestamps, which stand for positions. */
const latest = -1;
const earliest = -2;
const maxTimestamp = -3;
const earliestLocal = -4;
const latestTiered = -5;
const earliestNotUploaded = -6;
/** The API version that introduced each special timestamp. */
const minVersions: ReadonlyMap<number, number> = new Map([
  [latest, 1],
  [earliest, 1],
  [maxTimestamp, 7],
  [earliestLocal, 8],
  [latestTiered, 9],
  [earliestNotUploaded, 11],
]);

export const listOffsetsHandler = apiHandler(listOffsets, (context, { topics, isolationLevel }, respond, version) => {
  const isolation = isolationOf(isolationLevel);
  return eachAllowedPartition(
    topics,
    {
      denialOf: ({ name }) => context.access.check(actions.describeTopic(name)),
      denied: ({ partitionIndex }, denial) => errorResponse(partitionIndex, codeOf(denial)),
    },
    ({ name }, partition, report: Report) => {
      const reportForVersion: Report = (response) => report(forVersion(response, version));
      if (isSupported(partition.timestamp, version)) find(context, name, partition, isolation, reportForVersion);
      else reportForVersion(errorResponse(partition.partitionIndex, codeOf({ error: 'unsupported-version' })));
    },
    (responses) => respond({ topics: topics.map(({ name }, index) => ({ name, partitions: responses[index] ?? [] })) }),
  );
});

/** Versions before 4 have no leader epochs, and versions before 5 do not know OFFSET_NOT_AVAILABLE (KIP-207). */
function forVersion(response: PartitionResponse, version: number): PartitionResponse {
  if (version < 5 && response.errorCode === kafkaErrors.OFFSET_NOT_AVAILABLE.code)
    return errorResponse(response.partitionIndex, kafkaErrors.LEADER_NOT_AVAILABLE.code);
  return version < 4 ? { ...response, leaderEpoch: -1 } : response;
}

function isSupported(timestamp: number, version: number): boolean {
  return timestamp >= 0 || version >= (minVersions.get(timestamp) ?? Number.POSITIVE_INFINITY);
}

function find(
  { operations }: RequestContext,
  topic: string,
  partition: PartitionRequest,
  isolation: Isolation,
  report: Report,
): void {
  const { partitionIndex, currentLeaderEpoch, timestamp } = partition;
  const found = findLed(operations.routing, topic, partitionIndex, currentLeaderEpoch);
  if (!found.ok) {
    report(errorResponse(partitionIndex, found.error));
    return;
  }
  const routed = found.value;
  const dependsOnEnd = timestamp >= latest || timestamp === maxTimestamp;
  if (!dependsOnEnd || !mayHaveSuccessor(routed)) findIn(routed, partition, isolation, report);
  else
    confirmLeadership(operations.leaders, (isConfirmed) =>
      isConfirmed(routed)
        ? findIn(routed, partition, isolation, report)
        : report(errorResponse(partitionIndex, codeOf(notLeader))),
    );
}

function findIn(routed: RoutedPartition, partition: PartitionRequest, isolation: Isolation, report: Report): void {
  const { partitionIndex, timestamp } = partition;
  const { calls, route } = routed;
  const onFound = (result: Result<FoundOffset | undefined, Failure>) => report(foundResponse(partitionIndex, result));
  if (timestamp === maxTimestamp) newestRecord(routed, isolation, onFound);
  else if (timestamp >= 0) calls.find(route.handle, timestamp, isolation, onFound);
  else calls.describe(route.handle, (result) => report(boundaryResponse(partition, isolation, result)));
}

/** Finding no record at or after the timestamp is not an error. The offset and timestamp are then reported as unknown. */
function foundResponse(partitionIndex: number, result: Result<FoundOffset | undefined, Failure>): PartitionResponse {
  if (!result.ok) return errorResponse(partitionIndex, lookupCodeOf(result.error));
  if (result.value === undefined) return { partitionIndex, errorCode: 0 };
  const { offset, timestampMs, leaderEpoch } = result.value;
  // A record's timestamp can be any 64-bit value.
  const timestamp = Math.min(timestampMs, Number.MAX_SAFE_INTEGER);
  return { partitionIndex, errorCode: 0, offset, timestamp, leaderEpoch };
}

function boundaryResponse(
  { partitionIndex, timestamp }: PartitionRequest,
  isolation: Isolation,
  result: Result<PartitionDescription, Failure>,
): PartitionResponse {
  if (!result.ok) return errorResponse(partitionIndex, lookupCodeOf(result.error));
  const { leaderEpoch, isHighWatermarkKnown, tiering } = result.value;
  if (timestamp === latest && !isHighWatermarkKnown) return errorResponse(partitionIndex, kafkaErrors.OFFSET_NOT_AVAILABLE.code);
  if (tiering?.isLogStartKnown === false && timestamp !== latest && timestamp !== earliestLocal)
    return errorResponse(partitionIndex, lookupCodeOf(remoteReadPending));
  const offset = boundaryOf(result.value, timestamp, isolation);
  return offset === undefined ? { partitionIndex, errorCode: 0 } : { partitionIndex, errorCode: 0, offset, leaderEpoch };
}

/** As in Kafka, the two boundaries of the remote log have no offset while it is empty. */
function boundaryOf(log: PartitionDescription, timestamp: number, isolation: Isolation): number | undefined {
  const { logStart, tiering } = log;
  if (timestamp === latest) return visibleEndOf(log, isolation);
  if (timestamp === earliest) return logStart;
  if (timestamp === earliestLocal) return tiering?.localStartOffset ?? logStart;
  if (tiering === undefined || tiering.remoteEndOffset <= logStart) return undefined;
  return timestamp === latestTiered ? tiering.remoteEndOffset - 1 : tiering.remoteEndOffset;
}

function lookupCodeOf(failure: Failure): number {
  return failure.error === 'offset-not-available' ? codeOf(failure) : consumerCodeOf(failure);
}

function errorResponse(partitionIndex: number, errorCode: number): PartitionResponse {
  return { partitionIndex, errorCode };
}
