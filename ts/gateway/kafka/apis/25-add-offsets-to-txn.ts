import { offsetsTopic } from '../../../model/internal-topics.js';
import { kafkaErrors } from '../../../wire/kafka/error-codes.js';
import { addOffsetsToTxn } from '../../../wire/kafka/schema/25-add-offsets-to-txn.js';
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
