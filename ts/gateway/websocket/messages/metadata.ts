import { withGatewaysFor } from '../../../model/listeners.js';
import { findTopics } from '../../operations/metadata.js';
import type { MessageHandler } from './handler.js';
import { wireTopic } from './topics.js';

/** Maximum number of topics that one request may create. */
const createdMax = 100;

export const metadata: MessageHandler<'metadata'> = (context, requestId, { topics, createMissing }) => {
  const { routing, missing } = context.operations;
  if (createMissing && topics.length > createdMax) {
    return context.fail(requestId, { error: 'limit-exceeded', message: `at most ${createdMax} topics can be created at once` });
  }
  findTopics(routing, missing, { topics, createsMissing: createMissing }, (result) => {
    if (!result.ok) return context.fail(requestId, result.error);
    const { clusterId, controllerId } = routing.view;
    const nodes = withGatewaysFor(context.transport, routing.view.nodes).filter(({ state }) => state !== 'fenced');
    context.respond(requestId, { metadata: { clusterId, controllerId, nodes, topics: result.value.map(wireTopic) } });
  });
};
