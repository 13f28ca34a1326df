import { electLeaders as electLeadersOperation } from '../../operations/elect-leaders.js';
import { wireError } from './failure.js';
import type { MessageHandler } from './handler.js';

export const electLeaders: MessageHandler<'electLeaders'> = async (context, requestId, { isUnclean, partitions }, access) => {
  const named = partitions.map(({ topic, partition }) => ({ topic, partition }));
  const kind = isUnclean ? 'unclean' : 'preferred';
  const result = await electLeadersOperation(context.operations, access, {
    kind,
    ...(named.length > 0 && { partitions: named }),
  });
  if (!result.ok) return context.fail(requestId, result.error);
  const results = result.value.map(({ topic, partition, failure }) => ({
    topic,
    partition,
    error: failure && wireError(failure),
  }));
  context.respond(requestId, { electLeaders: { results } });
};
