import { describe } from 'vitest';
import { openNodeClient } from './node-clients.js';
import { bootstrapOf } from './transaction-cluster.js';
import { testTransactions } from './transaction-suite.js';

describe('transactions of kafkajs on three nodes', () => {
  testTransactions({
    open: (cluster) => openNodeClient('kafkajs-transactor', bootstrapOf(cluster)),
    fenced: /INVALID_PRODUCER_EPOCH/,
    lacksStableOffsets: true,
  });
});
