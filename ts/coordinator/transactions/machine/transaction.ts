import type { TransactionState } from '@millrace/protocol/admin/transaction-status';
import type { TopicPartition } from '@millrace/protocol/ids';
import type { ProducerIdentity } from '@millrace/protocol/records/marker';
import type { TransactionVersion } from '../../../model/ports.js';

/** No producer ID, epoch or start time. */
export const none = -1;
/** The highest epoch that a producer is given. One more fits in an int16, so that every producer can be fenced. */
export const producerEpochMax = 32_766;

/** Partition numbers by topic name. */
export type PartitionSet = ReadonlyMap<string, ReadonlySet<number>>;

export const noPartitions: PartitionSet = new Map();

/** The state of one transactional ID, which is also one record of `__transaction_state`. Immutable. */
export interface Transaction extends ProducerIdentity {
  readonly state: TransactionState;
  readonly timeoutMs: number;
  readonly partitions: PartitionSet;
  /** Wall-clock times. */
  readonly startedMs: number;
  readonly updatedMs: number;
  /**
   * The transaction protocol (KIP-890) of the last change: 0 is the classic one, and 2 raises the epoch when a transaction ends.
   */
  readonly transactionVersion: TransactionVersion;
  /** The producer ID that the current one replaced. */
  readonly previousProducerId: number;
  /** The producer ID that replaces the current one once the markers are written, because its epochs are used up. */
  readonly nextProducerId: number;
  /**
   * The epoch before the last increase, if its holder may still claim the current one: it asked for the increase, or its
   * transaction timed out. `none` if it was fenced, and from the start of the next transaction.
   */
  readonly lastProducerEpoch: number;
}

export function isPrepared({ state }: Transaction): boolean {
  return state === 'PrepareCommit' || state === 'PrepareAbort';
}

/** Whether no transaction is open or being completed. */
export function isIdle(transaction: Transaction): boolean {
  return transaction.state !== 'Ongoing' && !isPrepared(transaction);
}

/** The identity that the producer's next request must carry. */
export function identityOf({ producerId, producerEpoch, nextProducerId }: Transaction): ProducerIdentity {
  return nextProducerId === none ? { producerId, producerEpoch } : { producerId: nextProducerId, producerEpoch: 0 };
}

export function isCurrent(transaction: Transaction, producer: ProducerIdentity): boolean {
  const { producerId, producerEpoch } = identityOf(transaction);
  return producer.producerId === producerId && producer.producerEpoch === producerEpoch && producerEpoch <= producerEpochMax;
}

/** Whether `producer` has missed the last increase of its epoch, and may be told the new one. */
export function isPredecessor(transaction: Transaction, producer: ProducerIdentity): boolean {
  const { producerId, producerEpoch, previousProducerId, lastProducerEpoch } = transaction;
  if (lastProducerEpoch === none || producer.producerEpoch !== lastProducerEpoch) return false;
  return producer.producerId === (producerEpoch === 0 ? previousProducerId : producerId);
}

export function hasPartition(partitions: PartitionSet, { topic, partition }: TopicPartition): boolean {
  return partitions.get(topic)?.has(partition) === true;
}

export function withPartitions(partitions: PartitionSet, added: readonly TopicPartition[]): PartitionSet {
  const all = new Map(Array.from(partitions, ([topic, numbers]) => [topic, new Set(numbers)]));
  for (const { topic, partition } of added) all.set(topic, (all.get(topic) ?? new Set<number>()).add(partition));
  return all;
}

export function listPartitions(partitions: PartitionSet): readonly TopicPartition[] {
  return [...partitions].flatMap(([topic, numbers]) => Array.from(numbers, (partition) => ({ topic, partition })));
}

/** An upper bound for the bytes that the partitions take in a record. Topic names are ASCII. */
export function sizeOfPartitions(partitions: PartitionSet): number {
  let size = 0;
  for (const [topic, numbers] of partitions) size += topic.length + 8 + 4 * numbers.size;
  return size;
}
