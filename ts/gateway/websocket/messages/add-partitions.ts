import { auditedCommands } from '../../authorization/audited-commands.js';
import type { MessageHandler } from './handler.js';
import { wireTopic } from './topics.js';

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
