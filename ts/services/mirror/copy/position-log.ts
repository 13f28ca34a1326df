// The positions of aggregating mirrors, in a compacted topic that is written in the same transactions as their records.
// Group offsets would expire while a partition is idle, and its records would then be copied again.

import { json, text } from '@millrace/client';
import { rethrow } from '@millrace/client/internal/core/invalid-records';
import { fetch } from '@millrace/client/low-level';
import { mirrorIdPrefix, mirrorPositionsTopic } from '@millrace/protocol/admin/mirror';
import type { ServiceContext } from '../../service.js';
import { localOffset } from '../local-logs.js';
import { type CopiedPartition, type PartitionState, startOffsetOf } from '../store.js';
import type { Position } from './cursor.js';

interface StoredPosition extends Position {
  readonly copyId: string;
  readonly restartCount: number | undefined;
}

const address = { topic: mirrorPositionsTopic, partition: 0 };
const configs = { 'cleanup.policy': 'compact', 'segment.bytes': String(8 * 2 ** 20), durability: 'fsync' };
const readTimeoutMs = 60_000;

/** The key of a partition's position, and the transactional ID that writes it. */
export const positionKeyOf = ({ copy, topic, partition }: CopiedPartition) =>
  `${mirrorIdPrefix}${copy.sourceClusterId}/${topic}/${partition}`;

export function positionRecord(target: CopiedPartition, { restart }: PartitionState, position: Position) {
  const value: StoredPosition = { ...position, copyId: target.copy.id, restartCount: restart?.count };
  return { ...address, key: positionKeyOf(target), value: JSON.stringify(value) };
}

export class PositionLog {
  readonly #ports: Pick<ServiceContext, 'client' | 'cluster' | 'clock' | 'restart'>;
  readonly #positions = new Map<string, StoredPosition | null>();
  #offset = 0;
  #topicId: string | undefined;
  #reading: Promise<void> | undefined;

  constructor(ports: Pick<ServiceContext, 'client' | 'cluster' | 'clock' | 'restart'>) {
    this.#ports = ports;
  }

  async createTopic(): Promise<void> {
    await this.#ports.client.admin.ensureTopic(address.topic, { partitions: 1, configs });
  }

  /** Reads to the high watermark. The last stable offset would not do: an open transaction can hide a later, committed one. */
  async catchUp(): Promise<void> {
    const { client, cluster, clock, restart } = this.#ports;
    const topicId = cluster.view.topic(address.topic)?.topicId;
    this.#topicId ??= topicId;
    if (topicId !== this.#topicId) restart(`${address.topic} was deleted, so aggregating mirrors start over`);
    const deadlineMs = clock.monotonicMs() + readTimeoutMs;
    const end = await localOffset(client.admin, address, 'end');
    while (this.#offset < end) {
      if (clock.monotonicMs() > deadlineMs)
        throw new Error(`a transaction is holding up ${address.topic}; see millrace txn list`);
      this.#reading ??= this.#read().finally(() => {
        this.#reading = undefined;
      });
      await this.#reading;
    }
  }

  /** The position as of the last `catchUp`. */
  get(target: CopiedPartition, state: PartitionState): Position {
    const stored = this.#positions.get(positionKeyOf(target));
    const isCurrent = stored?.copyId === target.copy.id && stored.restartCount === state.restart?.count;
    return isCurrent ? stored : { offset: startOffsetOf(target, state) };
  }

  async #read(): Promise<void> {
    const options = { ...address, offset: this.#offset, minBytes: 1, maxWaitMs: 500, keyDeserializer: text.deserialize };
    const { records, next } = await fetch(this.#ports.client, { ...options, onError: rethrow });
    for (const { key, value } of records)
      if (key?.startsWith(mirrorIdPrefix)) this.#positions.set(key, json.deserialize<StoredPosition | null>(value));
    this.#offset = next.offset;
  }
}
