import { nodeStates } from '@millrace/protocol/proto/enums';
import { withGatewaysFor } from '../../../model/config/listeners.js';
import { visibleCluster } from '../../authorization/web-rules.js';
import { describeCluster as describeClusterOperation } from '../../operations/describe-cluster.js';
import type { MessageHandler } from './handler.js';
import { wirePartition } from './topics.js';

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
