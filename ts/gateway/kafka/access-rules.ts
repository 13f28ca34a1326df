// The access rule of every Kafka API. The table's type has a required field for each API, and dispatch.ts applies the rule before
// it starts a handler. test/e2e/security/kafka-matrix.test.ts checks every row against a running node.

import type { Failure } from '@millrace/protocol/errors';
import type { Api } from '@millrace/protocol/kafka/api';
import type { apis } from '@millrace/protocol/kafka/apis';
import type { Decoded, Encodable, Fields } from '@millrace/protocol/kafka/field';
import { type Action, actions } from '@millrace/protocol/security/actions';
import { codeOf, outcomeOf } from './apis/handler.js';

/** Actions that the request as a whole needs. If one is denied, the handler never sees the request. */
interface Gate<Request extends Fields, Response extends Fields> {
  needs(request: Decoded<Request>): readonly Action[];
  denied(denial: Failure, request: Decoded<Request>, version: number): Encodable<Response>;
}

/**
 * `open`: any client may call the API. `per-resource`: the handler checks each resource through `context.access`, and serves
 * the allowed ones. A handler behind a gate does that too if the request also names topics.
 */
export type AccessRule<Request extends Fields = Fields, Response extends Fields = Fields> =
  'open' | 'per-resource' | Gate<Request, Response>;

type AccessRules = {
  readonly [A in (typeof apis)[number] as A['key']]: A extends Api<number, infer Request, infer Response>
    ? AccessRule<Request, Response>
    : never;
};

const asMember = ({ groupId }: { readonly groupId: string | null }) => [actions.joinGroup(groupId ?? '')];
const asSubscriber = (request: { readonly groupId: string; readonly subscribedTopicNames: readonly string[] | null }) => [
  ...asMember(request),
  ...(request.subscribedTopicNames ?? []).map(actions.describeTopic),
];
const toDeleteOffsets = ({ groupId }: { readonly groupId: string }) => [actions.deleteGroup(groupId)];
const toDescribeCluster = () => [actions.describeCluster];
const toAlterCluster = () => [actions.alterCluster];

const codeOnly = (denial: Failure) => ({ errorCode: codeOf(denial) });
const noResponses = (denial: Failure) => ({ ...outcomeOf(denial), responses: [] });
const noShares = (denial: Failure) => ({ ...noResponses(denial), nodeEndpoints: [] });

function codePerPartition<T extends { readonly partitions: readonly { readonly partitionIndex: number }[] }>(
  denial: Failure,
  request: { readonly topics: readonly T[] },
) {
  const withCode = ({ partitionIndex }: T['partitions'][number]) => ({ partitionIndex, ...codeOnly(denial) });
  return { topics: request.topics.map((topic) => ({ ...topic, partitions: topic.partitions.map(withCode) })) };
}

const rules: AccessRules = {
  // Produce. The handler also checks the transactional ID, because a request with acks=0 has no response.
  0: 'per-resource',
  // Fetch
  1: 'per-resource',
  // ListOffsets
  2: 'per-resource',
  // Metadata
  3: 'per-resource',
  // OffsetCommit
  8: { needs: asMember, denied: codePerPartition },
  // OffsetFetch
  9: 'per-resource',
  // FindCoordinator
  10: 'per-resource',
  // JoinGroup
  11: {
    needs: asMember,
    denied: (denial, _request, version) => ({
      ...codeOnly(denial),
      protocolName: version < 7 ? '' : null,
      leader: '',
      memberId: '',
      members: [],
    }),
  },
  // Heartbeat
  12: { needs: asMember, denied: codeOnly },
  // LeaveGroup
  13: { needs: asMember, denied: (denial) => ({ ...codeOnly(denial), members: [] }) },
  // SyncGroup
  14: { needs: asMember, denied: (denial) => ({ ...codeOnly(denial), assignment: new Uint8Array(0) }) },
  // DescribeGroups
  15: 'per-resource',
  // ListGroups
  16: 'per-resource',
  // SaslHandshake
  17: 'open',
  // ApiVersions
  18: 'open',
  // CreateTopics
  19: 'per-resource',
  // DeleteTopics
  20: 'per-resource',
  // DeleteRecords
  21: 'per-resource',
  // InitProducerId
  22: {
    needs: ({ transactionalId }) => [transactionalId === null ? actions.allocateProducer : actions.transact(transactionalId)],
    denied: (denial) => ({ ...codeOnly(denial), producerEpoch: -1 }),
  },
  // OffsetForLeaderEpoch
  23: 'per-resource',
  // AddPartitionsToTxn
  24: {
    needs: (request) => [actions.transact(request.v3AndBelowTransactionalId)],
    denied: (denial, request) => ({
      resultsByTopicV3AndBelow: request.v3AndBelowTopics.map(({ name, partitions }) => ({
        name,
        resultsByPartition: partitions.map((partitionIndex) => ({ partitionIndex, partitionErrorCode: codeOf(denial) })),
      })),
    }),
  },
  // AddOffsetsToTxn
  25: { needs: (request) => [actions.transact(request.transactionalId), ...asMember(request)], denied: codeOnly },
  // EndTxn
  26: { needs: (request) => [actions.transact(request.transactionalId)], denied: codeOnly },
  // WriteTxnMarkers
  27: {
    needs: () => [actions.abortTransaction],
    denied: (denial, { markers }) => ({
      markers: markers.map(({ producerId, topics }) => ({
        producerId,
        topics: topics.map(({ name, partitionIndexes }) => ({
          name,
          partitions: partitionIndexes.map((partitionIndex) => ({ partitionIndex, ...codeOnly(denial) })),
        })),
      })),
    }),
  },
  // TxnOffsetCommit
  28: { needs: (request) => [actions.transact(request.transactionalId), ...asMember(request)], denied: codePerPartition },
  // DescribeAcls
  29: { needs: toDescribeCluster, denied: (denial) => ({ ...outcomeOf(denial), resources: [] }) },
  // CreateAcls
  30: { needs: toAlterCluster, denied: (denial, { creations }) => ({ results: creations.map(() => outcomeOf(denial)) }) },
  // DeleteAcls
  31: {
    needs: toAlterCluster,
    denied: (denial, { filters }) => ({ filterResults: filters.map(() => ({ ...outcomeOf(denial), matchingAcls: [] })) }),
  },
  // DescribeConfigs
  32: 'per-resource',
  // AlterConfigs
  33: 'per-resource',
  // AlterReplicaLogDirs
  34: {
    needs: toAlterCluster,
    denied: (denial, { dirs }) => ({
      results: dirs
        .flatMap(({ topics }) => topics)
        .map(({ name, partitions }) => ({
          topicName: name,
          partitions: partitions.map((partitionIndex) => ({ partitionIndex, ...codeOnly(denial) })),
        })),
    }),
  },
  // DescribeLogDirs
  35: { needs: toDescribeCluster, denied: (denial) => ({ ...codeOnly(denial), results: [] }) },
  // SaslAuthenticate
  36: 'open',
  // CreatePartitions
  37: 'per-resource',
  // DeleteGroups
  42: 'per-resource',
  // ElectLeaders
  43: {
    needs: toAlterCluster,
    denied: (denial, { topicPartitions }, version) => ({
      errorCode: version < 1 ? 0 : codeOf(denial),
      replicaElectionResults: (topicPartitions ?? []).map(({ topic, partitions }) => ({
        topic,
        partitionResult: partitions.map((partitionId) => ({ partitionId, ...codeOnly(denial), errorMessage: null })),
      })),
    }),
  },
  // IncrementalAlterConfigs
  44: 'per-resource',
  // AlterPartitionReassignments
  45: { needs: toAlterCluster, denied: (denial) => ({ ...outcomeOf(denial), responses: [] }) },
  // ListPartitionReassignments
  46: { needs: toDescribeCluster, denied: (denial) => ({ ...outcomeOf(denial), topics: [] }) },
  // OffsetDelete
  47: { needs: toDeleteOffsets, denied: (denial) => ({ ...codeOnly(denial), topics: [] }) },
  // DescribeClientQuotas
  48: { needs: () => [actions.describeClusterConfigs], denied: (denial) => ({ ...outcomeOf(denial), entries: null }) },
  // AlterClientQuotas
  49: {
    needs: () => [actions.alterClusterConfigs],
    denied: (denial, { entries }) => ({ entries: entries.map(({ entity }) => ({ entity, ...outcomeOf(denial) })) }),
  },
  // DescribeUserScramCredentials
  50: { needs: toDescribeCluster, denied: (denial) => ({ ...outcomeOf(denial), results: [] }) },
  // AlterUserScramCredentials
  51: {
    needs: toAlterCluster,
    denied: (denial, { deletions, upsertions }) => {
      const names = new Set([...deletions, ...upsertions].map(({ name }) => name));
      return { results: Array.from(names, (user) => ({ user, ...outcomeOf(denial) })) };
    },
  },
  // DescribeQuorum
  55: { needs: toDescribeCluster, denied: (denial) => ({ ...outcomeOf(denial), topics: [] }) },
  // DescribeCluster. It shows the nodes, which Metadata shows to every client too.
  60: 'open',
  // DescribeProducers
  61: 'per-resource',
  // DescribeTransactions
  65: 'per-resource',
  // ListTransactions
  66: 'per-resource',
  // ConsumerGroupHeartbeat
  68: { needs: asSubscriber, denied: outcomeOf },
  // ConsumerGroupDescribe
  69: 'per-resource',
  // ListConfigResources
  74: { needs: () => [actions.describeClusterConfigs], denied: (denial) => ({ ...codeOnly(denial), configResources: [] }) },
  // DescribeTopicPartitions
  75: 'per-resource',
  // ShareGroupHeartbeat
  76: { needs: asSubscriber, denied: outcomeOf },
  // ShareGroupDescribe
  77: 'per-resource',
  // ShareFetch
  78: { needs: asMember, denied: noShares },
  // ShareAcknowledge
  79: { needs: asMember, denied: noShares },
  // DescribeShareGroupOffsets
  90: 'per-resource',
  // AlterShareGroupOffsets
  91: { needs: asMember, denied: noResponses },
  // DeleteShareGroupOffsets
  92: { needs: toDeleteOffsets, denied: noResponses },
};

/** The cast is safe because `dispatch` decodes each request with the schema of the same key. */
export const accessRules = rules as Readonly<Partial<Record<number, AccessRule>>>;
