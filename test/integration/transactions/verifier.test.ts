import { setImmediate } from 'node:timers/promises';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { expect, test } from 'vitest';
import { ProducerOwners, Verifier } from '../../../ts/gateway/operations/verifier.js';
import type { RoutedPartition } from '../../../ts/gateway/partitions/routing.js';
import type { TransactionPort, TransactionVersion } from '../../../ts/model/ports.js';
import type { TransactionCall } from '../../../ts/model/transactions.js';

type Done<T = unknown> = (result: Result<T, Failure>) => void;

const producer = { producerId: 1, producerEpoch: 0 };

/** The store's side of a verification, for one producer in one epoch. */
class FakePartition {
  #guard = 1;
  #coordinatorEpoch = -1;
  #isOpen = false;

  /** A marker ends the transaction, and invalidates a verification that has begun. */
  writeMarker(coordinatorEpoch: number): void {
    [this.#guard, this.#coordinatorEpoch, this.#isOpen] = [this.#guard + 1, coordinatorEpoch, false];
  }

  route(partition: number): RoutedPartition {
    const transactions: Pick<TransactionPort, 'beginVerification' | 'confirmVerification'> = {
      beginVerification: (_handle, _producer, _sequence, reply) => {
        reply(ok(this.#isOpen ? 'open' : this.#guard));
        return 'accepted';
      },
      confirmVerification: (_handle, _producer, guard, reply, coordinatorEpoch = Number.POSITIVE_INFINITY) => {
        const isConfirmed = guard === this.#guard && coordinatorEpoch >= this.#coordinatorEpoch;
        this.#isOpen ||= isConfirmed;
        reply(ok(isConfirmed));
        return 'accepted';
      },
    };
    const calls = { call: (start: (port: object, reply: Done) => void, reply: Done) => start({ transactions }, reply) };
    return { topic: { name: 'data' }, route: { partition }, calls } as unknown as RoutedPartition;
  }
}

function setUp(transactionVersion: TransactionVersion, owners?: ProducerOwners) {
  const calls: { readonly call: TransactionCall; readonly done: Done }[] = [];
  const outcomes: string[] = [];
  const verifier = new Verifier((call, done) => void calls.push({ call, done }), owners);
  const verify = (partition: number, model = new FakePartition(), transactionalId = 'id') =>
    verifier.verify(model.route(partition), { transactionalId, transactionVersion, ...producer }, 0, (result) =>
      outcomes.push(result.ok ? 'ok' : result.error.error),
    );
  return { calls, outcomes, verify };
}

test('asks the coordinator again if a marker arrives before its answer', () => {
  const { calls, outcomes, verify } = setUp(0);
  const model = new FakePartition();
  verify(0, model);
  model.writeMarker(5);
  calls[0]?.done(ok({ coordinatorEpoch: 5 }));
  calls[1]?.done(failed({ error: 'transaction-abortable' }));
  expect(outcomes).toEqual(['transaction-abortable']);
});

test('does not believe a coordinator that is older than the last marker, and gives up after three rounds', () => {
  const { calls, outcomes, verify } = setUp(0);
  const model = new FakePartition();
  model.writeMarker(5);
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

test('with security on, an open transaction spares the coordinator only for the known owner of the producer ID', () => {
  const model = new FakePartition();
  const first = setUp(0, new ProducerOwners());
  first.verify(0, model);
  first.calls[0]?.done(ok({ coordinatorEpoch: 5 }));
  first.verify(0, model);
  expect([first.calls.length, first.outcomes]).toEqual([1, ['ok', 'ok']]);
  // Another thread, or the next leader.
  const { calls, outcomes, verify } = setUp(2, new ProducerOwners());
  verify(0, model);
  calls[0]?.done(ok({ coordinatorEpoch: 5 }));
  verify(0, model);
  verify(0, model, 'other');
  calls[1]?.done(failed({ error: 'invalid-producer-id-mapping' }));
  expect(calls.map(({ call }) => call.operation)).toEqual(['verify', 'verify']);
  expect(outcomes).toEqual(['ok', 'ok', 'invalid-producer-id-mapping']);
});

test('the owners of producer IDs are forgotten when their memory is used up', () => {
  const owners = new ProducerOwners(1000);
  const producers = [1, 2, 3].map((producerId) => ({ producerId, transactionalId: 'x'.repeat(200) }));
  for (const each of producers) owners.add(each);
  expect(producers.map((each) => owners.has(each))).toEqual([false, false, true]);
});
