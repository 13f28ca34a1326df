import type { MessageHandler } from './handler.js';

export const allocateProducer: MessageHandler<'allocateProducer'> = async (context, requestId) => {
  const result = await context.operations.commands.allocateProducer();
  if (result.ok) context.respond(requestId, { allocateProducer: result.value });
  else context.fail(requestId, result.error);
};
