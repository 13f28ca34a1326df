// The requests that a node sends to the controller. They cross the network as JSON, so each has a check for its shape. The
// values are validated where the request is decided.

import { ok } from '@millrace/common/result';
import type { RebalanceLimits } from '@millrace/protocol/admin/rebalance';
import { isTopicId, type TopicId } from '@millrace/protocol/ids';
import { auditTopic, offsetsTopic, transactionsTopic } from '@millrace/protocol/internal-topics';
import { scramMechanisms } from '@millrace/protocol/security/credentials';
import type { DepartureRequest, LeaderElectionRequest, QuorumDescription } from '../../model/cluster.js';
import type { GroupConfigSettings } from '../../model/config/group-config.js';
import type { NewTopic } from '../../model/ports.js';
import { isVersionRange } from '../../rpc/peer/hello.js';
import { type Check, isCount, isRecord, isText, listOf, optional, recordOf, shape } from '../../rpc/peer/json.js';
import { type BalanceSettings, manualBalancing } from '../balance/settings.js';
import { createAcls, deleteAcls } from '../commands/acls.js';
import { allocateProducerIds } from '../commands/allocate-producer-ids.js';
import { alterGroupConfigs } from '../commands/alter-group-configs.js';
import { alterIsr } from '../commands/alter-isr.js';
import { alterNodeConfigs } from '../commands/alter-node-configs.js';
import { type AlterTopic, addPartitions, alterTopic, deleteTopic } from '../commands/alter-topic.js';
import { type CreateTopic, createInternalTopic, createServiceTopic, createTopic } from '../commands/create-topic.js';
import type { ClusterDefaults, Decision } from '../commands/decision.js';
import { setDeparture } from '../commands/departures.js';
import { electLeaders } from '../commands/elect-leaders.js';
import type { ReportsOf } from '../commands/elect-longest-logs.js';
import { moveToShards } from '../commands/move-to-shards.js';
import { failReplicas, setDiskFull, stopNode, unfenceNode } from '../commands/node-state.js';
import { alterQuotas } from '../commands/quotas.js';
import { reassignPartitions } from '../commands/reassign-partitions.js';
import { startRebalance, stopRebalance } from '../commands/rebalance.js';
import { registerNode } from '../commands/register-node.js';
import { discardDamaged, handOverDamaged } from '../commands/repair-replica.js';
import { changeReplicationFactor } from '../commands/replication-factor.js';
import { alterTopicDefaults } from '../commands/topic-defaults.js';
import { alterUsers, createTokenKey, revokeSubject, storeInitialUsers } from '../commands/users.js';
import type { Image } from '../metadata/image.js';
import type { RunIdentity } from '../quorum/run-identity.js';
import { internalReplication } from './internal-replication.js';

/** The settings that a node applies while it is the controller. */
export interface ControllerSettings {
  readonly defaults: ClusterDefaults;
  /** Settings for creating `__consumer_offsets`. */
  readonly offsetsTopic: Omit<NewTopic, 'name'>;
  /** Settings for creating `__transaction_state`. */
  readonly transactionsTopic: Omit<NewTopic, 'name'>;
  /** Settings for creating `__audit_log`. */
  readonly auditTopic: Omit<NewTopic, 'name'>;
  /** The defaults and bounds of group configs. */
  readonly groupSettings: GroupConfigSettings;
  /** `manualBalancing` by default. */
  readonly balance?: BalanceSettings;
  /** `unclean.recovery.timeout.ms`. */
  readonly recoveryTimeoutMs: number;
  /** `controller.quorum.recovery.timeout.ms`. */
  readonly quorumRecoveryTimeoutMs: number;
}

/**
 * A node that asks for a member ID. Its first request names `noMember` and gets an offer, and its second names the offered
 * ID. That ID can be issued only once, so a delayed request cannot evict a member that was admitted in the meantime.
 */
export type Joiner = Pick<RunIdentity, 'nodeId' | 'runId' | 'memberId'>;

export interface Offer {
  readonly offeredMemberId: number;
}

export const isOffer = shape({ offeredMemberId: isCount });

export interface Admission {
  readonly clusterId: string;
  readonly memberId: number;
  /** Where the new member finds the others, until it has the metadata. */
  readonly peers: readonly { readonly nodeId: number; readonly address: string }[];
}

export const isAdmission = shape({
  clusterId: isText,
  memberId: isCount,
  peers: listOf(shape({ nodeId: isCount, address: isText })),
});

const isNumber: Check = (value) => typeof value === 'number';
const isBoolean: Check = (value) => typeof value === 'boolean';
const isUint32: Check = (value) => isCount(value) && value < 2 ** 32;
const isId: Check = (value) => isText(value) && isTopicId(value);
const isAssignments = optional(listOf(listOf(isNumber)));
const isListChange = optional(recordOf(listOf(isText)));
const configChange = { set: recordOf(isText), reset: listOf(isText), append: isListChange, subtract: isListChange };
const isFresh = shape({ userId: isText, tokenKey: isText, decoyKey: isText });
const oneOf =
  (values: readonly string[]): Check =>
  (value) =>
    values.includes(value as string);
const isUserUpdate = shape({ name: isText, kind: oneOf(['create', 'replace', 'merge']), credentials: isRecord });
const isUserDeletion = shape({ name: isText, kind: oneOf(['delete']), mechanism: optional(oneOf(scramMechanisms)) });
const isNodePolicy = shape({ superUsers: listOf(isText), allowsEveryoneWithoutAcl: isBoolean });
const nodeRun = { nodeId: isCount, brokerEpoch: isCount };
const partitionName = { topicId: isId, partition: isCount };

export const isPartitionNames = listOf(shape(partitionName));

interface DecisionRow<B, A> {
  readonly check: Check;
  /** Whether a second copy of the request does no harm, so that it can be sent again when its outcome is unknown. */
  readonly isRepeatable: boolean;
  decide(image: Image, body: B, settings: ControllerSettings, reportsOf: ReportsOf): Decision<A>;
}

function repeatable<B, A>(fields: Readonly<Record<string, Check>>, decide: DecisionRow<B, A>['decide']): DecisionRow<B, A> {
  return { check: shape(fields), isRepeatable: true, decide };
}

function once<B, A>(fields: Readonly<Record<string, Check>>, decide: DecisionRow<B, A>['decide']): DecisionRow<B, A> {
  return { ...repeatable(fields, decide), isRepeatable: false };
}

/** The sender chooses the topic ID, so a repeated creation recognizes its own first copy. */
function alreadyCreated(image: Image, topicId: TopicId): Decision<{ readonly topicId: TopicId }> | undefined {
  return image.topics.has(topicId) || image.deleted.has(topicId) ? ok({ records: [], response: { topicId } }) : undefined;
}

const decisions = {
  createTopic: repeatable(
    {
      name: isText,
      topicId: isId,
      partitions: optional(isNumber),
      replicationFactor: optional(isNumber),
      assignments: isAssignments,
      configs: recordOf(isText),
    },
    (image, body: CreateTopic, { defaults }) => alreadyCreated(image, body.topicId) ?? createTopic(image, body, defaults),
  ),
  createOffsetsTopic: repeatable(
    { topicId: isId },
    (image, { topicId }: { readonly topicId: TopicId }, settings) =>
      alreadyCreated(image, topicId) ??
      createInternalTopic(image, { ...settings.offsetsTopic, name: offsetsTopic, topicId }, settings.defaults),
  ),
  createTransactionsTopic: repeatable(
    { topicId: isId },
    (image, { topicId }: { readonly topicId: TopicId }, settings) =>
      alreadyCreated(image, topicId) ??
      createInternalTopic(image, { ...settings.transactionsTopic, name: transactionsTopic, topicId }, settings.defaults),
  ),
  createAuditTopic: repeatable(
    { topicId: isId },
    (image, { topicId }: { readonly topicId: TopicId }, settings) =>
      alreadyCreated(image, topicId) ??
      createInternalTopic(image, { ...settings.auditTopic, name: auditTopic, topicId }, settings.defaults),
  ),
  // A service topic has the replication factor of the offsets topic.
  createServiceTopic: repeatable(
    { name: isText, topicId: isId },
    (image, { name, topicId }: Pick<CreateTopic, 'name' | 'topicId'>, settings) =>
      alreadyCreated(image, topicId) ?? createServiceTopic(image, { ...settings.offsetsTopic, name, topicId }, settings.defaults),
  ),
  addPartitions: once(
    { name: isText, partitions: isNumber, assignments: isAssignments },
    (image, body: Parameters<typeof addPartitions>[1], { defaults }) => addPartitions(image, body, defaults),
  ),
  alterTopic: once({ name: isText, ...configChange }, (image, body: AlterTopic, { defaults }) =>
    alterTopic(image, body, defaults),
  ),
  deleteTopic: once({ name: isText, topicId: optional(isId) }, deleteTopic),
  alterTopicDefaults: once(configChange, alterTopicDefaults),
  alterGroupConfigs: once(
    { groupId: isText, ...configChange },
    (image, body: Parameters<typeof alterGroupConfigs>[1], settings) => alterGroupConfigs(image, body, settings.groupSettings),
  ),
  alterUsers: once({ changes: listOf((change) => isUserUpdate(change) || isUserDeletion(change)), fresh: isFresh }, alterUsers),
  storeInitialUsers: repeatable(
    { users: listOf(shape({ name: isText, id: isText, credentials: isRecord })), fresh: isFresh },
    storeInitialUsers,
  ),
  createTokenKey: once({ replacesExisting: isBoolean, fresh: isFresh }, createTokenKey),
  // A second copy would revoke the tokens that were issued in between.
  revokeSubject: once({ name: isText, subject: isText, atMs: isCount, untilMs: isCount }, revokeSubject),
  // A second copy could restore an ACL that was deleted in between.
  createAcls: once({ acls: listOf(isRecord) }, createAcls),
  deleteAcls: once({ filters: listOf(isRecord) }, deleteAcls),
  alterQuotas: once({ changes: listOf(isRecord) }, alterQuotas),
  electLeaders: once(
    {
      kind: (kind) => kind === 'preferred' || kind === 'unclean',
      partitions: optional(listOf(shape({ topic: isText, partition: isNumber }))),
    },
    (image, body: LeaderElectionRequest, _, reportsOf) => electLeaders(image, body, reportsOf),
  ),
  // A second copy could restart a reassignment that was cancelled in between.
  reassignPartitions: once(
    {
      partitions: listOf(shape({ topic: isText, partition: isNumber, replicas: optional(listOf(isNumber)) })),
      throttle: optional(isNumber),
      allowsReplicationFactorChange: optional(isBoolean),
    },
    (image, body: Parameters<typeof reassignPartitions>[1], { defaults }) => reassignPartitions(image, body, defaults),
  ),
  startRebalance: once(
    { throttle: optional(isNumber), movesPerNodeMax: optional(isNumber) },
    (image, body: Partial<RebalanceLimits>, { balance = manualBalancing }) => startRebalance(image, body, balance.limits),
  ),
  stopRebalance: once({}, (image, _body: Record<string, never>) => stopRebalance(image)),
  setDeparture: repeatable(
    { nodeId: isCount, departure: optional(oneOf(['draining', 'removing'])), throttle: optional(isNumber) },
    (image, body: DepartureRequest, { defaults, balance = manualBalancing }) =>
      setDeparture(image, body, { ...defaults, ...balance.limits }),
  ),
  changeReplicationFactor: once(
    { topic: isText, replicationFactor: isNumber, throttle: optional(isNumber) },
    (image, body: Parameters<typeof changeReplicationFactor>[1], settings) =>
      changeReplicationFactor(image, body, settings.defaults, internalReplication(settings).get(body.topic)),
  ),
  moveToShards: once(
    { moves: listOf(shape({ topic: isText, partition: isCount, nodeId: isCount, shard: isCount })) },
    moveToShards,
  ),
  alterNodeConfigs: once({ nodeId: isUint32, ...configChange }, alterNodeConfigs),
  allocateProducerIds: repeatable({ nodeId: isUint32 }, (image, { nodeId }: { readonly nodeId: number }) =>
    allocateProducerIds(image, nodeId),
  ),
  registerNode: repeatable(
    {
      nodeId: isCount,
      memberId: isCount,
      runId: isText,
      directoryId: isText,
      startCount: isCount,
      freshClusterId: isText,
      hasStoppedCleanly: optional(isBoolean),
      mayHaveLostMetadata: optional(isBoolean),
      rack: optional(isText),
      shardsCount: isCount,
      version: isText,
      metadataVersions: isVersionRange,
      peer: optional(isText),
      gateway: isText,
      kafka: listOf(isText),
      topicDefaults: recordOf(shape({ given: listOf(shape({ name: isText, value: isText })) })),
      security: optional((value) => value === 'off' || isNodePolicy(value)),
    },
    registerNode,
  ),
  unfenceNode: repeatable(nodeRun, unfenceNode),
  stopNode: repeatable(nodeRun, stopNode),
  failReplicas: repeatable({ ...nodeRun, partitions: isPartitionNames, isDataLost: isBoolean }, failReplicas),
  setDiskFull: repeatable({ ...nodeRun, isFull: isBoolean }, setDiskFull),
  handOverDamaged: once({ ...nodeRun, ...partitionName, source: isCount }, handOverDamaged),
  discardDamaged: once({ ...nodeRun, ...partitionName, source: isCount }, discardDamaged),
  // The leader repeats its proposals itself.
  alterIsr: once(
    {
      ...nodeRun,
      proposals: listOf(shape({ ...partitionName, leaderEpoch: isCount, partitionEpoch: isCount, isr: listOf(shape(nodeRun)) })),
    },
    alterIsr,
  ),
};

type Decisions = typeof decisions;

type Requests = {
  readonly [N in keyof Decisions]: Decisions[N] extends DecisionRow<infer B, infer A> ? { body: B; result: A } : never;
} & {
  readonly admit: { body: Joiner; result: Admission | Offer };
  readonly describeQuorum: { body: Record<string, never>; result: QuorumDescription };
};

export type RequestName = keyof Requests;
export type DecisionName = keyof Decisions;
export type BodyOf<N extends RequestName> = Requests[N]['body'];
export type ResultOf<N extends RequestName> = Requests[N]['result'];
export type ControllerRequest = { [N in RequestName]: { readonly name: N; readonly body: BodyOf<N> } }[RequestName];

const rows: Readonly<Record<RequestName, Omit<DecisionRow<never, unknown>, 'decide'>>> = {
  ...decisions,
  admit: {
    check: shape({ nodeId: (nodeId) => isUint32(nodeId) && nodeId !== 0, runId: isText, memberId: isCount }),
    isRepeatable: false,
  },
  describeQuorum: { check: isRecord, isRepeatable: true },
};

/** Returns `undefined` if the name is unknown or the body is malformed. */
export function controllerRequestOf(name: string, body: unknown): ControllerRequest | undefined {
  return Object.hasOwn(rows, name) && rows[name as RequestName].check(body) ? ({ name, body } as ControllerRequest) : undefined;
}

export function isRepeatable(name: RequestName): boolean {
  return rows[name].isRepeatable;
}

export function decide<N extends DecisionName>(
  image: Image,
  { name, body }: { readonly name: N; readonly body: BodyOf<N> },
  settings: ControllerSettings,
  reportsOf: ReportsOf = () => [],
): Decision<ResultOf<N>> {
  return (decisions[name] as unknown as DecisionRow<BodyOf<N>, ResultOf<N>>).decide(image, body, settings, reportsOf);
}
