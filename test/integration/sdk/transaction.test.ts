import {
  ProducerFencedError,
  type Transaction,
  TransactionAbortedError,
  type TransactionalProducerOptions,
  TransactionOutcomeUnknownError,
} from '@millrace/client/internal/core/index';
import type { ErrorName } from '@millrace/protocol/errors';
import { BatchHeader } from '@millrace/protocol/records/header';
import { expect, test } from 'vitest';
import { connectToModel, until } from './model-client.js';
import { ModelServer } from './model-server.js';
import { wireError } from './model-session.js';

// The producer against a scripted coordinator. test/e2e/cluster/sdk-transactions.test.ts uses the real one.

/** `lost` carries the request out, but breaks the connection before the response. */
type Step = ErrorName | 'lost' | 'ok';

async function setUp(options: Partial<TransactionalProducerOptions> = {}) {
  const server = new ModelServer();
  /** The coordinator's requests, each with the producer epoch that it carried. */
  const log: string[] = [];
  const script: Step[] = [];
  const coordinator = { isDown: false };
  const respond = (request: string, epoch: number | undefined, response: object) => {
    log.push(`${request}${epoch === undefined ? '' : ` ${epoch}`}`);
    const step = coordinator.isDown ? 'coordinator-not-available' : (script.shift() ?? 'ok');
    if (step === 'lost') server.dropAllConnections();
    return step === 'ok' || step === 'lost' ? response : { error: wireError(step) };
  };
  const after = (epoch = -1) => ({ producer: { producerId: 0, producerEpoch: epoch + 1 } });
  server.intercept = (message) => {
    if (message.body === 'initTransactions') {
      const epoch = message.initTransactions.current?.producerEpoch;
      return respond('init', epoch, { initTransactions: after(epoch) });
    }
    if (message.body === 'endTransaction') {
      const { isCommit, producer } = message.endTransaction;
      return respond(isCommit ? 'commit' : 'abort', producer?.producerEpoch, { endTransaction: after(producer?.producerEpoch) });
    }
    if (message.body !== 'sendOffsets') return undefined;
    const { groupId, offsets, producer } = message.sendOffsets;
    const listed = offsets.map(({ topic, partition, position }) => `${topic}-${partition}@${position?.offset}`);
    return respond(`offsets ${groupId} ${listed}`, producer?.producerEpoch, { sendOffsets: {} });
  };
  const { client } = await connectToModel(server);
  const producer = client.producer({ transactionalId: 'id', ...options });
  await producer.initTransactions();
  log.length = 0;
  const sendOne = () => producer.transaction(async (tx) => void (await tx.send(record)));
  /** The producer epoch and base sequence of each transactional batch in t-0. */
  const stored = () =>
    (server.topics.get('t')?.partitions[0]?.batches ?? []).flatMap(({ bytes }) => {
      const header = BatchHeader.parse(bytes);
      return header.ok && header.value.isTransactional ? `${header.value.producerEpoch}/${header.value.baseSequence}` : [];
    });
  return { server, client, producer, log, script, coordinator, sendOne, stored };
}

const record = { topic: 't', partition: 0, value: 'v' };
const failureOf = (promise: Promise<unknown>) => promise.then(() => 'no failure').catch((error: unknown) => error);

test('the commit waits for sends that were not awaited, and each transaction has its own epoch and sequences', async () => {
  const { server, producer, log, stored } = await setUp({ compression: 'gzip' });
  let retriesCount = 0;
  server.fault = () => (retriesCount++ < 2 ? { error: 'concurrent-transactions', isStored: false } : undefined);
  expect(await producer.transaction((tx) => [void tx.send(record), 'result'][1])).toBe('result');
  expect(stored()).toEqual(['0/0']);
  await producer.transaction(async (tx) => {
    await tx.send(record);
    tx.write(record);
    tx.sendOffsets({ groupId: 'g', offsets: [{ topic: 'in', partition: 0, offset: 5 }] });
    tx.sendOffsets({ groupId: 'g', offsets: [0, 1].map((partition) => ({ topic: 'in', partition, offset: 9 })) });
  });
  await producer.transaction(() => undefined);
  expect(stored()).toEqual(['0/0', '1/0', '1/1']);
  expect(log).toEqual(['commit 0', 'offsets g in-0@9,in-1@9 1', 'commit 1']);
});

test('a throw aborts and is rethrown, and records still buffered do not reach the next transaction', async () => {
  const { server, producer, log, sendOne, stored } = await setUp();
  const thrown = new Error('no');
  const failing = producer.transaction(async (tx) => {
    await tx.send(record);
    server.fault = () => ({ error: 'overloaded', isStored: false });
    void tx.send(record);
    throw thrown;
  });
  expect(await failureOf(failing)).toBe(thrown);
  server.fault = () => undefined;
  await sendOne();
  expect(log).toEqual(['abort 0', 'commit 1']);
  expect(stored()).toEqual(['0/0', '1/0']);
});

test.each<[string, (tx: Transaction) => unknown, string, boolean]>([
  ['a send that was not awaited is rejected', (tx) => void tx.send({ ...record, partition: 1 }), 'invalid-batch', false],
  ['a write is rejected', (tx) => tx.write({ ...record, partition: 1 }), 'invalid-batch', false],
  ['the callback catches a failed send', (tx) => tx.send({ ...record, partition: 1 }).catch(() => 0), 'invalid-batch', false],
  ['a record is invalid', (tx) => void tx.send({ ...record, timestamp: -1 }), 'invalid-argument', false],
  ['the partition does not exist', (tx) => void tx.send({ ...record, partition: 9 }), 'invalid-argument', false],
  ['the log has lost the sequence', (tx) => void tx.send({ ...record, partition: 2 }), 'out-of-order-sequence', true],
])('the transaction aborts if %s', async (_, act, code, retriable) => {
  const { server, producer, log, sendOne } = await setUp();
  const errors = [undefined, 'invalid-batch', 'unknown-producer'] as const;
  server.fault = (_, partition) => errors[partition] && { error: errors[partition], isStored: false };
  const failure = await failureOf(producer.transaction((tx) => tx.send(record).then(() => act(tx))));
  expect(failure).toBeInstanceOf(TransactionAbortedError);
  expect(failure).toMatchObject({ cause: { code }, retriable });
  await sendOne();
  expect(log).toEqual(['abort 0', 'commit 1']);
});

test('the transaction aborts if its offsets are rejected', async () => {
  const { producer, log, script } = await setUp();
  script.push('invalid-request');
  const offsets = [{ topic: 'in', partition: 0, offset: 1 }];
  expect(await failureOf(producer.transaction((tx) => tx.sendOffsets({ groupId: 'g', offsets })))).toBeInstanceOf(
    TransactionAbortedError,
  );
  expect(log).toEqual(['offsets g in-0@1 0', 'abort 0']);
});

test('tx cannot be used after its callback, and transactions cannot overlap', async () => {
  const { client, producer, stored } = await setUp();
  const earlier = await producer.transaction((tx) => tx);
  await producer.transaction(async () => {
    expect(() => earlier.send(record)).toThrow('the transaction has ended');
    expect(() => earlier.sendOffsets({ groupId: 'g', offsets: [] })).toThrow('the transaction has ended');
    await expect(producer.transaction(() => 0)).rejects.toThrow('the previous transaction is still running');
  });
  expect(stored()).toEqual([]);
  expect(() => producer.send(record as never)).toThrow('use producer.transaction');
  expect(() => client.producer().transaction(undefined as never)).toThrow('transactionalId');
  expect(() => client.producer({ transactionalId: 'x', acks: 1 })).toThrow("acks 'all'");
  expect(() => client.producer({ transactionalId: 'x', transactionTimeout: 1 } as never)).toThrow(
    "did you mean 'transactionTimeoutMs'",
  );
});

test('a timeout or close aborts without waiting for the callback, and signals it', async () => {
  const { producer, log } = await setUp({ transactionTimeoutMs: 200 });
  let held: Transaction | undefined;
  const hang = (tx: Transaction) => {
    held = tx;
    void tx.send(record);
    return new Promise(() => undefined);
  };
  expect(await failureOf(producer.transaction(hang))).toMatchObject({ retriable: true, cause: { code: 'timed-out' } });
  expect(held?.signal.aborted).toBe(true);
  expect(() => held?.send(record)).toThrow(TransactionAbortedError);
  const second = failureOf(producer.transaction(hang));
  await until(() => held?.signal.aborted === false);
  await producer.close();
  expect(log).toEqual(['abort 0', 'abort 1']);
  expect(await second).toMatchObject({ code: 'transaction-aborted', cause: { code: 'closed' } });
});

test.each<[string, readonly Step[], unknown, readonly string[]]>([
  ['its response is lost', ['lost', 'coordinator-load-in-progress', 'timed-out'], undefined, Array(4).fill('commit 0')],
  ['the coordinator had timed it out', ['producer-fenced'], TransactionAbortedError, ['commit 0', 'init 0']],
  [
    'it timed out while the commit was retried',
    ['lost', 'no-transaction'],
    TransactionAbortedError,
    ['commit 0', 'commit 0', 'init 0'],
  ],
  ['the producer is fenced', ['producer-fenced', 'producer-fenced'], ProducerFencedError, ['commit 0', 'init 0']],
  [
    'the producer is fenced after a lost response',
    ['lost', 'producer-fenced', 'producer-fenced'],
    TransactionOutcomeUnknownError,
    ['commit 0', 'commit 0', 'init 0'],
  ],
])('the outcome of a commit is reported truthfully if %s', async (_, steps, errorClass, requests) => {
  const { log, script, sendOne } = await setUp();
  script.push(...steps);
  const failure = await failureOf(sendOne());
  if (errorClass === undefined) expect(failure).toBe('no failure');
  else expect(failure).toBeInstanceOf(errorClass);
  expect(log).toEqual(requests);
  if (steps.at(-2) === 'producer-fenced') await expect(sendOne()).rejects.toBeInstanceOf(ProducerFencedError);
  else await sendOne();
});

test('a send that is fenced fails the transaction with a ProducerFencedError', async () => {
  const { server, script, sendOne } = await setUp();
  server.fault = () => ({ error: 'producer-fenced', isStored: false });
  script.push('producer-fenced', 'producer-fenced');
  await expect(sendOne()).rejects.toBeInstanceOf(ProducerFencedError);
});

test.each(['commit', 'abort'])('no transaction begins until the coordinator has confirmed the previous %s', async (decision) => {
  const { producer, log, coordinator, sendOne, stored } = await setUp({ deliveryTimeoutMs: 300 });
  const first = producer.transaction(async (tx) => {
    await tx.send(record);
    coordinator.isDown = true;
    if (decision === 'abort') throw new RangeError('no');
  });
  expect(await failureOf(first)).toBeInstanceOf(decision === 'commit' ? TransactionOutcomeUnknownError : RangeError);
  // The last retry gets only the time that is left, which can be 1 ms.
  await expect(sendOne()).rejects.toMatchObject({ code: expect.toBeOneOf(['coordinator-not-available', 'timed-out']) });
  coordinator.isDown = false;
  await sendOne();
  expect([...new Set(log)]).toEqual([`${decision} 0`, 'commit 1']);
  expect(stored()).toEqual(['0/0', '1/0']);
});
