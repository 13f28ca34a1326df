import { allocateProducerFor } from '../../authorization/key-limited-writes.js';
import type { MessageHandler } from './handler.js';

export const allocateProducer: MessageHandler<'allocateProducer'> = async (context, requestId, _, { requester }) => {
  const result = await allocateProducerFor(context.operations, requester.principal);
  if (result.ok) context.respond(requestId, { allocateProducer: result.value });
  else context.fail(requestId, result.error);
};
