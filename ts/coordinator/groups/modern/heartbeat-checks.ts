import { type ConsumerHeartbeat, type ModernGroupType, memberEpochs } from '../../../model/groups/group-members.js';
import type { GroupRejection } from '../../../model/groups/group-requests.js';
import { assignors } from '../assignors/assignors.js';
import { topicNamesMax } from './limits.js';

/** Checks what can be checked without the group. */
export function checkHeartbeat(type: ModernGroupType, request: ConsumerHeartbeat): GroupRejection | undefined {
  const message = blankFieldOf(type, request) ?? (type === 'share' ? shareProblemOf(request) : consumerProblemOf(request));
  if (message !== undefined) return { error: 'invalid-request', message };
  const { assignor, topics = [] } = request;
  if (topics.length > topicNamesMax)
    return { error: 'invalid-request', message: `SubscribedTopicNames has more than ${topicNamesMax} names.` };
  if (assignor === undefined || assignors.has(assignor)) return undefined;
  const supported = [...assignors.keys()].join(', ');
  return {
    error: 'unsupported-assignor',
    message: `ServerAssignor ${assignor} is not supported. Supported assignors: ${supported}.`,
  };
}

function blankFieldOf(type: ModernGroupType, request: ConsumerHeartbeat): string | undefined {
  const { groupId, memberId, memberEpoch, instanceId, rackId } = request;
  const needsNoId = type === 'consumer' && memberEpoch === memberEpochs.join && memberId === '';
  const fields = { GroupId: groupId, MemberId: needsNoId ? undefined : memberId, InstanceId: instanceId, RackId: rackId };
  const blank = Object.entries(fields).find(([, value]) => value?.trim() === '');
  return blank && `${blank[0]} can't be empty.`;
}

function shareProblemOf({ memberEpoch, topics = [] }: ConsumerHeartbeat): string | undefined {
  if (memberEpoch < memberEpochs.leave) return `MemberEpoch ${memberEpoch} is invalid.`;
  return memberEpoch === memberEpochs.join && topics.length === 0
    ? 'SubscribedTopicNames must be set in first request.'
    : undefined;
}

function consumerProblemOf(request: ConsumerHeartbeat): string | undefined {
  const { memberEpoch, instanceId, rebalanceTimeoutMs, owned, topics, regex } = request;
  if (memberEpoch < memberEpochs.leaveTemporarily) return `MemberEpoch ${memberEpoch} is invalid.`;
  if (memberEpoch === memberEpochs.leaveTemporarily && instanceId === undefined) return "InstanceId can't be null.";
  if (rebalanceTimeoutMs !== undefined && (rebalanceTimeoutMs < 0 || rebalanceTimeoutMs !== (rebalanceTimeoutMs | 0)))
    return `RebalanceTimeoutMs ${rebalanceTimeoutMs} is invalid.`;
  if (memberEpoch !== memberEpochs.join) return undefined;
  if (rebalanceTimeoutMs === undefined) return 'RebalanceTimeoutMs must be provided in first request.';
  if (owned?.length !== 0) return 'TopicPartitions must be empty when (re-)joining.';
  const isSubscribed = topics !== undefined || regex !== undefined;
  return isSubscribed ? undefined : 'Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.';
}
