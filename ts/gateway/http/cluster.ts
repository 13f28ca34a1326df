import { actions } from '@millrace/protocol/security/actions';
import type { LeaderElectionRequest } from '../../model/cluster.js';
import { withGatewaysFor } from '../../model/config/listeners.js';
import { clusterVersions } from '../../model/metadata-features.js';
import { visibleCluster } from '../authorization/web-rules.js';
import { electLeaders as electLeadersOperation } from '../operations/elect-leaders.js';
import { describeCluster } from '../operations/metadata.js';
import { isFields, isNonNegativeInteger, jsonBody, unknownField } from './body.js';
import { badRequest, errorJson, failure, json } from './responses.js';
import type { Route } from './route.js';
import { arrayOf, integer, integers, objectOf, partitionStatusFields, string } from './schemas.js';

const nodeSchema = objectOf({
  nodeId: integer,
  state: { enum: ['active', 'stopping', 'fenced'] },
  departure: { enum: ['draining', 'removing'], description: 'Absent unless the node is leaving the cluster' },
  rack: string,
  version: string,
  shards: integer,
  gateway: string,
  kafka: arrayOf(string),
  peer: string,
  ...integers('leaders', 'replicas'),
});

const quorumSchema = objectOf({
  ...integers('epoch', 'commitIndex'),
  members: arrayOf(objectOf({ ...integers('nodeId', 'lag', 'silentMs'), isVoter: { type: 'boolean' } })),
});

export const getCluster: Route = {
  method: 'GET',
  path: '/api/v1/cluster',
  summary: 'Describe the cluster: its nodes, controller, metadata quorum and unhealthy partitions',
  isStatus: true,
  access: () => [actions.describeCluster],
  replies: {
    200: {
      description: 'The cluster as this node knows it',
      schema: objectOf({
        clusterId: string,
        controllerId: { ...integer, description: '0 if this node knows no controller. The other fields may then be out of date' },
        nodes: arrayOf(nodeSchema),
        quorum: { ...quorumSchema, description: 'Absent if there is no controller, or if it did not respond within a second' },
        counts: objectOf(integers('topics', 'partitions', 'underReplicated', 'underMinIsr', 'offline', 'notOnPreferredLeader')),
        unhealthy: {
          ...arrayOf(objectOf({ topic: string, ...partitionStatusFields, reason: string })),
          description: 'At most 100, worst first. `reason` says why a partition has no leader, if the controller has responded',
        },
        clocks: objectOf({
          ...integers('nodeId', 'skewMs'),
          isConfirmed: {
            type: 'boolean',
            description: 'False while this node expires nothing, because no majority confirms its time',
          },
          skewed: { ...arrayOf(objectOf(integers('nodeId', 'skewMs'))), description: 'The nodes whose clock is wrong' },
        }),
      }),
    },
  },
  handle: async ({ operations, access }, { transport }) => {
    const cluster = visibleCluster(access, await describeCluster(operations));
    return json(200, { ...cluster, nodes: withGatewaysFor(transport, cluster.nodes), clocks: operations.node.clocks() });
  },
};

export const getVersions: Route = {
  method: 'GET',
  path: '/api/v1/cluster/versions',
  summary: "Get each node's release and the cluster's metadata version",
  access: () => [actions.describeCluster],
  replies: {
    200: {
      description: 'The cluster uses the highest metadata version that all its nodes accept',
      schema: objectOf({
        metadataVersion: integer,
        nodes: arrayOf(objectOf({ nodeId: integer, version: string, metadataVersionMax: integer })),
        unavailableFeatures: { ...arrayOf(string), description: "Features of this node's release that need a higher version" },
      }),
    },
  },
  handle: async ({ operations }) => json(200, clusterVersions(operations.routing.view)),
};

const partitionFields = { topic: string, partition: integer };

export const electLeaders: Route = {
  method: 'POST',
  path: '/api/v1/cluster/elections',
  summary: 'Elect partition leaders',
  access: () => [actions.alterCluster],
  body: {
    'application/json': objectOf({
      type: {
        enum: ['preferred', 'unclean'],
        default: 'preferred',
        description:
          'An unclean election gives an offline partition any live replica as leader, and can lose acknowledged records',
      },
      partitions: { ...arrayOf(objectOf(partitionFields)), description: 'By default, all that need this type of election' },
    }),
  },
  replies: {
    200: {
      description: 'One result per partition. It has no error if a leader was elected',
      schema: objectOf({ results: arrayOf(objectOf({ ...partitionFields, error: { type: 'object' } })) }),
    },
  },
  handle: async ({ operations, access }, request) => {
    const body = jsonBody(request);
    if (!body.ok) return badRequest(body.error);
    const unknown = unknownField(body.value, ['type', 'partitions']);
    if (unknown !== undefined) return badRequest(`unknown field ${unknown}`);
    const { type: kind = 'preferred', partitions } = body.value;
    if (kind !== 'preferred' && kind !== 'unclean') return badRequest('type must be preferred or unclean');
    if (partitions !== undefined && !isPartitionList(partitions))
      return badRequest('partitions must be an array of objects with a topic and a partition number');
    const result = await electLeadersOperation(operations, access, { kind, ...(partitions && { partitions }) });
    if (!result.ok) return failure(result.error);
    const results = result.value.map(({ topic, partition, failure }) => ({
      topic,
      partition,
      error: failure && errorJson(failure),
    }));
    return json(200, { results });
  },
};

function isPartitionList(value: unknown): value is NonNullable<LeaderElectionRequest['partitions']> {
  const isPartition = (each: unknown) =>
    isFields(each) &&
    typeof each['topic'] === 'string' &&
    isNonNegativeInteger(each['partition']) &&
    unknownField(each, Object.keys(partitionFields)) === undefined;
  return Array.isArray(value) && value.every(isPartition);
}
