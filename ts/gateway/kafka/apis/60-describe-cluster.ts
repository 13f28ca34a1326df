import { describeCluster } from '../../../wire/kafka/schema/60-describe-cluster.js';
import { allClusterOperations } from './authorized.js';
import { apiHandler } from './handler.js';
import { rejected, succeeded } from './outcome.js';

/** Kafka's endpoint types. */
const endpoint = { brokers: 1, controllers: 2 } as const;

export const describeClusterHandler = apiHandler(describeCluster, ({ operations, advertised }, request, respond) => {
  const { clusterId, nodeId: brokerId } = operations.routing.view;
  const { endpointType } = request;
  if (endpointType === endpoint.brokers) {
    respond({
      ...succeeded,
      clusterId,
      controllerId: brokerId,
      brokers: [{ brokerId, ...advertised }],
      clusterAuthorizedOperations: request.includeClusterAuthorizedOperations ? allClusterOperations : undefined,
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
