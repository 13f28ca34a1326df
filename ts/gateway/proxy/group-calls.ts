// Checks the calls of a proxy connection that go to a group coordinator, and their results.

import type { ForwardedOperation, GroupCall } from '../../model/group-calls.js';
import { groupErrors } from '../../model/group-errors.js';
import { isTopicId } from '../../model/ids.js';
import { type Check, isCount, isRecord, isText, listOf, optional, shape } from '../../peer/json.js';
import type { Header } from './protocol.js';
import { isDeliveredRanges } from './share-calls.js';

interface Checks {
  readonly request: Check;
  readonly result: Check;
}

/** These values come from clients, and the coordinator judges them. */
const isNumber: Check = (value) => Number.isFinite(value);
const isBoolean: Check = (value) => typeof value === 'boolean';
const isNothing: Check = (value) => value === undefined;
const isId: Check = (value) => isText(value) && isTopicId(value);

const group = { groupId: isText };
const member = { memberId: isText, memberEpoch: isNumber };
const client = { clientId: isText, clientHost: isText };
const partitions = { topicId: isId, partitions: listOf(isCount) };
const isAssignment = listOf(shape({ ...partitions, topic: isText }));
const heartbeat = { ...group, ...member, ...client, rackId: optional(isText), topics: optional(listOf(isText)) };
const isHeartbeatResult = shape({
  ...member,
  heartbeatIntervalMs: isCount,
  sessionTimeoutMs: isCount,
  assignment: optional(isAssignment),
});
const summary = { ...group, type: isText, state: isText };

const sharePartition = { topicId: isId, partition: isCount };
const shareOffset = { ...sharePartition, topic: isText, startOffset: isCount };
const isShareState = shape({ nextOffset: isCount, unfinished: isDeliveredRanges, leaderEpoch: optional(isCount) });

const operations: Readonly<Record<ForwardedOperation, Checks>> = {
  consumerHeartbeat: {
    request: shape({
      ...heartbeat,
      instanceId: optional(isText),
      rebalanceTimeoutMs: optional(isNumber),
      regex: optional(isText),
      assignor: optional(isText),
      owned: optional(listOf(shape(partitions))),
    }),
    result: isHeartbeatResult,
  },
  shareHeartbeat: { request: shape(heartbeat), result: isHeartbeatResult },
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
  describeShareOffsets: { request: shape(group), result: listOf(shape({ ...shareOffset, finishedCount: isCount })) },
  alterShareOffsets: {
    request: shape({ ...group, offsets: listOf(shape(shareOffset)), isOnlyMissing: optional((value) => value === true) }),
    result: isNothing,
  },
  openShareState: {
    request: shape({ ...group, ...sharePartition, leaderEpoch: isCount }),
    result: shape({ stateEpoch: isCount, state: optional(isShareState) }),
  },
  writeShareState: {
    request: shape({ ...group, ...sharePartition, stateEpoch: isCount, version: isCount, state: isShareState }),
    result: isNothing,
  },
};

const isOffsets = listOf(
  shape({ topic: isText, partition: isNumber, offset: isNumber, leaderEpoch: optional(isNumber), metadata: optional(isText) }),
);
const isProducer = shape({ transactionalId: isText, producerId: isNumber, producerEpoch: isNumber });
const isSelection = listOf(shape({ topic: isText, partitions: optional(listOf(isNumber)) }));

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

export function isGroupCall({ method, operation, request }: Header): boolean {
  const [table, name]: [Readonly<Record<string, Checks>>, unknown] =
    method === 'groupOperation' ? [operations, operation] : [methods, method];
  return isText(name) && Object.hasOwn(table, name) && table[name]?.request(request) === true;
}

export function isGroupResult(call: GroupCall, value: unknown): boolean {
  if (call.method !== 'groupOperation') return methods[call.method].result(value);
  if (!isRecord(value)) return false;
  return value['ok'] === true ? operations[call.operation].result(value['value']) : isRejection(value['error']);
}
