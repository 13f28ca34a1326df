// Checks the calls of a proxy connection that go to a group coordinator, and their results.

import { isTopicId } from '@millrace/protocol/ids';
import { parseScope } from '@millrace/protocol/security/token-limits';
import type { ForwardedOperation, GroupCall } from '../../model/groups/group-calls.js';
import { groupErrors } from '../../model/groups/group-errors.js';
import { archiveCauses, type UnfinishedRange } from '../../model/groups/share-requests.js';
import { type Check, isCount, isRecord, isText, listOf, optional, shape } from '../../rpc/peer/json.js';
import { isDeliveredRanges } from './share-calls.js';

interface Checks {
  readonly request: Check;
  readonly result: Check;
}

/** For values that the coordinator judges before it stores them. */
const isNumber: Check = (value) => Number.isSafeInteger(value);
/** For values that the coordinator stores as they are. */
const isInt32: Check = (value) => isCount(value) && value < 2 ** 31;
/** An unpaired surrogate would not survive the round trip through the log. */
const isName: Check = (value) => isText(value) && !/\p{Surrogate}/u.test(value);
const isBoolean: Check = (value) => typeof value === 'boolean';
const isNothing: Check = (value) => value === undefined;
const isId: Check = (value) => isText(value) && isTopicId(value);

const group = { groupId: isName };
const member = { memberId: isName, memberEpoch: isNumber };
const client = { clientId: isText, clientHost: isText };
const partitions = { topicId: isId, partitions: listOf(isCount) };
const isAssignment = listOf(shape({ ...partitions, topic: isText }));
const isPrincipal = shape({ name: isText, host: isText, scope: optional((value) => parseScope(value).ok) });
const isHeartbeat = shape({
  ...group,
  ...member,
  ...client,
  instanceId: optional(isName),
  rackId: optional(isText),
  topics: optional(listOf(isText)),
  regex: optional(isText),
  principal: optional(isPrincipal),
  assignor: optional(isText),
  rebalanceTimeoutMs: optional(isNumber),
  owned: optional(listOf(shape(partitions))),
});
const isHeartbeatResult = shape({
  ...member,
  heartbeatIntervalMs: isCount,
  sessionTimeoutMs: isCount,
  assignment: optional(isAssignment),
});
const summary = { ...group, type: isText, state: isText };

const sharePartition = { topicId: isId, partition: isCount };
const shareOffset = { ...sharePartition, topic: isText, startOffset: isCount };
const isStorableRanges: Check = (value) =>
  isDeliveredRanges(value) &&
  (value as readonly UnfinishedRange[]).every(
    ({ first, last, deliveryCount, delayMs = 0, archiveCause }) =>
      isInt32(last - first + 1) &&
      isInt32(deliveryCount) &&
      isInt32(delayMs) &&
      (archiveCause === undefined || archiveCauses.includes(archiveCause)),
  );
const isShareState = shape({
  nextOffset: isCount,
  unfinished: isStorableRanges,
  leaderEpoch: optional(isInt32),
  writtenAtMs: optional(isCount),
});

const operations: Readonly<Record<ForwardedOperation, Checks>> = {
  consumerHeartbeat: { request: isHeartbeat, result: isHeartbeatResult },
  shareHeartbeat: { request: isHeartbeat, result: isHeartbeatResult },
  awaitChange: { request: shape({ ...group, ...member, waitMs: isCount }), result: shape({ isChanged: isBoolean }) },
  overview: {
    request: shape(group),
    result: shape({
      ...summary,
      assignor: isText,
      members: listOf(shape({ ...member, ...client, instanceId: optional(isText), assignment: isAssignment })),
    }),
  },
  deleteGroup: { request: shape(group), result: isNothing },
  describeShareOffsets: {
    request: shape(group),
    result: listOf(
      shape({ ...shareOffset, finishedCount: isCount, postponedCount: optional(isCount), archivingCount: optional(isCount) }),
    ),
  },
  alterShareOffsets: {
    request: shape({ ...group, offsets: listOf(shape(shareOffset)), isOnlyMissing: optional((value) => value === true) }),
    result: isNothing,
  },
  openShareState: {
    request: shape({ ...group, ...sharePartition, leaderEpoch: isInt32 }),
    result: shape({ stateEpoch: isCount, state: optional(isShareState) }),
  },
  writeShareState: {
    request: shape({ ...group, ...sharePartition, stateEpoch: isCount, version: isCount, state: isShareState }),
    result: isNothing,
  },
};

const isOffsets = listOf(
  shape({ topic: isText, partition: isCount, offset: isCount, leaderEpoch: optional(isCount), metadata: optional(isText) }),
);
const isProducer = shape({ transactionalId: isText, producerId: isNumber, producerEpoch: isNumber });
const isSelection = listOf(shape({ topic: isText, partitions: optional(listOf(isCount)) }));

const methods: Readonly<Record<Exclude<GroupCall['method'], 'groupOperation'>, Checks>> = {
  listGroups: { request: shape({ partition: isCount }), result: listOf(shape(summary)) },
  commitOffsets: {
    request: shape({ ...group, offsets: isOffsets, member: optional(shape(member)), producer: optional(isProducer) }),
    result: isNothing,
  },
  fetchOffsets: {
    request: shape({ ...group, topics: optional(isSelection), allowsUnstable: optional(isBoolean) }),
    result: isOffsets,
  },
};

const isRejection = shape({ error: (value) => isText(value) && Object.hasOwn(groupErrors, value), message: optional(isText) });

export function isGroupCall({ method, operation, request }: Readonly<Record<string, unknown>>): boolean {
  const [table, name]: [Readonly<Record<string, Checks>>, unknown] =
    method === 'groupOperation' ? [operations, operation] : [methods, method];
  return isText(name) && Object.hasOwn(table, name) && table[name]?.request(request) === true;
}

export function isGroupResult(call: GroupCall, value: unknown): boolean {
  if (call.method !== 'groupOperation') return methods[call.method].result(value);
  if (!isRecord(value)) return false;
  return value['ok'] === true ? operations[call.operation].result(value['value']) : isRejection(value['error']);
}
