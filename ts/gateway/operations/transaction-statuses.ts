import type { TransactionPartition, TransactionState, TransactionStatus } from '@millrace/protocol/admin/transaction-status';
import type { TopicPartition } from '@millrace/protocol/ids';
import type { ListedTransaction, OpenPartitionTransaction, TransactionDescription } from '../../model/transactions.js';

// Joins what coordinators know about transactions with what partitions know.

/** The states in which a coordinator still has markers to write. */
export const openStates: readonly TransactionState[] = ['Ongoing', 'PrepareCommit', 'PrepareAbort'];

const producerPartitionKey = (producerId: number, { topic, partition }: TopicPartition) => `${producerId} ${partition} ${topic}`;

const byName = (a: TopicPartition, b: TopicPartition) => a.topic.localeCompare(b.topic) || a.partition - b.partition;

function partitionOf({ topic, partition }: TopicPartition, open: OpenPartitionTransaction | undefined): TransactionPartition {
  const heldBack = open === undefined ? 0 : Math.max(0, open.highWatermark - open.firstOffset);
  return { topic, partition, firstOffset: open?.firstOffset, heldBack };
}

/** Returns the status of each described transaction, and the open parts that none of them will end. */
export function joinTransactions(
  described: readonly TransactionDescription[],
  open: readonly OpenPartitionTransaction[],
  nowMs: number,
): { readonly statuses: readonly TransactionStatus[]; readonly untracked: readonly OpenPartitionTransaction[] } {
  const parts = new Map(open.map((part) => [producerPartitionKey(part.producerId, part), part]));
  const statuses = described.map(({ transactionalId, producerId, producerEpoch, state, timeoutMs, startedMs, partitions }) => {
    const isOpen = openStates.includes(state);
    const joined = (isOpen ? [...partitions].sort(byName) : []).map((each) => {
      const part = parts.get(producerPartitionKey(producerId, each));
      parts.delete(producerPartitionKey(producerId, each));
      return partitionOf(each, part);
    });
    const ageMs = isOpen && startedMs >= 0 ? Math.max(0, nowMs - startedMs) : undefined;
    return { transactionalId, producerId, producerEpoch, state, timeoutMs, ageMs, partitions: joined };
  });
  return { statuses, untracked: [...parts.values()] };
}

/** Returns the parts of `earlier` that are still open in `later`, as `later` has them. */
export function stillOpen(
  earlier: readonly OpenPartitionTransaction[],
  later: readonly OpenPartitionTransaction[],
): readonly OpenPartitionTransaction[] {
  const starts = new Map(earlier.map((part) => [producerPartitionKey(part.producerId, part), part.firstOffset]));
  return later.filter((part) => starts.get(producerPartitionKey(part.producerId, part)) === part.firstOffset);
}

/** Groups parts that no coordinator tracks by producer. `owners` gives the transactional ids that are known. */
export function untrackedStatuses(
  parts: readonly OpenPartitionTransaction[],
  owners: readonly ListedTransaction[],
  state: 'Hanging' | 'Unknown',
  nowMs: number,
): readonly TransactionStatus[] {
  const ids = new Map(owners.map(({ producerId, transactionalId }) => [producerId, transactionalId]));
  const statuses = new Map<number, TransactionStatus>();
  for (const part of parts) {
    const { producerId, producerEpoch, startedMs } = part;
    const { partitions = [], ageMs = 0 } = statuses.get(producerId) ?? {};
    statuses.set(producerId, {
      transactionalId: ids.get(producerId),
      producerId,
      producerEpoch,
      state,
      timeoutMs: undefined,
      ageMs: Math.max(ageMs, nowMs - startedMs),
      partitions: [...partitions, partitionOf(part, part)],
    });
  }
  return [...statuses.values()];
}

/** Orders open transactions first, oldest first, and then idle ids by name. */
export function byAge(a: TransactionStatus, b: TransactionStatus): number {
  return (b.ageMs ?? -1) - (a.ageMs ?? -1) || (a.transactionalId ?? '').localeCompare(b.transactionalId ?? '');
}
