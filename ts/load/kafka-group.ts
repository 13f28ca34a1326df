// A member of a classic consumer group, which every Kafka-compatible cluster supports. It rebalances eagerly: it stops reading,
// commits, joins again, and continues at the committed offsets.

import { sleep } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { heartbeat, joinGroup, leaveGroup, syncGroup } from '@millrace/protocol/kafka/schema/classic-groups';
import { offsetCommit, offsetFetch } from '@millrace/protocol/kafka/schema/offsets';
import { commitIntervalMs } from './driver.js';
import { BrokerError, Coordinator, codeOf, firstError, type KafkaSession, requestTimeoutMs } from './kafka-session.js';

/** The next offset to read in a partition. */
export interface ReadPosition {
  readonly partition: number;
  fetchOffset: number;
}

export interface Reading {
  readonly positions: readonly ReadPosition[];
  stop(): void;
}

const { REBALANCE_IN_PROGRESS, ILLEGAL_GENERATION, UNKNOWN_MEMBER_ID, MEMBER_ID_REQUIRED } = kafkaErrors;
const rejoinCodes: readonly number[] = [REBALANCE_IN_PROGRESS, ILLEGAL_GENERATION, UNKNOWN_MEMBER_ID, MEMBER_ID_REQUIRED].map(
  ({ code }) => code,
);
/** The session timeout is the default of Kafka's consumer. A rebalance must end before the JoinGroup request times out. */
const timeouts = { sessionTimeoutMs: 45_000, rebalanceTimeoutMs: requestTimeoutMs - 10_000 };

export class GroupMember {
  readonly #session: KafkaSession;
  readonly #coordinator: Coordinator;
  readonly #topic: string;
  readonly #partitions: readonly number[];
  readonly #identity: { readonly groupId: string; memberId: string; generationId: number };
  #hasLeft = false;

  constructor(session: KafkaSession, groupId: string, topic: string, partitions: readonly number[]) {
    this.#session = session;
    this.#coordinator = new Coordinator(session, 'group', groupId);
    this.#topic = topic;
    this.#partitions = partitions;
    this.#identity = { groupId, memberId: '', generationId: -1 };
  }

  /** Calls `read` with each assignment, until the member leaves. */
  async run(read: (from: readonly ReadPosition[]) => Promise<Reading>): Promise<void> {
    while (!this.#hasLeft) {
      try {
        await this.#commitUntilRebalance(await read(await this.#committed(await this.#join())));
      } catch (error) {
        if (!(error instanceof BrokerError && rejoinCodes.includes(error.code))) throw error;
        if (error.code === UNKNOWN_MEMBER_ID.code) this.#identity.memberId = '';
      }
    }
  }

  async leave(): Promise<void> {
    this.#hasLeft = true;
    // A JoinGroup request may be holding the member's own connection.
    await new Coordinator(this.#session, 'group', this.#identity.groupId).request(leaveGroup, [0, 2], this.#identity, codeOf);
  }

  /** Returns the assigned partitions. */
  async #join(): Promise<number[]> {
    const identity = this.#identity;
    const protocols = [{ name: 'roundrobin', metadata: encode(this.#topic, []) }];
    const joining = { ...identity, ...timeouts, protocolType: 'consumer', protocols };
    const { members, generationId } = await this.#coordinator.request(joinGroup, [2, 5], joining, ({ errorCode, memberId }) => {
      identity.memberId ||= memberId;
      return errorCode;
    });
    identity.generationId = generationId;
    // Only the group's leader receives the members.
    const assignments = members.map(({ memberId }, index) => {
      const share = this.#partitions.filter((partition) => partition % members.length === index);
      return { memberId, assignment: encode(this.#topic, [share.length, ...share]) };
    });
    const synced = await this.#coordinator.request(syncGroup, [1, 3], { ...identity, assignments }, codeOf);
    const numbers = Buffer.from(synced.assignment).subarray(topicAt + this.#topic.length);
    return Array.from({ length: numbers.readInt32BE() }, (_, index) => numbers.readInt32BE(4 + 4 * index));
  }

  async #committed(partitionIndexes: number[]): Promise<ReadPosition[]> {
    const request = { groupId: this.#identity.groupId, topics: [{ name: this.#topic, partitionIndexes }] };
    const { topics } = await this.#coordinator.request(
      offsetFetch,
      [3, 7],
      request,
      (response) => response.errorCode || firstError(response.topics[0]?.partitions),
    );
    return (topics[0]?.partitions ?? []).map((each) => ({
      partition: each.partitionIndex,
      fetchOffset: Math.max(0, each.committedOffset),
    }));
  }

  async #commitUntilRebalance(reading: Reading): Promise<void> {
    try {
      for (let isStable = true; isStable && !this.#hasLeft;) {
        await sleep(systemClock, commitIntervalMs);
        const beat = await this.#coordinator.request(heartbeat, [1, 3], this.#identity, ({ errorCode }) =>
          errorCode === REBALANCE_IN_PROGRESS.code ? 0 : errorCode,
        );
        isStable = beat.errorCode === 0;
        if (!isStable) reading.stop();
        const partitions = reading.positions.map(({ partition, fetchOffset }) => ({
          partitionIndex: partition,
          committedOffset: fetchOffset,
          committedMetadata: null,
        }));
        const request = {
          ...this.#identity,
          generationIdOrMemberEpoch: this.#identity.generationId,
          topics: [{ name: this.#topic, partitions }],
        };
        await this.#coordinator.request(offsetCommit, [5, 8], request, ({ topics }) => firstError(topics[0]?.partitions));
      }
    } finally {
      reading.stop();
    }
  }
}

/** The position of the topic's name, after an int16 version, an int32 number of topics and the int16 length of the name. */
const topicAt = 8;

/** Version 0 of a subscription to one topic, or with `numbers` of an assignment. Both end with empty user data. */
function encode(topic: string, numbers: readonly number[]): Uint8Array {
  const bytes = Buffer.alloc(topicAt + topic.length + 4 * numbers.length + 4);
  bytes.writeInt32BE(1, 2);
  bytes.writeInt16BE(topic.length, 6);
  bytes.write(topic, topicAt);
  for (const [index, number] of numbers.entries()) bytes.writeInt32BE(number, topicAt + topic.length + 4 * index);
  return bytes;
}
