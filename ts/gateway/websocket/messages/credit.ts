import type { MessageHandler } from './handler.js';

export const credit: MessageHandler<'credit'> = (context, _requestId, { subscriptionId, size }) => {
  context.subscriptions.addCredit(subscriptionId, size);
};
