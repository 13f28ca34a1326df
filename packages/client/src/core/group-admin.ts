// The requests and results of the admin client's group methods.

import type { GroupReset, GroupStatus, GroupSummary, PartitionSelection } from '@millrace/protocol/admin/group-status';
import type * as wire from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { aBoolean, aCount, aString, checkOptions, partitionNumbers, required, rule, type Shape } from './arguments.js';
import { ProtocolError } from './errors.js';

const isFilled = (value: unknown): value is readonly unknown[] => Array.isArray(value) && value.length > 0;

function isTarget(value: unknown): boolean {
  if (typeof value === 'string') return value === 'earliest' || value === 'latest';
  const { offset, timestamp, shift } = Object(value);
  return Object.keys(Object(value)).length === 1 && (aCount.test(offset ?? timestamp) || Number.isSafeInteger(shift));
}

// Empty lists are rejected, because in the request they would select everything.
const resetShape: Shape<GroupReset> = {
  to: required(rule("'earliest', 'latest', { offset }, { timestamp } or { shift }", isTarget)),
  topics: rule('a non-empty array', isFilled),
  dryRun: aBoolean,
};
const selectionShape: Shape<PartitionSelection> = {
  topic: required(aString),
  partitions: rule('a non-empty array of partition numbers', (value) => isFilled(value) && partitionNumbers.test(value)),
};

export function resetRequest(groupId: string, reset: GroupReset): Draft<wire.ResetGroupOffsetsRequest> {
  checkOptions('resetGroupOffsets', reset, resetShape);
  const { to, topics, dryRun } = reset;
  for (const each of topics ?? []) checkOptions('resetGroupOffsets', each, selectionShape);
  const request = { groupId, topics, dryRun };
  if (typeof to === 'string') return { ...request, to: to === 'earliest' ? { beginning: {} } : { end: {} } };
  if ('shift' in to) return to.shift < 0 ? { ...request, shiftBack: -to.shift } : { ...request, shiftForward: to.shift };
  return { ...request, to: 'offset' in to ? to : { timestampMs: to.timestamp } };
}

export function groupSummaryOf({ groupId, type, state }: wire.GroupSummary): GroupSummary {
  return { groupId, type: type as GroupSummary['type'], state };
}

export function groupStatusOf({
  group,
  coordinatorId,
  assignor,
  members,
  partitions,
  deadLetterTopic,
}: wire.DescribeGroupResponse): GroupStatus {
  if (group === null) throw new ProtocolError('unexpected-reply', 'the response contains no group');
  return {
    ...groupSummaryOf(group),
    coordinatorId,
    assignor,
    members: members.map(({ memberId, instanceId, clientId, clientHost, assignment }) => ({
      memberId,
      instanceId: instanceId ?? undefined,
      clientId,
      clientHost,
      assignment: assignment.map((each) => ({ topic: each.topic, partitions: each.partitions })),
    })),
    partitions: partitions.map(({ topic, partition, offset, highWatermark, lag, postponed, archiving }) => ({
      topic,
      partition,
      offset: offset ?? undefined,
      highWatermark: highWatermark ?? undefined,
      lag: lag ?? undefined,
      postponed: postponed ?? undefined,
      archiving: archiving ?? undefined,
    })),
    deadLetterTopic: deadLetterTopic ?? undefined,
  };
}
