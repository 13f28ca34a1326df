// Checks the transaction calls of a proxy connection, and their results.

import { transactionStates } from '@millrace/protocol/admin/transaction-status';
import { isTopicId } from '@millrace/protocol/ids';
import type { TransactionOperation } from '../../model/transactions.js';
import { type Check, isCount, isRecord, isText, listOf, optional, shape } from '../../rpc/peer/json.js';
import type { RemoteTransactionCall } from '../remote-calls.js';

const isNumber: Check = (value) => Number.isFinite(value);
const isBoolean: Check = (value) => typeof value === 'boolean';
const isNothing: Check = (value) => value === undefined;
const isVersion: Check = (value) => value === 0 || value === 2;

const id = { transactionalId: isText };
/** These come from clients. `TransactionRouting` checks their range. */
const identity = { producerId: isNumber, producerEpoch: isNumber };
const partition = { topic: isText, partition: isNumber };
const added = { ...partition, topicId: optional((value) => isText(value) && isTopicId(value)) };
const state: Check = (value) => transactionStates.some((each) => each === value);
const listed = { ...id, ...identity, state, timeoutMs: isNumber, startedMs: isNumber };

const operations: Readonly<Record<TransactionOperation, { readonly request: Check; readonly response: Check }>> = {
  init: { request: shape({ ...id, timeoutMs: isNumber, current: optional(shape(identity)) }), response: shape(identity) },
  add: {
    request: shape({ ...id, ...identity, transactionVersion: isVersion, partitions: listOf(shape(added)) }),
    response: isNothing,
  },
  verify: { request: shape({ ...id, ...identity, ...added }), response: shape({ coordinatorEpoch: isCount }) },
  end: {
    request: shape({
      ...id,
      ...identity,
      transactionVersion: isVersion,
      isCommit: isBoolean,
      waitsForMarkers: optional(isBoolean),
    }),
    response: shape(identity),
  },
  abort: { request: shape({ ...id, producer: optional(shape(identity)) }), response: isBoolean },
  describe: { request: shape(id), response: shape({ ...listed, partitions: listOf(shape(partition)) }) },
  list: { request: shape({ partition: isCount, producerId: optional(isNumber) }), response: listOf(shape(listed)) },
};

export const isTransactionContext = shape({ ...id, transactionVersion: isVersion });

export const isMarker = shape({
  producerId: isCount,
  producerEpoch: (value) => isCount(value) && value < 2 ** 15,
  coordinatorEpoch: (value) => isCount(value) && value < 2 ** 31,
  isCommit: isBoolean,
  transactionVersion: isVersion,
  decidedMs: optional(isCount),
});

export function isCoordinatorCall(call: unknown): boolean {
  if (!isRecord(call)) return false;
  const { operation, request } = call;
  return (
    isText(operation) && Object.hasOwn(operations, operation) && operations[operation as TransactionOperation].request(request)
  );
}

const isOpenList = listOf(
  shape({ ...partition, ...identity, firstOffset: isCount, highWatermark: isCount, startedMs: isNumber }),
);

export function isTransactionResult(call: RemoteTransactionCall, value: unknown): boolean {
  if (call.method === 'coordinate') return operations[call.call.operation].response(value);
  return call.method === 'writeMarker' || isOpenList(value);
}
