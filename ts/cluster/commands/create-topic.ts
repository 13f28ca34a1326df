// The controller commands that create topics: a client's, the internal ones for offsets, transactions and the audit log, and the
// *service topics* in which Millrace's built-in services keep their state. Each checks the request against the current metadata,
// has place.ts choose the replicas, and returns the records to commit.

import { assert } from '@millrace/common/assert';
import { failed, ok } from '@millrace/common/result';
import type { TopicId } from '@millrace/protocol/ids';
import { auditTopic, isInternalTopic, isServiceTopic, offsetsTopic, transactionsTopic } from '@millrace/protocol/internal-topics';
import { checkTopicConfigs, topicConfigsConflict } from '@millrace/protocol/topic-config';
import { topicNameError } from '@millrace/protocol/topic-name';
import type { NewTopic } from '../../model/cluster.js';
import { automaticReplicationFactor } from '../../model/cluster.js';
import { settingsOf } from '../../model/config/topic-settings.js';
import { array, number, object, optional, record, text, topicId, typed } from '../../rpc/schema.js';
import { collisionKey, type Image } from '../metadata/image.js';
import { repeatable } from './command.js';
import type { ClusterDefaults, TopicDecision } from './decision.js';
import { placePartitions } from './place.js';
import { checkTopicLimits } from './topic-limits.js';

export interface CreateTopic extends NewTopic {
  /** A new ID of 16 random bytes that no topic has had before. */
  readonly topicId: TopicId;
}

/**
 * A node sends a command again if the response was lost. It chooses the topic ID itself, so a known ID shows that the first
 * attempt succeeded, and the second succeeds without a change.
 */
function alreadyCreated(image: Image, id: TopicId): TopicDecision | undefined {
  return image.topics.has(id) || image.deleted.has(id) ? ok({ records: [], response: { topicId: id } }) : undefined;
}

const internalTopicCommand = (name: string, key: 'offsetsTopic' | 'transactionsTopic' | 'auditTopic') =>
  repeatable(
    object({ topicId }),
    (image, { topicId }, settings) =>
      alreadyCreated(image, topicId) ?? createInternalTopic(image, { ...settings[key], name, topicId }, settings.defaults),
  );

export const createTopicCommands = {
  createTopic: repeatable(
    typed<CreateTopic>({
      name: text,
      topicId,
      partitions: optional(number),
      replicationFactor: optional(number),
      assignments: optional(array(array(number))),
      configs: record(text),
    }),
    (image, body, { defaults }) => alreadyCreated(image, body.topicId) ?? createTopic(image, body, defaults),
  ),
  createOffsetsTopic: internalTopicCommand(offsetsTopic, 'offsetsTopic'),
  createTransactionsTopic: internalTopicCommand(transactionsTopic, 'transactionsTopic'),
  createAuditTopic: internalTopicCommand(auditTopic, 'auditTopic'),
  // A service topic has the replication factor of the offsets topic.
  createServiceTopic: repeatable(
    object({ name: text, topicId }),
    (image, { name, topicId }, settings) =>
      alreadyCreated(image, topicId) ?? createServiceTopic(image, { ...settings.offsetsTopic, name, topicId }, settings.defaults),
  ),
};

export function createTopic(image: Image, request: CreateTopic, defaults: ClusterDefaults): TopicDecision {
  const nameError = topicNameError(request.name);
  return nameError === undefined
    ? decideCreateTopic(image, request, defaults)
    : failed({ error: 'invalid-topic', message: nameError });
}

/**
 * Creates an internal topic, whose name is reserved and rejected by `createTopic`. It ignores `default.replication.factor`:
 * if that exceeded the number of nodes, no consumer group would work.
 */
export function createInternalTopic(image: Image, request: CreateTopic, defaults: ClusterDefaults): TopicDecision {
  assert(isInternalTopic(request.name), () => `${request.name} is not an internal topic`);
  return decideCreateTopic(image, request, { ...defaults, replicationFactor: undefined });
}

function decideCreateTopic(image: Image, request: CreateTopic, defaults: ClusterDefaults): TopicDecision {
  const { name, topicId, assignments } = request;
  const partitions = assignments?.length ?? request.partitions ?? defaults.partitions;
  const replicationFactor =
    assignments?.[0]?.length ??
    request.replicationFactor ??
    defaults.replicationFactor ??
    automaticReplicationFactor(image.nodes.values());
  if (image.byName.has(name)) return failed({ error: 'topic-exists', message: `Topic '${name}' already exists.` });
  const collision = image.collisions.get(collisionKey(name) ?? '');
  if (collision !== undefined) {
    return failed({
      error: 'invalid-topic',
      message: `Topic '${name}' collides with existing topic: ${collision}. The characters '.' and '_' are treated as equal.`,
    });
  }
  const configs = checkTopicConfigs(request.configs);
  // An invalid placement is reported before invalid configs.
  const topic = { topicId, name, configs: configs.ok ? configs.value : {}, partitions: [] };
  const placed = placePartitions(image, topic, { partitions, replicationFactor, assignments }, defaults);
  if (!placed.ok) return placed;
  if (!configs.ok) return failed({ error: 'invalid-config', message: configs.error });
  const conflict = topicConfigsConflict(configs.value, image.topicDefaults);
  if (conflict !== undefined) return failed({ error: 'invalid-config', message: conflict });
  const unsupported = checkTopicLimits(image, topic, {}, defaults);
  if (unsupported !== undefined) return failed(unsupported);
  if (image.topics.has(topicId) || image.deleted.has(topicId))
    return failed({ error: 'internal', message: `topic ID ${topicId} is already in use` });
  return ok({
    records: [
      { type: 'topic-created', topicId, name, partitions, settings: settingsOf(configs.value, image.topicDefaults) },
      { type: 'topic-configs-set', topicId, configs: configs.value },
      placed.value,
    ],
    response: { topicId },
  });
}

/**
 * The configs of a service topic. They override every default of the cluster that could lose a service's state.
 * ts/services/state-topic.ts relies on the values of `min.compaction.lag.ms` and `delete.retention.ms`.
 */
const configs = {
  'cleanup.policy': 'compact',
  'min.compaction.lag.ms': '60000',
  'delete.retention.ms': '86400000',
  'segment.bytes': String(16 << 20),
  durability: 'fsync',
  'unclean.leader.election.enable': 'false',
};

function createServiceTopic(
  image: Image,
  request: Pick<CreateTopic, 'name' | 'topicId' | 'replicationFactor'>,
  defaults: ClusterDefaults,
): TopicDecision {
  if (!isServiceTopic(request.name)) return failed({ error: 'invalid-topic', message: `${request.name} is not a service topic` });
  return createInternalTopic(image, { ...request, partitions: 1, configs }, defaults);
}
