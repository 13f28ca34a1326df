import { topicIdOf } from '@millrace/protocol/ids';
import { offset } from '@millrace/protocol/offset';
import type { KnownProducer } from '../../../model/ports.js';
import type { MessageHandler } from './handler.js';

const writeOptions = { acks: 'all', timeoutMs: 30_000, minDurability: undefined, createsTopics: false, forwards: true } as const;

export const importBatches: MessageHandler<'importBatches'> = (context, requestId, body) => {
  const topicId = topicIdOf(body.topicId);
  if (body.topicId.length > 0 && topicId === undefined) {
    return context.fail(requestId, { error: 'invalid-request', message: 'a topic id must be 16 bytes long' });
  }
  const entries = [{ topic: body.topic, partition: body.partition, batch: body.batches }];
  const asImport = { expectedEnd: offset(body.expectedEndOffset), topicId };
  context.operations.produce.start({ ...writeOptions, entries, asImport }, (results) => {
    for (const result of results) {
      if (result.ok) context.respond(requestId, { importBatches: { endOffset: result.value?.next } });
      else context.fail(requestId, result.error);
    }
  });
};

export const listOpenTransactions: MessageHandler<'listOpenTransactions'> = (context, requestId, { topic, partition }) => {
  context.operations.leaders.withLeader<readonly KnownProducer[]>(
    { topic, partition },
    ({ calls, route }, done) => calls.call((port, onResult) => port.producers(route.handle, onResult), done),
    (result) => {
      if (!result.ok) return context.fail(requestId, result.error);
      const transactions = result.value.flatMap(({ producerId, producerEpoch, transactionStart: firstOffset }) =>
        firstOffset === undefined ? [] : { producerId, producerEpoch, firstOffset },
      );
      context.respond(requestId, { listOpenTransactions: { transactions } });
    },
  );
};
