import type { Failure } from '@millrace/protocol/errors';
import type { TopicConfigs } from '@millrace/protocol/topic-config';
import { isReadOnlyTopic, leaderEpochFrom } from '../../model/read-only.js';
import type { Image, TopicImage } from '../metadata/image.js';
import { epochMax } from '../metadata/partition-state.js';

type Topic = Pick<TopicImage, 'name' | 'configs' | 'partitions'>;

/** A read-only topic must be able to become writable again. */
export function checkEpochsLeft(topic: Topic): Failure | undefined {
  const { name, partitions } = topic;
  if (!isReadOnlyTopic(topic)) return undefined;
  if (partitions.every(({ leaderEpoch }) => leaderEpochFrom(leaderEpochFrom(leaderEpoch, true), false) <= epochMax))
    return undefined;
  const message = `Topic '${name}' has been made read-only too often, and has no leader epochs left for that. Use a new topic.`;
  return { error: 'invalid-config', message };
}

/**
 * The most characters in the throttled-replica lists of all topics together. A metadata snapshot must fit in one message between
 * nodes, and these lists are the only topic configs that can be long.
 */
const replicaListsSizeMax = 8 << 20;

function replicaListsSize(configs: TopicConfigs): number {
  const sizeOf = (role: string) => configs[`${role}.replication.throttled.replicas`]?.length ?? 0;
  return sizeOf('leader') + sizeOf('follower');
}

/** Checks a change of one topic's configs against the limit for all topics together. */
export function checkConfigsSize({ topics }: Image, before: TopicConfigs, after: TopicConfigs): Failure | undefined {
  let size = replicaListsSize(after) - replicaListsSize(before);
  if (size <= 0) return undefined;
  for (const { configs } of topics.values()) size += replicaListsSize(configs);
  if (size <= replicaListsSizeMax) return undefined;
  const message = `the lists of throttled replicas of all topics would have ${size} characters, and at most ${replicaListsSizeMax} are allowed; use * or remove unused ones`;
  return { error: 'policy-violation', message };
}
