import { expect, test } from 'vitest';
import { SeriesSelector } from './series-selector.js';

const pairs = (...groups: readonly string[]) =>
  groups.map((group) => ({ group, topic: 'orders', isIdle: group.startsWith('idle') }));

test('keeps a selected series while it exists, and then frees its slot', () => {
  const selector = new SeriesSelector(2);
  const chosen = (...groups: readonly string[]) => selector.choose(pairs(...groups)).map(({ group }) => group);
  expect(chosen('b', 'c')).toEqual(['b', 'c']);
  expect(chosen('a', 'b', 'c')).toEqual(['b', 'c']);
  expect(chosen('a', 'c', 'd')).toEqual(['c', 'a']);
  // Groups without members are reported only if slots are left.
  expect(chosen('c', 'idle 1', 'idle 2')).toEqual(['c', 'idle 1']);
  expect(chosen('idle 1', 'c', 'e')).toEqual(['c', 'e']);
});
