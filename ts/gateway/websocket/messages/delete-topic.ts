import { topicIdBytes } from '../../../model/ids.js';
import type { MessageHandler } from './handler.js';

export const deleteTopic: MessageHandler<'deleteTopic'> = async (context, requestId, { name }) => {
  const result = await context.operations.commands.deleteTopic(name);
  if (result.ok) context.respond(requestId, { deleteTopic: { topicId: topicIdBytes(result.value) } });
  else context.fail(requestId, result.error);
};
