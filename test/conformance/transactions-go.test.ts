import { describe } from 'vitest';
import { openGoClient } from './go-clients.js';
import { bootstrapOf } from './transaction-cluster.js';
import { testTransactions } from './transaction-suite.js';

describe('transactions of franz-go on three nodes', () => {
  testTransactions({ open: (cluster) => openGoClient('transactor', bootstrapOf(cluster)), fenced: /PRODUCER_FENCED/ });
});
