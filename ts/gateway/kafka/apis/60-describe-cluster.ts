import { describeCluster } from '@millrace/protocol/kafka/schema/60-describe-cluster';
import { Brokers } from '../brokers.js';
import { authorizedClusterOperations } from './authorized.js';
import { apiHandler } from './handler.js';
import { rejected, succeeded } from './outcome.js';

/** Kafka's endpoint types. */
const endpoint = { brokers: 1, controllers: 2 } as const;

export const describeClusterHandler = apiHandler(describeCluster, ({ operations, listener, access }, request, respond) => {
  const { view } = operations.routing;
  const { clusterId } = view;
  const { endpointType } = request;
  if (endpointType === endpoint.brokers) {
    const { all, live, controllerId } = new Brokers(view, listener);
    respond({
      ...succeeded,
      clusterId,
      controllerId,
      brokers: (request.includeFencedBrokers ? all : live).map(({ nodeId: brokerId, ...broker }) => ({ brokerId, ...broker })),
      clusterAuthorizedOperations: request.includeClusterAuthorizedOperations ? authorizedClusterOperations(access) : undefined,
    });
    return;
  }
  const rejection =
    endpointType === endpoint.controllers
      ? rejected(
          'MISMATCHED_ENDPOINT_TYPE',
          'The request was sent to an endpoint of type BROKER, but asked for an endpoint of type CONTROLLER.',
        )
      : rejected('UNSUPPORTED_ENDPOINT_TYPE', `Unsupported endpoint type ${endpointType}.`);
  respond({ ...rejection, clusterId, brokers: [] });
});
