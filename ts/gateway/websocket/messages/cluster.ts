// Handlers of the requests about the cluster and its nodes.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { nodeStates } from '@millrace/protocol/proto/enums';
import { actions } from '@millrace/protocol/security/actions';
import { withGatewaysFor } from '../../../model/config/listeners.js';
import type { ClusterView } from '../../../model/ports.js';
import type { Access } from '../../authorization/access.js';
import { checkAutoCreation, visibleCluster, visibleTopics } from '../../authorization/web-rules.js';
import { electLeaders as electLeadersOperation } from '../../operations/elect-leaders.js';
import { describeCluster as describeClusterOperation, findTopics } from '../../operations/metadata.js';
import { type MessageHandler, wireError } from './handler.js';
import { wirePartition, wireTopic } from './topics.js';

export const ping: MessageHandler<'ping'> = (context, requestId) => {
  const { clock, leaders } = context.operations;
  context.respond(requestId, { pong: { nowMs: clock.wallMs(), paceMs: context.paceMs, ...leaders.reachability } });
};

/** Maximum number of topics that one request may create. */
const createdMax = 100;
/** Each name is authorized, and each denial counted and audited. */
const namedMax = 20_000;

export const metadata: MessageHandler<'metadata'> = (context, requestId, { topics, createMissing }, access) => {
  const { routing, missing } = context.operations;
  if (createMissing && topics.length > createdMax) {
    return context.fail(requestId, { error: 'limit-exceeded', message: `at most ${createdMax} topics can be created at once` });
  }
  if (topics.length > namedMax)
    return context.fail(requestId, { error: 'limit-exceeded', message: `a request may name at most ${namedMax} topics` });
  const allowed = access.isEnforced ? allowedTopics(access, routing.view, topics, createMissing) : ok(topics);
  if (!allowed.ok) return context.fail(requestId, allowed.error);
  findTopics(routing, missing, { topics: allowed.value, createsMissing: createMissing }, (result) => {
    if (!result.ok) return context.fail(requestId, result.error);
    const { clusterId, controllerId } = routing.view;
    const nodes = withGatewaysFor(context.transport, routing.view.nodes).filter(({ state }) => state !== 'fenced');
    context.respond(requestId, {
      metadata: { clusterId, controllerId, nodes, topics: visibleTopics(access, result.value).map(wireTopic) },
    });
  });
};

/** A topic that is denied is left out, like one that does not exist. If that leaves none, the request fails. */
function allowedTopics(
  access: Access,
  view: ClusterView,
  topics: readonly string[],
  createsMissing: boolean,
): Result<readonly string[], Failure> {
  const names = [...new Set(topics)];
  const denials = names.map(
    (name) => access.check(actions.describeTopic(name)) ?? (createsMissing ? checkAutoCreation(access, view, name) : undefined),
  );
  const allowed = names.filter((_, index) => denials[index] === undefined);
  return allowed.length === 0 && denials[0] !== undefined ? failed(denials[0]) : ok(allowed);
}

export const describeNode: MessageHandler<'describeNode'> = (context, requestId) => {
  const { node, routing, counts } = context.operations;
  const reasons = node.notReadyReasons();
  context.respond(requestId, {
    describeNode: {
      nodeId: routing.view.nodeId,
      version: node.version,
      uptimeMs: Math.floor(node.uptimeMs()),
      isReady: reasons.length === 0,
      reasons,
      shards: routing.shards.length,
      ...counts(),
      dataSize: node.dataSize(),
      diskFree: node.diskFree(),
    },
  });
};

export const describeCluster: MessageHandler<'describeCluster'> = async (context, requestId, _body, access) => {
  const { clusterId, controllerId, nodes, quorum, counts, unhealthy } = visibleCluster(
    access,
    await describeClusterOperation(context.operations),
  );
  context.respond(requestId, {
    describeCluster: {
      clusterId,
      controllerId,
      nodes: withGatewaysFor(context.transport, nodes).map((node) => ({ ...node, state: nodeStates[node.state] })),
      quorum,
      ...counts,
      unhealthy: unhealthy.map((partition) => ({ topic: partition.topic, description: wirePartition(partition) })),
    },
  });
};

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
