import { expect, test } from 'vitest';
import { encodeValue, keyOfUpdate, Received } from './updates.js';

const keys = { groupsCount: 2, keysPerGroup: 2 };

/** A subscriber of group 1, which has the odd updates. */
function receive(updates: readonly number[], maySkip: boolean): Received {
  const received = new Received(keys, 1, maySkip);
  for (const update of updates) received.add(keyOfUpdate(keys, update), encodeValue(update, 0));
  return received;
}

test('a subscriber is current only with the latest value of each of its keys', () => {
  expect([5, 6, 7, 8].map((count) => receive([1, 3, 5], false).isCurrent(count))).toEqual([true, true, true, false]);
  expect([receive([5, 7], true).isCurrent(8), receive([7], true).isCurrent(8)]).toEqual([true, false]);
});

test.each([
  ['a skipped record', [1, 9], false],
  ['a repeated value', [1, 1], true],
  ['an older value', [5, 1], true],
  ['a key of another group', [2], true],
])('%s fails the run', (_, updates, maySkip) => {
  expect(() => receive(updates, maySkip).isCurrent(0)).toThrow('received update');
});
