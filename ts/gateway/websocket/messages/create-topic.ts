import { auditedCommands } from '../../authorization/audited-commands.js';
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
