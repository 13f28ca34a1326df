import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { diffLines } from './line-diff.js';

test('keeps the common lines between two changes', () => {
  expect(diffLines([...'abcde'], [...'aXcdYe']).map(({ mark, text }) => mark + text)).toEqual([
    ' a',
    '-b',
    '+X',
    ' c',
    ' d',
    '+Y',
    ' e',
  ]);
});

test('both texts can be rebuilt from their diff', async () => {
  const lines = fc.array(fc.constantFrom('a', 'b', 'c'));
  await fc.assert(
    fc.property(lines, lines, (before, after) => {
      const without = (mark: string) => diffLines(before, after).flatMap((line) => (line.mark === mark ? [] : line.text));
      expect([without('+'), without('-')]).toEqual([before, after]);
    }),
  );
});
