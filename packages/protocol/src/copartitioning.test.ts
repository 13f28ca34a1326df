import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { divideNumbers, type NumberOwner } from './copartitioning.js';

function regroup(names: readonly string[], owners: readonly NumberOwner[], counts: readonly number[]) {
  const numbersOf = (name: string) => owners.flatMap((owner, number) => (owner.name === name ? [number] : []));
  return divideNumbers(
    names.map((name) => ({ memberId: name, name, numbers: numbersOf(name) })),
    counts,
  );
}

const someNames = fc.uniqueArray(fc.constantFrom(...'abcdefg'), { minLength: 1 });

test('every topic is spread evenly, whatever the members had before and in whatever order they are listed', async () => {
  const someCounts = fc.array(fc.integer({ min: 1, max: 30 }), { minLength: 1, maxLength: 4 });
  await fc.assert(
    fc.property(someNames, someNames, someCounts, (before, names, counts) => {
      const previous = regroup(before, [], counts);
      const owners = regroup(names, previous, counts);
      expect(owners).toHaveLength(Math.max(...counts));
      expect(regroup([...names].reverse(), previous, counts)).toEqual(owners);
      for (const count of counts) {
        const shares = names.map((name) => owners.slice(0, count).filter((owner) => owner.name === name).length);
        expect(Math.max(...shares) - Math.min(...shares)).toBeLessThanOrEqual(1);
      }
    }),
  );
});

test('when a member leaves, only its numbers move', async () => {
  await fc.assert(
    fc.property(someNames, fc.integer({ min: 1, max: 40 }), (names, count) => {
      const before = regroup([...names, 'z'], [], [count]);
      const after = regroup(names, before, [count]);
      for (const [number, { name }] of before.entries()) if (name !== 'z') expect(after[number]?.name).toBe(name);
    }),
  );
});

test('a member that returns under its name gets its numbers back', () => {
  const before = regroup(['a', 'b', 'c'], [], [12]);
  const after = regroup(['a', 'b', 'c'], regroup(['a', 'c'], before, [12]), [12]);
  expect(after.map(({ name }) => name)).toEqual(before.map(({ name }) => name));
});

test('a large group is divided evenly, and a new member takes only its share', () => {
  const names = Array.from({ length: 600 }, (_, index) => `m${index}`);
  const before = regroup(names.slice(1), [], [1_200]);
  const after = regroup(names, before, [1_200]);
  expect(new Set(names.map((name) => after.filter((owner) => owner.name === name).length))).toEqual(new Set([2]));
  expect(after.filter((owner, number) => owner.name !== before[number]?.name)).toHaveLength(2);
});
