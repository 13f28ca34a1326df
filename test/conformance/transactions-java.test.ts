import { describe } from 'vitest';
import { installTransactor } from '../support/transactions/transactors.mjs';
import { bootstrapOf } from './transaction-cluster.js';
import { testTransactions } from './transaction-suite.js';

describe.each(['java', 'java-classic'] as const)('transactions of %s on three nodes', (library) => {
  testTransactions({
    open: async (cluster) => (await installTransactor(library))(bootstrapOf(cluster)),
    fenced: /ProducerFencedException/,
  });
});
