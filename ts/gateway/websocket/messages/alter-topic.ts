import { auditedCommands } from '../../authorization/audited-commands.js';
import type { MessageHandler } from './handler.js';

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
