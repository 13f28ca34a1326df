import { failed } from '@millrace/common/result';
import type { ErrorName } from '@millrace/protocol/errors';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { expect, test } from 'vitest';
import type { RequestContext } from './handler.js';
import { initProducerIdHandler } from './transactions.js';

const request = { transactionalId: null, transactionTimeoutMs: 0, producerId: -1, producerEpoch: -1 };

test.each<readonly [ErrorName, keyof typeof kafkaErrors]>([
  ['overloaded', 'COORDINATOR_LOAD_IN_PROGRESS'],
  ['timed-out', 'COORDINATOR_LOAD_IN_PROGRESS'],
  ['shutting-down', 'COORDINATOR_LOAD_IN_PROGRESS'],
  ['storage-failed', 'KAFKA_STORAGE_ERROR'],
])('a producer id allocation that fails with %s returns %s', async (error, name) => {
  const commands = { allocateProducer: () => Promise.resolve(failed({ error })) };
  const context = { operations: { commands }, access: { requester: { principal: {} } } };
  const response = await new Promise((resolve) => {
    initProducerIdHandler.handle(context as unknown as RequestContext, request, resolve, 4);
  });
  expect(response).toEqual({ errorCode: kafkaErrors[name].code, producerId: -1, producerEpoch: -1 });
});
