import { type Failure, retryOf } from '@millrace/protocol/errors';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { initProducerId } from '@millrace/protocol/kafka/schema/22-init-producer-id';
import { allocateProducerFor } from '../../authorization/key-limited-writes.js';
import { apiHandler, codeOf } from './handler.js';
import { transactionCodeOf } from './transaction-codes.js';

const none = -1;
const fencedFrom = 4;

export const initProducerIdHandler = apiHandler(initProducerId, ({ operations, access }, request, respond, version) => {
  const { transactionalId, transactionTimeoutMs: timeoutMs, producerId, producerEpoch } = request;
  const reject = (errorCode: number) => respond({ errorCode, producerId: none, producerEpoch: none });
  if ((producerId === none) !== (producerEpoch === none)) return reject(kafkaErrors.INVALID_REQUEST.code);
  if (transactionalId !== null) {
    const current = producerId === none ? {} : { current: { producerId, producerEpoch } };
    return operations.transactions.send('init', { transactionalId, timeoutMs, ...current }, (result) => {
      if (result.ok) respond({ errorCode: 0, ...result.value });
      else reject(transactionCodeOf(result.error, version >= fencedFrom));
    });
  }
  // An idempotent producer that sends its previous id and epoch still gets a new id. The old one does not need to be fenced.
  return allocateProducerFor(operations, access.requester.principal).then((result) => {
    if (result.ok) respond({ errorCode: 0, ...result.value });
    else reject(errorCodeOf(result.error));
  });
});

/**
 * Maps transient failures to the only code that all producers retry. Older Java producers treat other codes as fatal
 * (KAFKA-14417).
 */
function errorCodeOf(failure: Failure): number {
  return retryOf(failure) === 'never' ? codeOf(failure) : kafkaErrors.COORDINATOR_LOAD_IN_PROGRESS.code;
}
