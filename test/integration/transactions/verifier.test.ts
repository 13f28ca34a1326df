import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { Verifier } from '../../../ts/gateway/operations/verifier.js';
import type { TransactionVersion } from '../../../ts/model/ports.js';
import { failed, ok } from '../../../ts/model/result.js';
import type { TransactionCall } from '../../../ts/model/transactions.js';
import { ModelPartition, routeTo } from '../../support/transactions/model-partition.js';
import type { Done } from '../../support/transactions/world.js';

const producer = { producerId: 1, producerEpoch: 0 };
const abortMarker = { ...producer, coordinatorEpoch: 5, isCommit: false, transactionVersion: 0 };

function setUp(transactionVersion: TransactionVersion) {
  const calls: { readonly call: TransactionCall; readonly done: Done }[] = [];
  const outcomes: string[] = [];
  const verifier = new Verifier((call, done) => void calls.push({ call, done }));
  const verify = (partition: number, model = new ModelPartition()) =>
    verifier.verify(
      routeTo(partition, (action, reply) => reply(action(model))),
      { transactionalId: 'id', transactionVersion, ...producer },
      0,
      (result) => outcomes.push(result.ok ? 'ok' : result.error.error),
    );
  return { calls, outcomes, verify };
}

test('asks the coordinator again if a marker arrives before its answer', () => {
  const { calls, outcomes, verify } = setUp(0);
  const model = new ModelPartition();
  verify(0, model);
  model.writeMarker(abortMarker);
  calls[0]?.done(ok({ coordinatorEpoch: 5 }));
  calls[1]?.done(failed({ error: 'transaction-abortable' }));
  expect(outcomes).toEqual(['transaction-abortable']);
});

test('does not believe a coordinator that is older than the last marker, and gives up after three rounds', () => {
  const { calls, outcomes, verify } = setUp(0);
  const model = new ModelPartition();
  model.writeMarker(abortMarker);
  verify(0, model);
  for (const { done } of calls) done(ok({ coordinatorEpoch: 4 }));
  expect([calls.length, outcomes]).toEqual([3, ['coordinator-not-available']]);
});

test('adds the partitions of one tick with one call', async () => {
  const { calls, outcomes, verify } = setUp(2);
  for (const partition of [0, 1]) verify(partition);
  await setImmediate();
  expect(calls).toMatchObject([{ call: { operation: 'add', request: { partitions: [{ partition: 0 }, { partition: 1 }] } } }]);
  calls[0]?.done(ok(undefined));
  expect(outcomes).toEqual(['ok', 'ok']);
});
