import type { TopicPartition } from '../ids.js';

/** Kafka's names of the states that are stored, in the order of their numbers in the log. */
export const transactionStates = [
  'Empty',
  'Ongoing',
  'PrepareCommit',
  'PrepareAbort',
  'CompleteCommit',
  'CompleteAbort',
] as const;

export type TransactionState = (typeof transactionStates)[number];

/** A transaction as operators see it: what its coordinator knows, joined with what its partitions know. */
export interface TransactionStatus {
  /** Undefined if no coordinator knows the producer. */
  readonly transactionalId: string | undefined;
  readonly producerId: number;
  readonly producerEpoch: number;
  /**
   * The coordinator's state. A transaction that is open in a partition is `Hanging` if no coordinator will end it, and `Unknown` if
   * a coordinator did not respond.
   */
  readonly state: TransactionState | 'Hanging' | 'Unknown';
  readonly timeoutMs: number | undefined;
  /** Time since the transaction began. Undefined unless it is open. */
  readonly ageMs: number | undefined;
  readonly partitions: readonly TransactionPartition[];
}

export interface TransactionPartition extends TopicPartition {
  /**
   * The transaction's first offset in the partition, which committed readers cannot pass. Undefined if it has no records there, or
   * if the partition's leader did not respond.
   */
  readonly firstOffset: number | undefined;
  /** The number of offsets from `firstOffset` to the high watermark. */
  readonly heldBack: number;
}

/** Identifies a transaction by where it begins in one partition. */
export interface HangingTransaction extends TopicPartition {
  readonly firstOffset: number;
}

export function heldBackBy({ partitions }: TransactionStatus): number {
  return partitions.reduce((sum, { heldBack }) => sum + heldBack, 0);
}

/** Returns what must be aborted to end a hanging transaction. */
export function hangingPartsOf({ state, partitions }: TransactionStatus): readonly HangingTransaction[] {
  if (state !== 'Hanging') return [];
  return partitions.flatMap(({ topic, partition, firstOffset }) =>
    firstOffset === undefined ? [] : { topic, partition, firstOffset },
  );
}
