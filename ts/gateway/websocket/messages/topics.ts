// Handlers of the requests that producers, tables and stream processors make about their own topics.

import type { PartitionStatus } from '@millrace/protocol/admin/cluster-status';
import { topicIdBytes } from '@millrace/protocol/ids';
import { offset } from '@millrace/protocol/offset';
import { configSources, durabilities, partitionHealths } from '@millrace/protocol/proto/enums';
import type { PartitionDescription, TopicDescription } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { partitionStatus } from '../../../model/cluster-health.js';
import type { TopicRoute } from '../../../model/ports.js';
import { auditedCommands } from '../../authorization/audited-commands.js';
import { visibleConfigs } from '../../authorization/web-rules.js';
import { deleteRecordsAtLeader } from '../../operations/delete-records.js';
import type { MessageHandler } from './handler.js';

export function wireTopic(topic: TopicRoute): Draft<TopicDescription> {
  return {
    name: topic.name,
    kind: topic.kind ?? 'events',
    topicId: topicIdBytes(topic.topicId),
    durability: durabilities[topic.durability],
    minInSyncReplicas: topic.minInSyncReplicas,
    partitions: topic.partitions.map((route) => wirePartition(partitionStatus(topic, route))),
  };
}

function wirePartition(status: PartitionStatus): Draft<PartitionDescription> {
  return { ...status, health: partitionHealths[status.health] };
}

export const createTopic: MessageHandler<'createTopic'> = async (context, requestId, body, access) => {
  if (body.isAutomatic && !context.operations.routing.view.autoCreateTopics)
    return context.fail(requestId, { error: 'unknown-topic' });
  const commands = auditedCommands(context.operations.commands, access);
  const topic = {
    name: body.name,
    configs: body.configs,
    ...(body.partitions > 0 ? { partitions: body.partitions } : {}),
    ...(body.replicationFactor > 0 ? { replicationFactor: body.replicationFactor } : {}),
  };
  const result = await commands.createTopic(topic, body.validateOnly);
  if (result.ok) context.respond(requestId, { createTopic: { topic: wireTopic(result.value) } });
  else context.fail(requestId, result.error);
};

export const describeTopic: MessageHandler<'describeTopic'> = (context, requestId, { name }, access) => {
  const topic = context.operations.routing.topic(name);
  if (topic === undefined) return context.fail(requestId, { error: 'unknown-topic' });
  const configs = visibleConfigs(access, context.operations.node, name).map((config) => ({
    ...config,
    source: configSources[config.source],
  }));
  context.respond(requestId, { describeTopic: { topic: wireTopic(topic), configs } });
};

export const deleteRecords: MessageHandler<'deleteRecords'> = (context, requestId, body, access) => {
  const deletion = { topic: body.topic, partition: body.partition, before: offset(body.offset) };
  deleteRecordsAtLeader(context.operations.leaders, deletion, (result) => {
    access.recordChange('delete-records', deletion, result.ok ? undefined : result.error.error);
    if (result.ok) context.respond(requestId, { deleteRecords: {} });
    else context.fail(requestId, result.error);
  });
};
