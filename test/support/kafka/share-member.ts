import type { TopicId } from '@millrace/protocol/ids';
import type { Encodable } from '@millrace/protocol/kafka/field';
import { shareAcknowledge, shareFetch, shareGroupHeartbeat } from '@millrace/protocol/kafka/schema/share-groups';
import { type AcknowledgeType, acknowledgeTypes } from '@millrace/protocol/shares';
import { expect } from 'vitest';
import { recordsIn } from '../gateway/transactional-batches.js';
import { eventually } from './cluster.js';
import { KafkaSocket } from './socket.js';
import { errorName } from './transactions.js';

type FetchRequest = Encodable<(typeof shareFetch)['request']['fields']>;

/** Joins or leaves a share group, and waits while its coordinator loads. */
export async function shareHeartbeat(coordinator: KafkaSocket, groupId: string, memberEpoch: 0 | -1, topic: string) {
  const request = { groupId, memberId: 'member', memberEpoch, subscribedTopicNames: memberEpoch === 0 ? [topic] : null };
  let response = await coordinator.request(shareGroupHeartbeat, 1, request);
  await eventually(async () => {
    if (response.errorCode !== 0) response = await coordinator.request(shareGroupHeartbeat, 1, request);
    expect(errorName(response.errorCode)).toBe('NONE');
  });
  return response;
}

/** The acknowledgement of consecutive offsets in one partition, with one type for each. */
export function acknowledging(topicId: TopicId, firstOffset: number, types: readonly AcknowledgeType[], partitionIndex = 0) {
  const codes = types.map((type) => acknowledgeTypes.indexOf(type));
  const acknowledgementBatches = [{ firstOffset, lastOffset: firstOffset + types.length - 1, acknowledgeTypes: codes }];
  return [{ topicId, partitions: [{ partitionIndex, acknowledgementBatches }] }];
}

/** A share session made of raw requests, on a connection of its own. */
export class RawShareSession {
  readonly socket: KafkaSocket;
  readonly #member: { readonly groupId: string; readonly memberId: string };
  readonly #topics: FetchRequest['topics'];
  epoch = 0;

  private constructor(socket: KafkaSocket, groupId: string, memberId: string, topics: FetchRequest['topics']) {
    this.socket = socket;
    this.#member = { groupId, memberId };
    this.#topics = topics;
  }

  static async open(address: string, groupId: string, memberId: string, topicId: TopicId, partitions = [0]) {
    const topics = [
      { topicId, partitions: partitions.map((partitionIndex) => ({ partitionIndex, acknowledgementBatches: [] })) },
    ];
    return new RawShareSession(await KafkaSocket.open(address), groupId, memberId, topics);
  }

  fetch(overrides: Partial<FetchRequest> = {}) {
    const limits = { maxWaitMs: 30_000, minBytes: 1, maxRecords: 100, batchSize: 100, shareAcquireMode: 1 };
    const session = { topics: this.epoch === 0 ? this.#topics : [], forgottenTopicsData: [] };
    const shareSessionEpoch = overrides.shareSessionEpoch ?? this.epoch++;
    return this.socket.request(shareFetch, 2, { ...this.#member, ...limits, ...session, ...overrides, shareSessionEpoch });
  }

  /** Returns each acquired offset as VALUE/DELIVERY_COUNT, and each error by its name. */
  async deliveries(overrides: Partial<FetchRequest> = {}): Promise<readonly (string | undefined)[]> {
    const { errorCode, responses } = await this.fetch(overrides);
    if (errorCode !== 0) return [errorName(errorCode)];
    return responses
      .flatMap(({ partitions }) => partitions)
      .flatMap(({ errorCode, acknowledgeErrorCode, records, acquiredRecords }) => {
        const values = new Map(recordsIn(records ?? new Uint8Array(0)).map(({ offset, value }) => [offset, value]));
        const acquired = acquiredRecords.flatMap(({ firstOffset, lastOffset, deliveryCount }) =>
          Array.from({ length: lastOffset - firstOffset + 1 }, (_, at) => `${values.get(firstOffset + at)}/${deliveryCount}`),
        );
        return [...[errorCode, acknowledgeErrorCode].filter((code) => code !== 0).map(errorName), ...acquired];
      });
  }

  /** Returns the name of the request's error, or else that of its first partition. */
  async acknowledge(topics: FetchRequest['topics'], shareSessionEpoch = this.epoch++): Promise<string | undefined> {
    const { errorCode, responses } = await this.socket.request(shareAcknowledge, 2, {
      ...this.#member,
      shareSessionEpoch,
      topics,
    });
    return errorName(errorCode || (responses[0]?.partitions[0]?.errorCode ?? 0));
  }
}
