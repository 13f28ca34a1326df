// The schemas of the transaction calls of a proxy connection.

import { transactionStates } from '@millrace/protocol/admin/transaction-status';
import type { TransactionMarker } from '@millrace/protocol/records/marker';
import type { TransactionContext } from '../../model/ports.js';
import type { OpenPartitionTransaction, TransactionOperations } from '../../model/transactions.js';
import {
  array,
  between,
  boolean,
  type CallTable,
  count,
  nothing,
  number,
  offset,
  oneOf,
  optional,
  text,
  topicId,
  typed,
} from '../../rpc/schema.js';

const transactionVersion = oneOf(0, 2);
const id = { transactionalId: text };
/** These come from clients. `TransactionRouting` checks their range. */
const identity = { producerId: number, producerEpoch: number };
const partition = { topic: text, partition: number };
const added = { ...partition, topicId: optional(topicId) };
const listed = { ...id, ...identity, state: oneOf(...transactionStates), timeoutMs: number, startedMs: number };

export const coordinatorCalls: CallTable<TransactionOperations> = {
  init: { request: typed({ ...id, timeoutMs: number, current: optional(typed(identity)) }), response: typed(identity) },
  add: { request: typed({ ...id, ...identity, transactionVersion, partitions: array(typed(added)) }), response: nothing },
  verify: { request: typed({ ...id, ...identity, ...added }), response: typed({ coordinatorEpoch: count }) },
  end: {
    request: typed({ ...id, ...identity, transactionVersion, isCommit: boolean, waitsForMarkers: optional(boolean) }),
    response: typed(identity),
  },
  abort: { request: typed({ ...id, producer: optional(typed(identity)) }), response: boolean },
  describe: { request: typed(id), response: typed({ ...listed, partitions: array(typed(partition)) }) },
  list: { request: typed({ partition: count, producerId: optional(number) }), response: array(typed(listed)) },
};

export const transactionContext = typed<TransactionContext>({ ...id, transactionVersion });

export const marker = typed<TransactionMarker>({
  producerId: count,
  producerEpoch: between(0, 2 ** 15 - 1),
  coordinatorEpoch: between(0, 2 ** 31 - 1),
  isCommit: boolean,
  transactionVersion,
  decidedMs: optional(count),
});

export const openTransaction = typed<OpenPartitionTransaction>({
  ...partition,
  ...identity,
  firstOffset: offset,
  highWatermark: offset,
  startedMs: number,
});
