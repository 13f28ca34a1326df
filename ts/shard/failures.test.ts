import { errors } from '@millrace/protocol/errors';
import { expect, test } from 'vitest';
import { rejectionCodes } from '../native/log-events.js';
import { failureOfRejection } from './failures.js';

const rejectionOf = (code: (typeof rejectionCodes)[number], first = 0) =>
  ({ partition: 0, requestId: 0, code, details: [first, 0, 0] }) as const;

test.each([
  ['offline', 'storage-failed'],
  ['unconfirmed', 'unconfirmed'],
] as const)('%s: passes on the reason why the log directory is offline', (code, error) => {
  expect(failureOfRejection(rejectionOf(code), 'a sync failed')).toEqual({ error, message: 'a sync failed' });
  expect(failureOfRejection(rejectionOf(code), undefined)).toEqual({ error });
});

test('maps only transport corruption to the retriable Kafka error CORRUPT_MESSAGE', () => {
  const retriable = rejectionCodes.filter(
    (code) => errors[failureOfRejection(rejectionOf(code, 7), undefined).error].kafka === 2,
  );
  expect(retriable).toEqual(['too-short', 'unsupported-magic', 'invalid-length', 'corrupt-batch']);
  expect(failureOfRejection(rejectionOf('unsupported-magic', 1), undefined).error).toBe('invalid-batch');
});
