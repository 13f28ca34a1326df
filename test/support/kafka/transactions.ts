import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { findCoordinator } from '@millrace/protocol/kafka/schema/group-admin';
import { describeTransactions } from '@millrace/protocol/kafka/schema/transaction-admin';
import { addPartitionsToTxn, endTxn, initProducerId } from '@millrace/protocol/kafka/schema/transactions';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { attributeBits, BatchHeader } from '@millrace/protocol/records/header';
import { expect } from 'vitest';
import { eventually, type KafkaCluster } from './cluster.js';

export type Flow = 'classic' | 'KIP-890';

/** Partition 0 of a topic, and the node that leads it. */
export interface Target {
  readonly name: string;
  readonly leader: number;
}

export function errorName(code: number | undefined): string | undefined {
  return code === 0 ? 'NONE' : Object.entries(kafkaErrors).find(([, each]) => each.code === code)?.[0];
}

const retriable = /^(NOT_COORDINATOR|COORDINATOR_|CONCURRENT_TRANSACTIONS|UNKNOWN_TOPIC_OR_PARTITION|NOT_ENOUGH_REPLICAS$)/;

/** Repeats a request while it fails with an error that every client retries. Returns the name of the final error. */
async function untilFinal(request: () => Promise<number | undefined>): Promise<string | undefined> {
  let name: string | undefined;
  await eventually(async () => {
    name = errorName(await request());
    expect(name).not.toMatch(retriable);
  });
  return name;
}

/** A transactional producer made of raw requests. Each batch holds one record, whose value is one byte. */
export class RawProducer {
  identity = { producerId: -1, producerEpoch: -1 };
  readonly transactionalId: string;
  readonly #cluster: KafkaCluster;
  readonly #isClassic: boolean;
  #sequences = new Map<string, number>();

  constructor(cluster: KafkaCluster, transactionalId: string, flow: Flow) {
    this.#cluster = cluster;
    this.transactionalId = transactionalId;
    this.#isClassic = flow === 'classic';
  }

  static async start(cluster: KafkaCluster, transactionalId: string, flow: Flow, timeoutMs?: number): Promise<RawProducer> {
    const producer = new RawProducer(cluster, transactionalId, flow);
    expect(await producer.init(timeoutMs)).toBe('NONE');
    return producer;
  }

  /** A copy that keeps the present epoch and sequence numbers, to send the requests that the network has held back. */
  snapshot(): RawProducer {
    const copy = new RawProducer(this.#cluster, this.transactionalId, this.#isClassic ? 'classic' : 'KIP-890');
    copy.identity = this.identity;
    copy.#sequences = new Map(this.#sequences);
    return copy;
  }

  async coordinator(): Promise<number> {
    const request = { keyType: 1, coordinatorKeys: [this.transactionalId] };
    let nodeId = -1;
    await eventually(async () => {
      nodeId =
        (await this.#cluster.request(Math.min(...this.#cluster.running), findCoordinator, request)).coordinators[0]?.nodeId ?? -1;
      expect(this.#cluster.running).toContain(nodeId);
    });
    return nodeId;
  }

  init(transactionTimeoutMs = 60_000, version = 5) {
    return untilFinal(async () => {
      const request = { transactionalId: this.transactionalId, transactionTimeoutMs, ...this.identity };
      return this.#adopt(await this.#cluster.request(await this.coordinator(), initProducerId, request, version));
    });
  }

  add({ name }: Target, version = 3) {
    const request = {
      v3AndBelowTransactionalId: this.transactionalId,
      v3AndBelowProducerId: this.identity.producerId,
      v3AndBelowProducerEpoch: this.identity.producerEpoch,
      v3AndBelowTopics: [{ name, partitions: [0] }],
    };
    return untilFinal(async () => {
      const response = await this.#cluster.request(await this.coordinator(), addPartitionsToTxn, request, version);
      return response.resultsByTopicV3AndBelow[0]?.resultsByPartition[0]?.partitionErrorCode;
    });
  }

  /** The next batch for the target. */
  batchFor({ name }: Target, value: number): Uint8Array {
    const baseSequence = this.#sequences.get(name) ?? 0;
    this.#sequences.set(name, baseSequence + 1);
    const plan = new BatchPlan([{ timestamp: Date.now(), key: null, value: Uint8Array.of(value) }]);
    const batch = new Uint8Array(plan.size);
    const { producerId, producerEpoch } = this.identity;
    plan.write(batch, crc32c, {
      attributes: attributeBits.transactional,
      producerId: BigInt(producerId),
      producerEpoch,
      baseSequence,
    });
    return batch;
  }

  /** Sends one Produce request, before this returns. */
  async sendOnce({ name, leader }: Target, records: Uint8Array, version = this.#isClassic ? 11 : 12) {
    const topicData = [{ name, partitionData: [{ index: 0, records }] }];
    const request = { transactionalId: this.transactionalId, acks: -1, timeoutMs: 30_000, topicData };
    return (await this.#cluster.request(leader, produce, request, version)).responses[0]?.partitionResponses[0]?.errorCode;
  }

  /** Sends a record without adding its partition. */
  send(target: Target, value: number, version?: number) {
    const batch = this.batchFor(target, value);
    return untilFinal(() => this.sendOnce(target, batch, version));
  }

  /** Writes a record to each target as a client does, and expects that to succeed. */
  async write(value: number, ...targets: readonly Target[]): Promise<void> {
    for (const target of targets) {
      if (this.#isClassic) expect(await this.add(target)).toBe('NONE');
      expect(await this.send(target, value)).toBe('NONE');
    }
  }

  end(outcome: 'commit' | 'abort', version = this.#isClassic ? 4 : 5) {
    const request = { transactionalId: this.transactionalId, ...this.identity, committed: outcome === 'commit' };
    return untilFinal(async () => this.#adopt(await this.#cluster.request(await this.coordinator(), endTxn, request, version)));
  }

  async describe() {
    const request = { transactionalIds: [this.transactionalId] };
    return (await this.#cluster.request(await this.coordinator(), describeTransactions, request)).transactionStates[0];
  }

  untilState(transactionState: string): Promise<void> {
    return eventually(async () => expect(await this.describe()).toMatchObject({ transactionState }));
  }

  #adopt({ errorCode, producerId, producerEpoch }: RawProducer['identity'] & { readonly errorCode: number }): number {
    if (producerId < 0) return errorCode;
    this.identity = { producerId, producerEpoch };
    this.#sequences.clear();
    return errorCode;
  }
}

/** Reads a partition as a read_committed consumer does, and says whether an open transaction holds it back. */
export async function readCommitted(cluster: KafkaCluster, { name, leader }: Target) {
  const values: number[] = [];
  for (let fetchOffset = 0; ;) {
    const topics = [{ topic: name, partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 1 << 20 }] }];
    const { responses } = await cluster.request(leader, fetch, { maxWaitMs: 0, minBytes: 0, isolationLevel: 1, topics }, 12);
    const read = responses[0]?.partitions[0];
    if (read?.errorCode !== 0) throw new Error(`could not fetch ${name}: ${errorName(read?.errorCode)}`);
    let rest = read.records ?? new Uint8Array(0);
    if (rest.length === 0) return { values, isHeldBack: read.lastStableOffset < read.highWatermark };
    let aborted = read.abortedTransactions ?? [];
    while (rest.length > 0) {
      const parsed = BatchHeader.parse(rest);
      if (!parsed.ok) throw new Error(parsed.error);
      const { producerId, baseOffset, isControl, size } = parsed.value;
      const begun = aborted.filter((each) => BigInt(each.producerId) === producerId && each.firstOffset <= baseOffset);
      if (isControl) aborted = aborted.filter((each) => !begun.includes(each));
      // The record ends with its value and a count of zero headers.
      else if (begun.length === 0) values.push(rest[size - 2] ?? -1);
      fetchOffset = parsed.value.lastOffset + 1;
      rest = rest.subarray(size);
    }
  }
}
