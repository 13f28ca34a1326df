// Handlers of the APIs that describe the cluster and its quorum.

import { parseAddress } from '@millrace/common/quantities';
import { mapLazily } from '@millrace/protocol/kafka/field';
import { describeCluster, describeQuorum } from '@millrace/protocol/kafka/schema/cluster';
import type { ClusterNode, QuorumDescription, QuorumMember } from '../../../model/cluster.js';
import { Brokers } from '../brokers.js';
import { authorizedClusterOperations } from './authorized.js';
import { apiHandler, outcomeOf, rejected, succeeded } from './handler.js';

/** Kafka's name for the metadata log. Raft's indexes start at 1, so the index of the last entry is also the end offset. */
const metadataTopic = '__cluster_metadata';
const nodesFrom = 2;

const unknownPartition = rejected('UNKNOWN_TOPIC_OR_PARTITION', `Only partition 0 of ${metadataTopic} has a quorum.`);

export const describeQuorumHandler = apiHandler(describeQuorum, ({ operations }, { topics }, respond, version) => {
  const [topic, ...others] = topics.filter(({ partitions }) => partitions.length > 0);
  const isForQuorum =
    topic?.topicName === metadataTopic && topic.partitions.length === 1 && topic.partitions[0]?.partitionIndex === 0;
  if (!isForQuorum || others.length > 0) {
    const noQuorum = { ...unknownPartition, leaderId: 0, leaderEpoch: 0, highWatermark: 0, currentVoters: [], observers: [] };
    const unknown = mapLazily(topics, ({ topicName, partitions }) => ({
      topicName,
      partitions: mapLazily(partitions, ({ partitionIndex }) => ({ partitionIndex, ...noQuorum })),
    }));
    return respond({ ...succeeded, topics: unknown });
  }
  return operations.commands.describeQuorum().then((quorum) => {
    if (!quorum.ok) return respond({ ...outcomeOf(quorum.error), topics: [] });
    respond({
      ...succeeded,
      topics: [{ topicName: metadataTopic, partitions: [partitionOf(quorum.value, operations.clock.wallMs())] }],
      nodes: version < nodesFrom ? [] : voterAddresses(quorum.value, operations.routing.view.nodes),
    });
  });
});

function partitionOf({ controllerId, quorumEpoch, commitIndex, members }: QuorumDescription, nowMs: number) {
  const stateOf = ({ nodeId, logEnd, silentMs }: QuorumMember) => {
    const heardAtMs = silentMs === undefined ? -1 : Math.round(nowMs - silentMs);
    // The controller does not remember when a lagging member was last caught up.
    const lastCaughtUpTimestamp = logEnd >= commitIndex ? heardAtMs : -1;
    return { replicaId: nodeId, logEndOffset: logEnd, lastFetchTimestamp: heardAtMs, lastCaughtUpTimestamp };
  };
  return {
    partitionIndex: 0,
    ...succeeded,
    leaderId: controllerId,
    leaderEpoch: quorumEpoch,
    highWatermark: commitIndex,
    currentVoters: members.filter(({ isVoter }) => isVoter).map(stateOf),
    observers: members.filter(({ isVoter }) => !isVoter).map(stateOf),
  };
}

function voterAddresses({ members }: QuorumDescription, nodes: readonly ClusterNode[]) {
  const voters = new Set(members.filter(({ isVoter }) => isVoter).map(({ nodeId }) => nodeId));
  return nodes.flatMap(({ nodeId, peer }) => {
    const address = voters.has(nodeId) ? parseAddress(peer ?? '') : undefined;
    return address === undefined ? [] : [{ nodeId, listeners: [{ name: 'PEER', ...address }] }];
  });
}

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
