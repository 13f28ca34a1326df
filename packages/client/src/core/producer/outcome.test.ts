import { type ErrorName, errors } from '@millrace/protocol/errors';
import { retries } from '@millrace/protocol/proto/enums';
import { expect, test } from 'vitest';
import { errorForName, fromWireError, MillraceError } from '../errors.js';
import { outcomeOfError } from './outcome.js';

const names = Object.keys(errors) as ErrorName[];

test('a batch is retried exactly when its error is retriable', () => {
  const special: readonly string[] = ['duplicate-sequence', 'out-of-order-sequence', 'unknown-producer'];
  for (const name of names.filter((one) => !special.includes(one))) {
    const isRetried = outcomeOfError(errorForName(name)).kind === 'retry';
    expect([name, isRetried]).toEqual([name, errors[name].retry !== 'never']);
  }
  expect(special.map((name) => outcomeOfError(errorForName(name as ErrorName)).kind)).toEqual([
    'stored',
    'sequence-gap',
    'unknown-producer',
  ]);
});

test('an unknown error code follows the retry hint and counts as possibly stored', () => {
  const wire = (retry: number) => ({ code: 999, text: 'new', retry, retryAfterMs: 7, recordIndex: null });
  expect(outcomeOfError(fromWireError(wire(retries.later)))).toMatchObject({ kind: 'retry', isMaybeStored: true });
  expect(outcomeOfError(fromWireError(wire(retries.never)))).toMatchObject({ kind: 'rejected', isMaybeStored: true });
  expect(outcomeOfError(fromWireError(wire(77)))).toMatchObject({ kind: 'rejected' });
});

test('the retry hint decides whether limit-exceeded is retried', () => {
  const { code } = errors['limit-exceeded'];
  const wire = (retry: number) => ({ code, text: 'too many', retry, retryAfterMs: 70, recordIndex: null });
  expect(outcomeOfError(fromWireError(wire(retries.never)))).toMatchObject({ kind: 'rejected', isMaybeStored: false });
  const later = outcomeOfError(fromWireError(wire(retries.later)));
  expect(later).toMatchObject({ kind: 'retry', isMaybeStored: false, error: { retryAfterMs: 70 } });
});

test('an error carries its class name, code and hint', () => {
  const { code } = errors['disk-full'];
  const error = fromWireError({ code, text: 'full', retry: retries.later, retryAfterMs: 50, recordIndex: null });
  expect(error).toBeInstanceOf(MillraceError);
  expect(error).toMatchObject({ name: 'StorageError', code: 'disk-full', retriable: true, retryAfterMs: 50 });
  expect(error.message).toContain(error.hint);
  for (const name of names) expect(errorForName(name).name).not.toBe('MillraceError');
});
