// Handlers of the requests that create, change, describe and delete topics.

import { topicIdBytes } from '@millrace/protocol/ids';
import { offset } from '@millrace/protocol/offset';
import { configSources } from '@millrace/protocol/proto/enums';
import { auditedCommands } from '../../authorization/audited-commands.js';
import { visibleConfigs } from '../../authorization/web-rules.js';
import { deleteRecordsAtLeader } from '../../operations/delete-records.js';
import { describeTopic as describeTopicOperation } from '../../operations/describe-topic.js';
import type { MessageHandler } from './handler.js';
import { wireTopic } from './topics.js';

export const createTopic: MessageHandler<'createTopic'> = async (context, requestId, body, access) => {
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

export const addPartitions: MessageHandler<'addPartitions'> = async (
  context,
  requestId,
  { name, partitions, validateOnly },
  access,
) => {
  const commands = auditedCommands(context.operations.commands, access);
  const result = await commands.addPartitions(name, partitions, validateOnly);
  if (result.ok) context.respond(requestId, { addPartitions: { topic: wireTopic(result.value) } });
  else context.fail(requestId, result.error);
};

export const alterTopic: MessageHandler<'alterTopic'> = async (
  context,
  requestId,
  { name, set, reset, validateOnly },
  access,
) => {
  const result = await auditedCommands(context.operations.commands, access).alterTopic(name, { set, reset }, validateOnly);
  if (result.ok) context.respond(requestId, { alterTopic: {} });
  else context.fail(requestId, result.error);
};

export const deleteTopic: MessageHandler<'deleteTopic'> = async (context, requestId, { name }, access) => {
  const result = await auditedCommands(context.operations.commands, access).deleteTopic(name);
  if (result.ok) context.respond(requestId, { deleteTopic: { topicId: topicIdBytes(result.value) } });
  else context.fail(requestId, result.error);
};

export const describeTopic: MessageHandler<'describeTopic'> = (context, requestId, { name }, access) => {
  describeTopicOperation(context.operations, name, (result) => {
    if (!result.ok) return context.fail(requestId, result.error);
    const { topic } = result.value;
    const usage = topic.partitions.flatMap(({ partition }) => {
      const found = result.value.usage.get(partition);
      return found === undefined
        ? []
        : {
            ...found,
            partition,
            logStartOffset: found.logStart,
            lastStableOffset: found.lastStable,
            segments: found.segmentsCount,
          };
    });
    const configs = visibleConfigs(access, context.operations.node, name).map((config) => ({
      ...config,
      source: configSources[config.source],
    }));
    context.respond(requestId, { describeTopic: { topic: wireTopic(topic), configs, usage } });
  });
};

export const deleteRecords: MessageHandler<'deleteRecords'> = (context, requestId, body, access) => {
  const deletion = { topic: body.topic, partition: body.partition, before: offset(body.offset) };
  deleteRecordsAtLeader(context.operations.leaders, deletion, (result) => {
    access.recordChange('delete-records', deletion, result.ok ? undefined : result.error.error);
    if (result.ok) context.respond(requestId, { deleteRecords: {} });
    else context.fail(requestId, result.error);
  });
};
