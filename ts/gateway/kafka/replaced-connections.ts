// Recognizes a Kafka request that arrives late, on a connection that its client has since replaced. dispatch.ts calls
// `isReplaced` before it handles a request.
//
// Say a link drops packets while a producer commits a transaction. The producer repeats its EndTxn on a new connection, and
// begins the next transaction. Then TCP delivers the first copy. In Kafka's older transaction protocol both transactions have the
// same producer epoch, so that copy would commit half of the second one. A group member's late OffsetCommit would likewise move
// its offset back.
//
// A client sends such requests to its coordinator on one connection at a time. So the node remembers when the newest connection
// of each sender was opened, and closes an older one instead of serving it. A client that still used it connects again.

import type { Decoded, Fields } from '@millrace/protocol/kafka/field';
import { offsetCommit } from '@millrace/protocol/kafka/schema/offsets';
import { addOffsetsToTxn, addPartitionsToTxn, endTxn, txnOffsetCommit } from '@millrace/protocol/kafka/schema/transactions';
import type { SharedTable } from '../../rpc/ring/shared-table.js';

/** The values that identify a transactional producer or a group member, or undefined if the request names neither. */
type Sender = readonly unknown[] | undefined;

const producerOf = (request: Decoded<typeof addOffsetsToTxn.request.fields>): Sender => [
  request.transactionalId,
  request.producerId,
  request.producerEpoch,
];

/**
 * Finds the sender of a request, by API key. A producer sends TxnOffsetCommit to the group's coordinator, often on another
 * connection than its other requests, so the group ID makes it a separate sender.
 */
const senders: Readonly<Record<number, (request: never) => Sender>> = {
  [addPartitionsToTxn.key]: (request: Decoded<typeof addPartitionsToTxn.request.fields>) => [
    request.v3AndBelowTransactionalId,
    request.v3AndBelowProducerId,
    request.v3AndBelowProducerEpoch,
  ],
  [addOffsetsToTxn.key]: producerOf,
  [endTxn.key]: producerOf,
  [txnOffsetCommit.key]: (request: Decoded<typeof txnOffsetCommit.request.fields>) => [request.groupId, producerOf(request)],
  [offsetCommit.key]: ({ groupId, memberId }: Decoded<typeof offsetCommit.request.fields>) =>
    memberId === '' ? undefined : [groupId, memberId],
};

/** When this connection was opened, and when each sender's newest one was. All threads share the table. Times are monotonic. */
export interface ConnectionAge {
  readonly openedMs: number;
  readonly newestOpenedMs: SharedTable;
}

/** Returns true if the request's sender has used a newer connection. Otherwise records this one as its newest. */
export function isReplaced({ openedMs, newestOpenedMs }: ConnectionAge, user: string, api: number, request: Decoded<Fields>) {
  const sender = senders[api]?.(request as never);
  if (sender === undefined) return false;
  const key = newestOpenedMs.keyOf(JSON.stringify([user, sender]));
  return newestOpenedMs.update(key, (newestMs) => Math.max(newestMs, openedMs)) > openedMs;
}
