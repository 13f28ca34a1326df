import type { MessageHandler } from './handler.js';

export const importBatches: MessageHandler<'importBatches'> = (context, requestId) =>
  context.fail(requestId, { error: 'unsupported-version' });

export const listOpenTransactions: MessageHandler<'listOpenTransactions'> = (context, requestId) =>
  context.fail(requestId, { error: 'unsupported-version' });
