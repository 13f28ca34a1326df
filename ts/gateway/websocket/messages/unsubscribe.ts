import type { MessageHandler } from './handler.js';

export const unsubscribe: MessageHandler<'unsubscribe'> = (context, requestId, { subscriptionId }) => {
  // An unknown id is not an error, because the subscription may have just ended on its own.
  context.subscriptions.unsubscribe(subscriptionId);
  context.respond(requestId, { unsubscribe: {} });
};
