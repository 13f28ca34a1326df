import type { TopicId } from '../../model/ids.js';
import type { TopicConfigs } from '../../model/topic-config.js';
import type { CompleteSettings } from '../../model/topic-settings.js';
import type { Placement } from './records/partitions-placed.js';

/** The metadata of one topic. Immutable: any change replaces it. */
export interface TopicImage {
  readonly topicId: TopicId;
  readonly name: string;
  /** The configs set explicitly on the topic. */
  readonly configs: TopicConfigs;
  /** The log settings derived from the configs, as recovery reads them. */
  readonly settings: CompleteSettings;
  readonly partitions: readonly Placement[];
}

/** The cluster's metadata as of one position in the metadata log. Immutable. */
export interface Image {
  /** Undefined until the first broker of the cluster has started. */
  readonly clusterId: string | undefined;
  readonly topics: ReadonlyMap<TopicId, TopicImage>;
  readonly byName: ReadonlyMap<string, TopicImage>;
  /** Topic names that contain "." or "_", keyed by the name with every "." replaced by "_". Names with the same key collide. */
  readonly collisions: ReadonlyMap<string, ReadonlySet<string>>;
  /** The IDs of deleted topics, which are never reused, with their former names. */
  readonly deleted: ReadonlyMap<TopicId, string>;
  /** Total number of partitions across all topics. */
  readonly partitionsCount: number;
  /** Producer IDs below this value may already be in use. */
  readonly producerIdsEnd: number;
  /** The start count of each node, by node ID. */
  readonly nodes: ReadonlyMap<number, number>;
}

export const emptyImage: Image = {
  clusterId: undefined,
  topics: new Map(),
  byName: new Map(),
  collisions: new Map(),
  deleted: new Map(),
  partitionsCount: 0,
  producerIdsEnd: 0,
  nodes: new Map(),
};

/** Returns the name's key in the collision map, or `undefined` if no other name can collide with it. */
export function collisionKey(name: string): string | undefined {
  return /[._]/.test(name) ? name.replaceAll('.', '_') : undefined;
}
