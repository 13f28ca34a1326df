// What the CLI and the console derive from a transaction's status. An open transaction *holds back* `read_committed` consumers,
// which cannot pass its first offset. It is *hanging* if no coordinator will end it, so that an operator must abort it in each
// partition.

import type { HangingTransaction, TransactionStatus } from './generated/api.js';

export type { HangingTransaction, TransactionPartition, TransactionStatus } from './generated/api.js';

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
