import { failed } from '@millrace/common/result';
import type { ErrorName } from '@millrace/protocol/errors';
import { expect, test } from 'vitest';
import { TransactionRouting, type TransactionRoutingOptions } from './transaction-routing.js';

/** Forwards the end of a transaction to a coordinator that responds with `errors` in turn, and returns the result. */
function endWith(isCommit: boolean, errors: ErrorName[]): unknown {
  const route = { partition: 0, leader: 1, handle: 0, shard: 0 };
  const leaders = {
    routing: { topic: () => ({ partitions: [route] }), view: { nodeId: 1 } },
    clock: { monotonicMs: () => 0, after: (_: number, callback: () => void) => callback() },
    find: () => ({ ok: true, value: { route } }),
  };
  const coordinators = [{ send: (_: unknown, done: (response: unknown) => void) => done(failed({ error: errors.shift() })) }];
  const request = { transactionalId: 'id', producerId: 1, producerEpoch: 0, transactionVersion: 2, isCommit } as const;
  let result: unknown;
  new TransactionRouting({ leaders, coordinators } as unknown as TransactionRoutingOptions).forward(
    { operation: 'end', request },
    (response) => {
      result = response.ok || response.error.error;
    },
  );
  return result;
}

test('a commit that is rejected after a retry is reported as in doubt, because the first attempt may have succeeded', () => {
  expect(endWith(true, ['coordinator-not-available', 'producer-fenced'])).toBe('timed-out');
  expect(endWith(true, ['producer-fenced'])).toBe('producer-fenced');
  expect(endWith(false, ['coordinator-not-available', 'producer-fenced'])).toBe('producer-fenced');
});
