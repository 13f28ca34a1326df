import { type Failure, retryOf } from '../../../model/errors.js';
import { kafkaErrors } from '../../../wire/kafka/error-codes.js';
import { initProducerId } from '../../../wire/kafka/schema/22-init-producer-id.js';
import { apiHandler, codeOf } from './handler.js';

const none = -1;

/**
 * Allocates ids for idempotent producers. Transactions are not supported, so a transactional id is rejected as
 * unauthorized. Of the codes that clients do not retry forever, this is the one that makes all of them stop with a clear
 * message.
 */
export const initProducerIdHandler = apiHandler(initProducerId, ({ operations }, request, respond) => {
  const reject = (errorCode: number) => respond({ errorCode, producerId: none, producerEpoch: none });
  if (request.transactionalId === '') return reject(kafkaErrors.INVALID_REQUEST.code);
  if (request.transactionalId !== null) return reject(kafkaErrors.TRANSACTIONAL_ID_AUTHORIZATION_FAILED.code);
  // A producer that sends its previous id and epoch still gets a new id. Without transactions, the old id does not need to
  // be fenced.
  if ((request.producerId === none) !== (request.producerEpoch === none)) return reject(kafkaErrors.INVALID_REQUEST.code);
  void operations.commands.allocateProducer().then((result) => {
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
