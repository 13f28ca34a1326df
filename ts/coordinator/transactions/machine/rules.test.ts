import { expect, test } from 'vitest';
import { init } from './rules.js';
import type { Transaction } from './transaction.js';

test('a producer ID from before a cluster recovery is replaced at the next init', () => {
  const initWith = (transaction: Transaction | undefined, freshProducerId: number, producerIdsStart: number) => {
    const context = { wallMs: 0, freshProducerId, partitionsSizeMax: 100, producerIdsStart };
    const outcome = init(transaction, { transactionalId: 'id', timeoutMs: 1000 }, context);
    return outcome.kind === 'respond' ? outcome.next : undefined;
  };
  const old = initWith(undefined, 7, 0);
  expect(initWith(old, 8, 0)).toMatchObject({ producerId: 7, producerEpoch: 1 });
  const replaced = initWith(old, 100, 100);
  expect(replaced).toMatchObject({ producerId: 100, producerEpoch: 0 });
  expect(initWith(replaced, 101, 100)).toMatchObject({ producerId: 100, producerEpoch: 1 });
});
