import { offsetsTopic } from '@millrace/protocol/internal-topics';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { addOffsetsToTxn } from '@millrace/protocol/kafka/schema/25-add-offsets-to-txn';
import { apiHandler } from './handler.js';
import { transactionCodeOf } from './transaction-codes.js';

const fencedFrom = 2;
/** The offsets topic is still being created. Clients do not expect an error about a topic here. */
const notReady = { errorCode: kafkaErrors.COORDINATOR_NOT_AVAILABLE.code };

export const addOffsetsToTxnHandler = apiHandler(
  addOffsetsToTxn,
  ({ operations }, { groupId, ...producer }, respond, version) => {
    const { groups, transactions } = operations;
    groups.prepare(() => {
      const route = groups.routeOf(groupId);
      if (route === undefined) return respond(notReady);
      const partitions = [{ topic: offsetsTopic, partition: route.partition }];
      transactions.send('add', { ...producer, transactionVersion: 0, partitions }, (added) => {
        if (added.ok) respond({ errorCode: 0 });
        else if (added.error.error === 'unknown-partition') respond(notReady);
        else respond({ errorCode: transactionCodeOf(added.error, version >= fencedFrom) });
      });
    });
  },
);
