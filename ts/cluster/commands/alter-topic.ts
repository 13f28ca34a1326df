// The controller commands that change an existing topic: altering its configs, adding partitions and deleting it. Each is a pure
// function that checks a request against the *image* (the cluster's metadata in memory), and returns the records to commit.

import { failed, ok, type Result } from '@millrace/common/result';
import { targetReplicas } from '@millrace/protocol/admin/reassignment';
import type { TopicId } from '@millrace/protocol/ids';
import { auditTopic, isInternalTopic } from '@millrace/protocol/internal-topics';
import {
  checkTopicConfigs,
  effectiveConfig,
  isStateTopic,
  listOf,
  storedKey,
  type TopicConfigs,
  type TopicDefaults,
  topicConfigs,
  topicConfigsConflict,
  unknownConfig,
} from '@millrace/protocol/topic-config';
import type { ConfigChange } from '../../model/config/topic-changes.js';
import { copiedConfigs, isMirror, settingsOf } from '../../model/config/topic-settings.js';
import { array, number, object, optional, type TypeOf, text, topicId, typed } from '../../rpc/schema.js';
import type { Image, TopicImage } from '../metadata/image.js';
import { configChange, once, repeatable } from './command.js';
import {
  areSameValues,
  type ClusterDefaults,
  clientTopicOfName,
  type Decision,
  type TopicDecision,
  topicOfName,
} from './decision.js';
import { PartitionChanges } from './partition-changes.js';
import { placePartitions } from './place.js';
import { checkTopicLimits, type NodeFeatures } from './topic-limits.js';

export interface AlterTopic extends ConfigChange {
  readonly name: string;
}

const newPartitions = object({
  name: text,
  /** The new total number of partitions. */
  partitions: number,
  /** Replica assignments for the new partitions only. */
  assignments: optional(array(array(number))),
});

const topicDeletion = object({
  name: text,
  /** Guards against deleting a newer topic that has reused the name. */
  topicId: optional(topicId),
});

export const alterTopicCommands = {
  alterTopic: once(typed<AlterTopic>({ name: text, ...configChange }), (image, body, { defaults }) =>
    alterTopic(image, body, defaults),
  ),
  addPartitions: once(newPartitions, (image, body, { defaults }) => addPartitions(image, body, defaults)),
  deleteTopic: once(topicDeletion, deleteTopic),
  markReadByKey: repeatable(object({ topicId }), markReadByKey),
};

/** Records that a client has looked up a key in the topic. With `key.index=auto`, that turns the topic's key index on. */
function markReadByKey(image: Image, { topicId }: { readonly topicId: TopicId }): Decision<undefined> {
  const topic = image.topics.get(topicId);
  if (topic === undefined) return failed({ error: 'unknown-topic' });
  return ok({ records: topic.isReadByKey ? [] : [{ type: 'topic-changed', topicId, isReadByKey: true }], response: undefined });
}

export function alterTopic(image: Image, request: AlterTopic, node: NodeFeatures = {}): TopicDecision {
  const topic = topicOfName(image, request.name);
  if (!topic.ok) return topic;
  const fixed = isInternalTopic(request.name) ? namesIn(request).find((name) => isFixed(request.name, name)) : undefined;
  if (fixed !== undefined || (isInternalTopic(request.name) && request.resetsOthers === true))
    return failed({
      error: 'invalid-config',
      message: `Cannot alter ${fixed ?? 'the whole configuration'} of internal topic '${request.name}'.`,
    });
  return changeConfigs(image, topic.value, request, node);
}

/** Like `alterTopic`, but may change any config of an internal topic. */
function changeConfigs(image: Image, topic: TopicImage, change: ConfigChange, node: NodeFeatures): TopicDecision {
  const { topicId, configs: current } = topic;
  const changed = changedConfigs(current, change, image.topicDefaults);
  if (!changed.ok) return failed({ error: 'invalid-config', message: changed.error });
  const configs = changed.value;
  if (areSameValues(configs, current)) return ok({ records: [], response: { topicId } });
  // A mirror is a topic that the mirror service copies from another cluster, along with some of its configs. The service would
  // undo a change to one of those within seconds, so it is rejected. The service's own requests pass, because they also set
  // `mirror.link`.
  const isFollowing = isMirror(current) && isMirror(configs) && !Object.hasOwn(change.set, 'mirror.link');
  const copied = isFollowing ? copiedConfigs.link.find((name) => configs[name] !== current[name]) : undefined;
  if (copied !== undefined) {
    const message = `topic '${topic.name}' is a mirror, which takes ${copied} from its source; change it there, or to keep less here, delete the mirror and create it again with --keep`;
    return failed({ error: 'invalid-config', message });
  }
  if (isStateTopic(configs) && !isStateTopic(current) && topic.partitions.length > 1) {
    const message = `topic '${topic.name}' cannot become a state topic, because its keys may be in any partition; create another topic with the kind 'state', and copy the records`;
    return failed({ error: 'invalid-config', message });
  }
  const unsupported = checkTopicLimits(image, { ...topic, configs }, current, node);
  if (unsupported !== undefined) return failed(unsupported);
  const changes = new PartitionChanges(image);
  changes.reconsider({ ...topic, configs });
  return ok({
    records: [
      { type: 'topic-configured', topicId, settings: settingsOf(configs, image.topicDefaults) },
      { type: 'topic-configs-set', topicId, configs },
      ...changes.records,
    ],
    response: { topicId },
  });
}

function changedConfigs(current: TopicConfigs, change: ConfigChange, defaults: TopicDefaults): Result<TopicConfigs, string> {
  const unknown = change.reset.find((name) => storedKey(name) === undefined);
  if (unknown !== undefined) return failed(unknownConfig(unknown));
  const lists = changedLists(current, change, defaults);
  if (!lists.ok) return lists;
  const set = checkTopicConfigs({ ...change.set, ...lists.value });
  if (!set.ok) return set;
  const both = change.reset.find((name) => Object.hasOwn(set.value, storedKey(name) ?? name));
  if (both !== undefined) return failed(`Config ${both} cannot be both set and reset in one request.`);
  const reset = new Set<string | undefined>(change.reset.map(storedKey));
  const kept = change.resetsOthers === true ? [] : Object.entries(current).filter(([key]) => !reset.has(key));
  const configs = { ...Object.fromEntries(kept), ...set.value };
  const conflict = topicConfigsConflict(configs, defaults);
  return conflict === undefined ? ok(configs) : failed(conflict);
}

/**
 * Applies append and subtract operations to list configs. The controller does this so that concurrent changes to one list
 * are not lost.
 */
function changedLists(
  current: TopicConfigs,
  change: ConfigChange,
  topicDefaults: TopicDefaults,
): Result<Readonly<Record<string, string>>, string> {
  const { set, append = {}, subtract = {} } = change;
  const changed: Record<string, string> = {};
  for (const name of [...Object.keys(append), ...Object.keys(subtract)]) {
    const key = storedKey(name);
    if (key === undefined) return failed(unknownConfig(name));
    if (name !== key || topicConfigs[key].type !== 'list')
      return failed(`Config value append or subtract is not allowed for config key: ${name}`);
    if (Object.hasOwn(set, name) || Object.hasOwn(changed, name)) return failed(`Duplicate config key in request: ${name}`);
    const now = listOf(effectiveConfig(current, key, topicDefaults));
    const present = new Set(now);
    const added = (append[name] ?? []).filter((part) => !present.has(part));
    const removed = new Set(subtract[name]);
    changed[name] = [...now.filter((part) => !removed.has(part)), ...added].join(',');
  }
  return ok(changed);
}

/** The configs that an operator may change on an internal topic. Any other could lose its data or block new writes. */
const alterableInternalConfigs: ReadonlySet<string> = new Set([
  'flush.messages',
  'min.insync.replicas',
  'segment.bytes',
  'segment.ms',
  'index.interval.bytes',
  'key.index',
  'leader.replication.throttled.replicas',
  'follower.replication.throttled.replicas',
]);

function namesIn({ set, reset, append = {}, subtract = {} }: ConfigChange): readonly string[] {
  return [...Object.keys(set), ...reset, ...Object.keys(append), ...Object.keys(subtract)];
}

function isFixed(topic: string, name: string): boolean {
  const key = storedKey(name) ?? name;
  // How long audit events are kept is the operator's policy.
  if (topic === auditTopic && (key === 'retention.ms' || key === 'retention.bytes')) return false;
  return !alterableInternalConfigs.has(key);
}

export function addPartitions(image: Image, request: TypeOf<typeof newPartitions>, defaults: ClusterDefaults): TopicDecision {
  const topic = clientTopicOfName(image, request.name);
  if (!topic.ok) return topic;
  const { topicId, partitions, configs } = topic.value;
  if (isStateTopic(configs)) {
    const message = `state topic '${request.name}' cannot gain partitions, because its keys would move; create a larger one, and copy the records`;
    return failed({ error: 'invalid-partitions', message });
  }
  const replicationFactor = partitions[0] === undefined ? 1 : targetReplicas(partitions[0]).length;
  const placed = placePartitions(image, topic.value, { ...request, replicationFactor }, defaults);
  if (!placed.ok) return placed;
  return ok({ records: [{ type: 'topic-grown', topicId, partitions: request.partitions }, placed.value], response: { topicId } });
}

export function deleteTopic(image: Image, request: TypeOf<typeof topicDeletion>): TopicDecision {
  const topic = clientTopicOfName(image, request.name);
  if (!topic.ok) return topic;
  const { topicId } = topic.value;
  if (request.topicId !== undefined && request.topicId !== topicId) return failed({ error: 'stale-topic-id' });
  return ok({ records: [{ type: 'topic-deleted', topicId }], response: { topicId } });
}
