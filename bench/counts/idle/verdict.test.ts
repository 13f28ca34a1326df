import { expect, test } from 'vitest';
import type { Site } from './layout.js';
import { costOf, findGrowth, lowerQuartile, type Rule } from './verdict.js';

const sites: readonly Site[] = [
  { meter: 'Rust steps', name: 'append' },
  { meter: 'Rust steps', name: 'publish' },
  { meter: 'system calls', name: '' },
];
const rule: Rule = {
  factor: 1.3,
  slack: { 'Rust steps': 10, 'JavaScript steps': 0, 'heap bytes': 0, 'system calls': 2 },
  functionSlack: 50,
};
const costOfAll = (samples: readonly (readonly number[])[]) =>
  costOf(
    sites,
    samples.map((counts) => new Map(counts.entries())),
    lowerQuartile,
  );

test.each([
  { case: 'a little more of everything', samples: [[1300, 20, 15]], found: [] },
  { case: 'a larger total', samples: [[1330, 10, 10]], found: ['1010 -> 1340  Rust steps', '  1000 -> 1330  append'] },
  {
    case: 'one function within the total',
    samples: [[1000, 70, 10]],
    found: ['1010 -> 1070  Rust steps', '  10 -> 70  publish'],
  },
  { case: 'a second node', samples: [[1000, 10, 10, 0, 60]], found: ['1010 -> 1070  Rust steps', '  10 -> 70  publish'] },
  { case: 'more system calls', samples: [[1000, 10, 16]], found: ['10 -> 16  system calls'] },
  {
    case: 'a different timer in each sample',
    samples: [
      [9000, 10, 10],
      [1000, 9000, 10],
      [1000, 10, 9000],
    ],
    found: [],
  },
])('reports $found for $case', ({ samples, found }) => {
  expect(findGrowth(costOfAll([[1000, 10, 10]]), costOfAll(samples), rule)).toEqual(found);
});
