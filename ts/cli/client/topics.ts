import { type Client, MillraceError, type TopicDescription, UnknownTopicError } from '@millrace/client';
import { suggestion } from '@millrace/common/nearest';

/** Describes an existing topic. If it does not exist, throws an error that suggests the closest name. */
export async function existingTopic(client: Client, name: string): Promise<TopicDescription> {
  const [topic] = await client.admin.listTopics([name]);
  return topic ?? throwUnknownTopic(client, name);
}

/** Like `existingTopic`, but lets the node auto-create the topic. */
export async function getOrCreateTopic(client: Client, name: string): Promise<TopicDescription> {
  return (await client.admin.ensureTopic(name)) ?? throwUnknownTopic(client, name);
}

/** Runs a request and adds a name suggestion to an unknown-topic error. */
export async function withTopicSuggestion<T>(client: Client, name: string, request: () => Promise<T>): Promise<T> {
  try {
    return await request();
  } catch (error) {
    if (error instanceof MillraceError && error.code === 'unknown-topic') return throwUnknownTopic(client, name);
    throw error;
  }
}

async function throwUnknownTopic(client: Client, name: string): Promise<never> {
  const others = (await client.admin.listTopics()).map((topic) => topic.name);
  const near = suggestion(name, others);
  const next = `create it with millrace topic create ${name}, or see millrace topic list`;
  const advice = near === '' ? `; ${next}` : `${near} (${next})`;
  throw new UnknownTopicError('unknown-topic', `topic '${name}' does not exist${advice}`);
}

/** Returns `partition` if the topic has it, and throws otherwise. */
export function checkedPartition(topic: TopicDescription, partition: number): number {
  const { length } = topic.partitions;
  if (partition < length) return partition;
  const range = length === 1 ? 'it only has partition 0' : `it has partitions 0 to ${length - 1}`;
  throw new UnknownTopicError('unknown-partition', `topic '${topic.name}' has no partition ${partition}: ${range}`);
}
