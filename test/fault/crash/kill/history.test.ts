import { expect, test } from 'vitest';
import { History } from './history.mjs';

const first = { partition: 0, base: 0, last: 1, epoch: 1, crc: 7 };
const second = { partition: 0, base: 2, last: 2, epoch: 1, crc: 8 };

function acked(...batches: (typeof first)[]): History {
  const history = new History();
  for (const batch of batches) history.recordAck(batch);
  return history;
}

test('accepts a log with all acknowledged batches, with or without unacknowledged ones', () => {
  const history = acked(first);
  history.check([first, second]);
  history.check([first]);
  expect(history.ackedCount).toBe(1);
});

test.each([
  ['lost', []],
  ['other bytes', [{ ...first, crc: 9 }]],
  ['other bytes', [{ ...first, last: 0 }]],
  ['where 2 belongs', [first, { ...second, base: 3 }]],
  ['where 0 belongs', [second]],
  ['epochs go back', [{ ...first, epoch: 2 }, second]],
])('detects a violation: %s', (what, batches) => {
  expect(() => acked(first).check(batches)).toThrow(what);
});

test('detects two values for an offset in the same epoch across rounds, but allows them in different epochs', () => {
  const history = acked(first);
  history.check([first, second]);
  history.check([first, { ...second, crc: 9, epoch: 2 }]);
  expect(() => history.check([first, { ...second, crc: 9 }])).toThrow('two values');
});

test('rejects a duplicate ack', () => {
  expect(() => acked(first, first)).toThrow('twice');
});
