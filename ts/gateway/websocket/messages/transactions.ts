import type { Failure } from '@millrace/protocol/errors';
import type { ProducerIdentity } from '@millrace/protocol/records/marker';
import { askCoordinator } from '../../operations/transaction-admin.js';
import type { MessageHandler } from './handler.js';

export const missingProducer: Failure = { error: 'invalid-request', message: 'the request has no producer' };

/** A decoded message keeps zero values on its prototype, where they would be lost on the way to another thread or node. */
export const identityOf = ({ producerId, producerEpoch }: ProducerIdentity): ProducerIdentity => ({ producerId, producerEpoch });

export const initTransactions: MessageHandler<'initTransactions'> = async (context, requestId, body) => {
  const { transactionalId, timeoutMs, current } = body;
  const request = { transactionalId, timeoutMs, ...(current && { current: identityOf(current) }) };
  const result = await askCoordinator(context.operations, 'init', request);
  if (result.ok) context.respond(requestId, { initTransactions: { producer: result.value } });
  else context.fail(requestId, result.error);
};

export const endTransaction: MessageHandler<'endTransaction'> = async (context, requestId, body) => {
  const { transactionalId, producer, isCommit } = body;
  if (producer === null) return context.fail(requestId, missingProducer);
  const request = { transactionalId, ...identityOf(producer), isCommit, transactionVersion: 2, waitsForMarkers: true } as const;
  const result = await askCoordinator(context.operations, 'end', request);
  if (result.ok) context.respond(requestId, { endTransaction: { producer: result.value } });
  else context.fail(requestId, result.error);
};
