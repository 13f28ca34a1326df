import { topicIdBytes } from '@millrace/protocol/ids';
import { auditedCommands } from '../../authorization/audited-commands.js';
import type { MessageHandler } from './handler.js';

export const deleteTopic: MessageHandler<'deleteTopic'> = async (context, requestId, { name }, access) => {
  const result = await auditedCommands(context.operations.commands, access).deleteTopic(name);
  if (result.ok) context.respond(requestId, { deleteTopic: { topicId: topicIdBytes(result.value) } });
  else context.fail(requestId, result.error);
};
