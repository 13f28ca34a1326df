import { failed, ok, type Result } from '@millrace/common/result';
import type {
  HangingTransaction,
  TransactionPartition,
  TransactionState,
  TransactionStatus,
} from '@millrace/protocol/admin/transaction-status';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicPartition } from '@millrace/protocol/ids';
import type { Offset } from '@millrace/protocol/offset';
import type {
  ListedTransaction,
  OpenPartitionTransaction,
  TransactionDescription,
  TransactionFilter,
  TransactionOperation,
  TransactionRequest,
  TransactionResponse,
} from '../../model/transactions.js';
import type { Access } from '../authorization/access.js';
import { mapBoundedAsync } from '../requests/map-bounded.js';
import type { Operations } from './operations.js';

// The operator's view of transactions, for the WebSocket and REST handlers. Any node serves it for the whole cluster.

type Ports = Pick<Operations, 'transactions' | 'clock'>;
type Outcome<T> = Promise<Result<T, Failure>>;

/** Sends a request to the transaction's coordinator, on whichever node that is. */
export function askCoordinator<V extends Exclude<TransactionOperation, 'list'>>(
  { transactions }: Pick<Ports, 'transactions'>,
  operation: V,
  request: TransactionRequest<V>,
): Promise<TransactionResponse<V>> {
  return new Promise((resolve) => transactions.forward(operation, request, resolve));
}

const listOpen = ({ transactions }: Ports): Outcome<readonly OpenPartitionTransaction[]> =>
  new Promise((resolve) => transactions.listOpen(resolve));

export const listAll = ({ transactions }: Ports, filter: TransactionFilter): Outcome<readonly ListedTransaction[]> =>
  new Promise((resolve) => transactions.listAll(filter, resolve));

/**
 * Lists the open transactions, and with `includeIdle` also the ids that have none. If a coordinator does not respond, what is
 * open in the partitions is still listed, because that is when operators need it.
 */
export async function listTransactions(ports: Ports, includeIdle: boolean): Outcome<readonly TransactionStatus[]> {
  const open = await listOpen(ports);
  if (!open.ok) return open;
  const listed = await listAll(ports, includeIdle ? {} : { states: openStates });
  if (!listed.ok && (includeIdle || open.value.length === 0)) return listed;
  const results = await mapBoundedAsync(listed.ok ? listed.value : [], (each) => withPartitions(ports, each));
  const described = results.flatMap((result) => (result.ok ? result.value : []));
  const { statuses, untracked } = joinTransactions(described, open.value, ports.clock.wallMs());
  const others = await classify(ports, untracked, listed.ok && described.length === results.length);
  if (!others.ok) return others;
  return ok([...statuses.filter(({ ageMs }) => includeIdle || ageMs !== undefined), ...others.value].sort(byAge));
}

async function withPartitions(ports: Ports, listed: ListedTransaction): Outcome<TransactionDescription> {
  const { transactionalId, state } = listed;
  return openStates.includes(state) ? askCoordinator(ports, 'describe', { transactionalId }) : ok({ ...listed, partitions: [] });
}

/**
 * Finds the hanging transactions. A *part* is a transaction that is open in one partition. A part that was open before the
 * coordinators were asked, and that none of them tracked, may simply have ended in between. It is hanging only if it is still
 * open afterwards.
 */
async function classify(
  ports: Ports,
  untracked: readonly OpenPartitionTransaction[],
  haveAllResponded: boolean,
): Outcome<readonly TransactionStatus[]> {
  if (untracked.length === 0) return ok([]);
  const later = await listOpen(ports);
  if (!later.ok) return later;
  const parts = stillOpen(untracked, later.value);
  if (parts.length === 0) return ok([]);
  const owners = haveAllResponded ? await listAll(ports, { producerIds: parts.map(({ producerId }) => producerId) }) : undefined;
  const state = haveAllResponded ? 'Hanging' : 'Unknown';
  return ok(untrackedStatuses(parts, owners?.ok ? owners.value : [], state, ports.clock.wallMs()));
}

export async function describeTransaction(ports: Ports, transactionalId: string): Outcome<TransactionStatus> {
  const [described, open] = await Promise.all([askCoordinator(ports, 'describe', { transactionalId }), listOpen(ports)]);
  if (!described.ok) return namingId<TransactionStatus>(described, transactionalId);
  const { statuses } = joinTransactions([described.value], open.ok ? open.value : [], ports.clock.wallMs());
  return ok(statuses[0] as TransactionStatus);
}

/** Resolves with false if the transactional id has no open transaction. */
export async function abortTransaction(
  ports: Ports,
  access: Pick<Access, 'recordChange'>,
  target: string | HangingTransaction,
): Outcome<boolean> {
  const isById = typeof target === 'string';
  const result = await (isById ? askCoordinator(ports, 'abort', { transactionalId: target }) : abortHanging(ports, target));
  const details = isById ? { transactionalId: target } : { topic: target.topic, partition: target.partition };
  access.recordChange('abort-transaction', details, result.ok ? undefined : result.error.error);
  return isById ? namingId(result, target) : result;
}

/** Adds the transactional ID to the error that says that it does not exist. */
function namingId<T>(result: Result<T, Failure>, transactionalId: string): Result<T, Failure> {
  if (result.ok || result.error.error !== 'transactional-id-not-found') return result;
  return failed({ ...result.error, message: `the transactional ID '${transactionalId.slice(0, 200)}' does not exist` });
}

/**
 * Aborts a transaction in one partition, but only if it is *hanging*: no coordinator tracks it. A tracked one could still be
 * committed in its other partitions, and would no longer be atomic.
 */
async function abortHanging(ports: Ports, { topic, partition, firstOffset }: HangingTransaction): Outcome<boolean> {
  const listed = await listTransactions(ports, false);
  if (!listed.ok) return listed;
  const found = listed.value.find(({ partitions }) =>
    partitions.some((each) => each.topic === topic && each.partition === partition && each.firstOffset === firstOffset),
  );
  const place = `offset ${firstOffset} of ${topic}-${partition}`;
  if (found === undefined) return failed({ error: 'no-transaction', message: `no open transaction begins at ${place}` });
  if (found.state === 'Unknown') {
    const message = `cannot tell whether the transaction at ${place} is hanging, because a coordinator did not respond`;
    return failed({ error: 'coordinator-not-available', message });
  }
  if (found.state !== 'Hanging') {
    const message = `the transaction at ${place} is not hanging; abort it by its transactional id, '${found.transactionalId}'`;
    return failed({ error: 'invalid-request', message });
  }
  const request = { topic, partition, firstOffset: firstOffset as Offset };
  return new Promise((resolve) => ports.transactions.abortHanging(request, (result) => resolve(result.ok ? ok(true) : result)));
}

// Joins what coordinators know about transactions with what partitions know.

/** The states in which a coordinator still has markers to write. */
const openStates: readonly TransactionState[] = ['Ongoing', 'PrepareCommit', 'PrepareAbort'];

const producerPartitionKey = (producerId: number, { topic, partition }: TopicPartition) => `${producerId} ${partition} ${topic}`;

const byName = (a: TopicPartition, b: TopicPartition) => a.topic.localeCompare(b.topic) || a.partition - b.partition;

function partitionOf({ topic, partition }: TopicPartition, open: OpenPartitionTransaction | undefined): TransactionPartition {
  const heldBack = open === undefined ? 0 : Math.max(0, open.highWatermark - open.firstOffset);
  return { topic, partition, firstOffset: open?.firstOffset, heldBack };
}

/** Returns the status of each described transaction, and the open parts that none of them will end. */
function joinTransactions(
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
function stillOpen(
  earlier: readonly OpenPartitionTransaction[],
  later: readonly OpenPartitionTransaction[],
): readonly OpenPartitionTransaction[] {
  const starts = new Map(earlier.map((part) => [producerPartitionKey(part.producerId, part), part.firstOffset]));
  return later.filter((part) => starts.get(producerPartitionKey(part.producerId, part)) === part.firstOffset);
}

/** Groups parts that no coordinator tracks by producer. `owners` gives the transactional ids that are known. */
function untrackedStatuses(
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
function byAge(a: TransactionStatus, b: TransactionStatus): number {
  return (b.ageMs ?? -1) - (a.ageMs ?? -1) || (a.transactionalId ?? '').localeCompare(b.transactionalId ?? '');
}

/** Names the open transaction that begins at an offset, if the coordinators know it. */
export async function transactionalIdAt(ports: Ports, start: HangingTransaction): Promise<string | undefined> {
  const open = await listTransactions(ports, false);
  const isStart = ({ topic, partition, firstOffset }: TransactionPartition) =>
    topic === start.topic && partition === start.partition && firstOffset === start.firstOffset;
  return open.ok ? open.value.find(({ partitions }) => partitions.some(isStart))?.transactionalId : undefined;
}
