import { endTxn } from '@millrace/protocol/kafka/schema/26-end-txn';
import { apiHandler } from './handler.js';
import { transactionCodeOf } from './transaction-codes.js';

const fencedFrom = 2;
const newFlowFrom = 5;

/** Waits for the connection's earlier requests, so that the markers cannot overtake a write that is still being verified. */
export const endTxnHandler = apiHandler(endTxn, ({ operations, runInOrder }, { committed, ...producer }, respond, version) => {
  const request = { ...producer, isCommit: committed, transactionVersion: version >= newFlowFrom ? 2 : 0 } as const;
  runInOrder(() => {
    operations.transactions.send('end', request, (ended) =>
      respond(ended.ok ? { errorCode: 0, ...ended.value } : { errorCode: transactionCodeOf(ended.error, version >= fencedFrom) }),
    );
    return () => undefined;
  });
});
