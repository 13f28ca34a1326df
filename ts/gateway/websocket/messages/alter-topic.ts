import type { MessageHandler } from './handler.js';

export const alterTopic: MessageHandler<'alterTopic'> = async (context, requestId, { name, set, reset, validateOnly }) => {
  const result = await context.operations.commands.alterTopic(name, { set, reset }, validateOnly);
  if (result.ok) context.respond(requestId, { alterTopic: {} });
  else context.fail(requestId, result.error);
};
