import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { findCoordinator } from '@millrace/protocol/kafka/schema/group-admin';
import { offsetCommit } from '@millrace/protocol/kafka/schema/offsets';
import { alterShareGroupOffsets } from '@millrace/protocol/kafka/schema/share-offsets';
import { createTopics } from '@millrace/protocol/kafka/schema/topics';
import { initProducerId } from '@millrace/protocol/kafka/schema/transactions';
import { vi } from 'vitest';
import { untilSettled } from '../kafka/cluster.js';
import type { KafkaSocket } from '../kafka/socket.js';
import { throwOnError } from './kafka-acls.js';
import { commitOf, type NamedTopic, produceTo, type Resources, shareOffsetOf } from './kafka-cases.js';

/** Repeats a request until it succeeds, because new topics and coordinators take a moment. */
const untilDone = (send: () => Promise<unknown>) => vi.waitFor(async () => throwOnError(await send()), untilSettled);

/** Creates a topic with one partition and one record, on a broker that is alone. */
export async function createFilledTopic(admin: KafkaSocket, name: string): Promise<NamedTopic> {
  const topics = [{ name, numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }];
  const [created] = throwOnError(await admin.request(createTopics, 7, { topics })).topics;
  if (created === undefined) throw new Error(`the response has no topic ${name}`);
  const topic = { name, topicId: created.topicId };
  await untilDone(() => admin.request(produce, 12, produceTo(topic)));
  return topic;
}

/** Creates resources whose names start with the prefix. No name contains another. */
export async function createResources(admin: KafkaSocket, prefix: string): Promise<Resources> {
  const topic = await createFilledTopic(admin, `${prefix}orders`);
  const resources: Resources = {
    topic,
    group: `${prefix}billing`,
    consumerGroup: `${prefix}shipping`,
    shareGroup: `${prefix}workers`,
    transactionalId: `${prefix}payments`,
    doomedTopics: [await createFilledTopic(admin, `${prefix}old-1`), await createFilledTopic(admin, `${prefix}old-2`)],
    doomedGroup: `${prefix}retired`,
    newTopics: [`${prefix}new-1`, `${prefix}new-2`],
  };
  const { group, doomedGroup, shareGroup, transactionalId } = resources;
  for (const keyType of [0, 1]) await untilDone(() => admin.request(findCoordinator, 4, { keyType, coordinatorKeys: [group] }));
  for (const groupId of [group, doomedGroup]) await untilDone(() => admin.request(offsetCommit, 9, commitOf(groupId, topic)));
  await untilDone(() => admin.request(initProducerId, 4, { transactionalId, transactionTimeoutMs: 10_000 }));
  await untilDone(() => admin.request(alterShareGroupOffsets, 0, shareOffsetOf(shareGroup, topic.name)));
  return resources;
}
