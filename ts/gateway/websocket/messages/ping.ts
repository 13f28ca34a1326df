import { isIsolated } from '../../../model/cluster-health.js';
import type { MessageHandler } from './handler.js';

export const ping: MessageHandler<'ping'> = (context, requestId) => {
  const { clock, routing } = context.operations;
  context.respond(requestId, { pong: { nowMs: clock.wallMs(), isIsolated: isIsolated(routing.view) } });
};
