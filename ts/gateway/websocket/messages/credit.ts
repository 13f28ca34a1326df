import type { MessageHandler } from './handler.js';

export const credit: MessageHandler<'credit'> = (context, _requestId, { subscriptionId, size, flush }) => {
  context.subscriptions.addCredit(subscriptionId, size);
  if (flush) context.subscriptions.flush(subscriptionId);
};
