import { setImmediate } from 'node:timers/promises';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { expect, test } from 'vitest';
import type { RoutedPartition } from '../partitions/routing.js';
import { VerificationQueues } from './verification-queues.js';

const routed = { route: { topicId: 't', partition: 0 } } as unknown as RoutedPartition;

function setUp(sizeMax = 10_000) {
  const verifying: ((result: Result<undefined, Failure>) => void)[] = [];
  const released: string[] = [];
  const queues = new VerificationQueues({ verify: (_routed, _claim, _sequence, done) => void verifying.push(done) }, sizeMax);
  const add = (value: number, producerEpoch: number | undefined, transactionalId = 'id') => {
    const claim =
      producerEpoch === undefined
        ? undefined
        : ({ transactionalId, transactionVersion: 2, producerId: 1, producerEpoch } as const);
    const batch = Uint8Array.of(value);
    const release = (failure: Failure | undefined, copy: Uint8Array) =>
      void released.push(`${copy[0]} ${failure?.error ?? 'ok'}`);
    const handle = queues.add(1, { routed, claim, baseSequence: value, batch, release });
    batch.fill(0);
    return handle;
  };
  const answer = async (result: Result<undefined, Failure>) => {
    await setImmediate();
    expect(verifying).toHaveLength(1);
    verifying.shift()?.(result);
    await setImmediate();
  };
  return { queues, released, add, answer };
}

test('releases batches in order, with one verification for each run of the same producer epoch', async () => {
  const { queues, released, add, answer } = setUp();
  for (const [index, producerEpoch] of [0, 0, undefined, 1].entries()) add(index + 1, producerEpoch);
  await answer(ok(undefined));
  expect(released).toEqual(['1 ok', '2 ok', '3 ok']);
  await answer(failed({ error: 'producer-fenced' }));
  expect([released.at(-1), queues.has(1, routed)]).toEqual(['4 producer-fenced', false]);
});

test('a cancelled batch is never released, and frees its memory', async () => {
  const { released, add, answer } = setUp(600);
  const first = add(1, 0);
  add(2, 0);
  expect(add(3, 0)).toBeUndefined();
  expect([first?.cancel(), first?.cancel()]).toEqual([true, false]);
  add(4, 0);
  await answer(ok(undefined));
  expect(released).toEqual(['2 ok', '4 ok']);
});

test('a batch with another transactional ID does not share the verification of its producer ID', async () => {
  const { released, add, answer } = setUp();
  add(1, 0);
  add(2, 0, 'other');
  await answer(ok(undefined));
  await answer(failed({ error: 'invalid-producer-id-mapping' }));
  expect(released).toEqual(['1 ok', '2 invalid-producer-id-mapping']);
});
