import { describe } from 'vitest';
import { installTransactor } from '../support/transactions/transactors.mjs';
import { bootstrapOf } from './transaction-cluster.js';
import { testTransactions } from './transaction-suite.js';

describe('transactions of librdkafka on three nodes', () => {
  testTransactions({ open: async (cluster) => (await installTransactor('librdkafka'))(bootstrapOf(cluster)), fenced: /_FENCED/ });
});
