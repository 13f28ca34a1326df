// Handlers of the requests that producers, tables and stream processors make about their own topics.

import { offset } from '@millrace/protocol/offset';
import { configSources } from '@millrace/protocol/proto/enums';
import { auditedCommands } from '../../authorization/audited-commands.js';
import { visibleConfigs } from '../../authorization/web-rules.js';
import { deleteRecordsAtLeader } from '../../operations/delete-records.js';
import type { MessageHandler } from './handler.js';
import { wireTopic } from './topics.js';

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
