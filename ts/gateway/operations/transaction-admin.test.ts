import { failed, ok } from '@millrace/common/result';
import type { Offset } from '@millrace/protocol/offset';
import { expect, test } from 'vitest';
import type { OpenPartitionTransaction, TransactionDescription, TransactionFilter } from '../../model/transactions.js';
import { abortTransaction, listTransactions } from './transaction-admin.js';

const part = (producerId: number, partition: number, firstOffset: number): OpenPartitionTransaction => ({
  topic: 't',
  partition,
  producerId,
  producerEpoch: 0,
  firstOffset: firstOffset as Offset,
  highWatermark: 100 as Offset,
  startedMs: 100,
});

const known = (producerId: number, state: TransactionDescription['state'], partitions: readonly number[]) => ({
  transactionalId: `id-${producerId}`,
  producerId,
  producerEpoch: 0,
  state,
  timeoutMs: 60_000,
  startedMs: 900,
  partitions: partitions.map((partition) => ({ topic: 't', partition })),
});

/**
 * Each call of `listOpen` returns the next of `snapshots`, and then the last again. Without `described`, coordinators are down.
 */
function cluster(snapshots: OpenPartitionTransaction[][], described?: readonly TransactionDescription[]) {
  const aborted: unknown[] = [];
  type Done = (result: unknown) => void;
  const matching = ({ states, producerIds }: TransactionFilter) =>
    described?.filter(
      ({ state, producerId }) => (states?.includes(state) ?? true) && (producerIds?.includes(producerId) ?? true),
    );
  const transactions = {
    listOpen: (done: Done) => done(ok(snapshots.length > 1 ? snapshots.shift() : snapshots[0])),
    listAll: (filter: TransactionFilter, done: Done) =>
      done(described ? ok(matching(filter)) : failed({ error: 'coordinator-not-available' })),
    forward: (_: string, request: { transactionalId: string }, done: Done) =>
      done(ok(described?.find(({ transactionalId }) => transactionalId === request.transactionalId))),
    abortHanging: (request: unknown, done: Done) => done(ok(aborted.push(request))),
  };
  const ports = { transactions, clock: { wallMs: () => 1000 } } as unknown as Parameters<typeof listTransactions>[0];
  return { ports, aborted };
}

test('a part that its coordinator does not track is hanging, even while the producer has another transaction', async () => {
  const open = [part(1, 0, 10), part(1, 1, 40), part(2, 0, 70), part(3, 0, 90)];
  const { ports } = cluster([open], [known(1, 'Ongoing', [1, 2]), known(2, 'CompleteCommit', []), known(4, 'Empty', [])]);
  const listed = await listTransactions(ports, false);
  expect(listed.ok && listed.value).toMatchObject([
    { transactionalId: undefined, producerId: 3, state: 'Hanging', ageMs: 900, partitions: [{ heldBack: 10 }] },
    { transactionalId: 'id-1', state: 'Hanging', partitions: [{ partition: 0, firstOffset: 10, heldBack: 90 }] },
    { transactionalId: 'id-2', state: 'Hanging' },
    {
      transactionalId: 'id-1',
      state: 'Ongoing',
      ageMs: 100,
      partitions: [
        { partition: 1, firstOffset: 40, heldBack: 60 },
        { partition: 2, firstOffset: undefined, heldBack: 0 },
      ],
    },
  ]);
});

test('a transaction that ends while the list is being made is not reported as hanging', async () => {
  const { ports } = cluster([[part(1, 0, 10)], [part(1, 0, 20)]], [known(1, 'CompleteCommit', [])]);
  expect(await listTransactions(ports, false)).toEqual(ok([]));
});

test('only a hanging transaction can be aborted by its offset', async () => {
  const open = [part(1, 0, 10), part(2, 0, 20)];
  const access = { recordChange: () => undefined };
  const at = (firstOffset: number) => ({ topic: 't', partition: 0, firstOffset });
  const { ports, aborted } = cluster([open], [known(1, 'PrepareCommit', [0])]);
  expect(await abortTransaction(ports, access, at(10))).toMatchObject(failed({ error: 'invalid-request' }));
  expect(await abortTransaction(ports, access, at(11))).toMatchObject(failed({ error: 'no-transaction' }));
  expect(await abortTransaction(ports, access, at(20))).toEqual(ok(true));
  expect(aborted).toEqual([at(20)]);

  const down = cluster([open]);
  expect(await listTransactions(down.ports, false)).toMatchObject(ok([{ state: 'Unknown' }, { state: 'Unknown' }]));
  expect(await abortTransaction(down.ports, access, at(20))).toMatchObject(failed({ error: 'coordinator-not-available' }));
  expect(down.aborted).toEqual([]);
});
