// The methods of `Admin` that use the WebSocket messages of producers and consumers. They have no REST route.

import type { ClientMessage, MetadataRequest } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import {
  aCount,
  aName,
  checkArgument,
  checkOptions,
  checkPartition,
  checkTopicName,
  partitionNumbers,
} from '../core/arguments.js';
import { sendChange } from '../core/changes.js';
import type { Body } from '../core/connection/connection.js';
import { type IsolationOption, isolationShape } from '../core/consumer/isolation.js';
import { type ListedOffset, listOffsets } from '../core/consumer/lookups.js';
import type { Positions, StartPosition } from '../core/consumer/positions.js';
import { type Context, withRetries } from '../core/context.js';
import { topicShape } from '../core/declaration.js';
import { type TopicDescription, topicOf } from '../core/descriptions.js';
import type { MillraceError } from '../core/errors.js';
import { type ConsumedOffsets, fetchStableOffsets, pendingOffsets } from '../core/group/offsets.js';
import {
  type FetchBatchesOptions,
  fetchBatchesRequest,
  type ImportOptions,
  importRequest,
  type OpenTransaction,
  type StoredBatches,
  storedBatchesOf,
} from '../core/stored-batches.js';
import { isDeclared, type Topic, type TopicSettings } from '../core/topic.js';
import { contradiction, newTopicOf } from '../core/topic-creation.js';

export async function findTopics(context: Context, timeoutMs: number, metadata: Draft<MetadataRequest>) {
  const { topics } = await withRetries(context, timeoutMs, (ms) => context.connection.call({ metadata }, 'metadata', ms));
  return topics.map(topicOf);
}

export type DataPathMethods = ReturnType<typeof dataPathMethods>;

export function dataPathMethods(context: Context, timeoutMs: number) {
  const { connection, recentTopics } = context;
  const change = <Name extends Body>(body: Draft<ClientMessage>, responseType: Name) =>
    sendChange(context, body, responseType, timeoutMs);
  const queryTopic = <T>(topic: string, request: (timeoutMs: number) => Promise<T>) =>
    withRetries(context, timeoutMs, (ms) => recentTopics.request(topic, () => request(ms)));
  return {
    /**
     * Describes a topic, first creating it if it does not exist. An existing topic is left unchanged. Given a declaration or a
     * `kind`, this rejects if the topic has fewer partitions, or would keep other records. Given only a name, it relies on
     * auto-creation, and resolves to undefined if the node has that turned off.
     */
    async ensureTopic(topic: Topic, options?: TopicSettings): Promise<TopicDescription | undefined> {
      const name = checkTopicName('ensureTopic', topic);
      if (options !== undefined) checkOptions('ensureTopic', options, topicShape);
      const hasKind = isDeclared(topic) || options?.kind !== undefined;
      const isAutomatic = !hasKind && options === undefined;
      const [found] = await findTopics(context, timeoutMs, { topics: [name], createMissing: isAutomatic });
      if (found !== undefined && isAutomatic) recentTopics.add(name);
      if (isAutomatic || (found !== undefined && !hasKind)) return found;
      const wanted = newTopicOf(topic, options);
      if (found === undefined) {
        const created = await change({ createTopic: wanted }, 'createTopic').catch((error: MillraceError) => {
          // Another client may have created it after the lookup above.
          if (error.code !== 'topic-exists') throw error;
        });
        recentTopics.add(name);
        if (created !== undefined) return topicOf(created.topic);
      }
      const existing = await queryTopic(name, (ms) => connection.call({ describeTopic: { name } }, 'describeTopic', ms));
      const description = topicOf(existing.topic);
      const error = hasKind && contradiction(wanted, description, existing.configs);
      if (error) throw error;
      return description;
    },

    /** Deletes a partition's records below `offset`. */
    async deleteRecords(given: Topic, partition: number, offset: number): Promise<void> {
      const topic = checkPartition('deleteRecords', given, partition);
      checkArgument('deleteRecords', 'offset', offset, aCount);
      await change({ deleteRecords: { topic, partition, offset } }, 'deleteRecords');
    },

    /**
     * Appends batches at their own offsets to a topic with `read.only=true`. If the log does not end at `expectedEndOffset`, it
     * fails with `offset-conflict` and stores nothing. After any other failure, some of the first batches may have been stored.
     */
    async importBatches(options: ImportOptions): Promise<{ readonly endOffset: number }> {
      const body = { importBatches: importRequest(options) };
      const { endOffset } = await connection.call(body, 'importBatches', timeoutMs);
      return { endOffset };
    },

    /** Reads batches exactly as they are stored, including markers and aborted batches. */
    async fetchBatches(options: FetchBatchesOptions): Promise<StoredBatches> {
      const body = { fetch: fetchBatchesRequest(options) };
      const { maxWaitMs = 0 } = options;
      const reply = await queryTopic(body.fetch.topic, (ms) => connection.call(body, 'fetch', ms + maxWaitMs));
      return storedBatchesOf(reply, body.fetch);
    },

    /** Lists a partition's transactions that have no marker yet, including imported ones. If there are very many, only some. */
    async listOpenTransactions(given: Topic, partition: number): Promise<readonly OpenTransaction[]> {
      const topic = checkPartition('listOpenTransactions', given, partition);
      const body = { listOpenTransactions: { topic, partition } };
      const reply = await queryTopic(topic, (ms) => connection.call(body, 'listOpenTransactions', ms));
      return reply.transactions.map(({ producerId, producerEpoch, firstOffset }) => ({ producerId, producerEpoch, firstOffset }));
    },

    /** Resolves `from` to an offset in each of the given partitions, or in all partitions if none are given. */
    async listOffsets(
      given: Topic,
      from: StartPosition,
      partitions: readonly number[] = [],
      options: IsolationOption = {},
    ): Promise<readonly ListedOffset[]> {
      const topic = checkTopicName('listOffsets', given);
      checkArgument('listOffsets', 'partitions', partitions, partitionNumbers);
      checkOptions('listOffsets', options, isolationShape);
      return listOffsets(context, topic, from, partitions, options);
    },

    /** Returns a consumer group's committed offsets. Waits for any open transaction that has offsets of the group. */
    async fetchOffsets(groupId: string): Promise<Positions> {
      checkArgument('fetchOffsets', 'groupId', groupId, aName);
      return fetchStableOffsets(context, timeoutMs, groupId);
    },

    /** Stores exact offsets for a group, which need not exist. Fails with `non-empty-group` if the group has members. */
    async commitOffsets(groupId: string, offsets: ConsumedOffsets['offsets']): Promise<void> {
      await change({ commitOffsets: pendingOffsets({ groupId, offsets }, 'commitOffsets') }, 'commitOffsets');
    },

    /** Returns the round-trip time of an empty request, in milliseconds. */
    async ping(): Promise<number> {
      const startedAt = context.clock.monotonicMs();
      await connection.call({ ping: {} }, 'pong', timeoutMs);
      return context.clock.monotonicMs() - startedAt;
    },
  };
}
