// The ways to identify a topic or partition, by topic ID or by name, and the conversions between an ID's 16 bytes and its text.

/** A topic's unique ID, as 32 hexadecimal digits. It is never reused, even after the topic is deleted. */
export type TopicId = string & { readonly brand: 'topic-id' };

const pattern = /^[0-9a-f]{32}$/;

export function isTopicId(value: string): value is TopicId {
  return pattern.test(value);
}

/** The latest conversion. The SDK needs the ID of each push several times, and most pushes repeat it. */
const latest = { bytes: new Uint8Array(16), id: '0'.repeat(32) };

export function topicIdOf(bytes: Uint8Array): TopicId | undefined {
  if (bytes.length !== 16) return undefined;
  let sameCount = 0;
  while (sameCount < 16 && bytes[sameCount] === latest.bytes[sameCount]) sameCount++;
  if (sameCount < 16) {
    latest.bytes.set(bytes);
    latest.id = '';
    for (const byte of bytes) latest.id += byte.toString(16).padStart(2, '0');
  }
  return latest.id as TopicId;
}

export function topicIdBytes(id: TopicId): Uint8Array {
  return Uint8Array.from({ length: 16 }, (_, index) => Number.parseInt(id.slice(index * 2, index * 2 + 2), 16));
}

export interface PartitionName {
  readonly topicId: TopicId;
  readonly partition: number;
}

export interface TopicPartition {
  readonly topic: string;
  readonly partition: number;
}

/** Kafka's notation for a partition, such as `orders-3`. It also serves as a key in maps. */
export const partitionKey = ({ topic, partition }: TopicPartition) => `${topic}-${partition}`;

/** A key for maps that tells a partition from that of a deleted topic with the same name. */
export const partitionIdKey = ({ topicId, partition }: PartitionName) => `${topicId}-${partition}`;
