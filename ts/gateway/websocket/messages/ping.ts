import type { MessageHandler } from './handler.js';

export const ping: MessageHandler<'ping'> = (context, requestId) => {
  context.respond(requestId, { pong: { nowMs: context.operations.clock.wallMs() } });
};
