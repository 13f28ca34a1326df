import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { type Move, type Population, RandomConsumers, slots } from './random-consumers.js';

const weights: Readonly<Record<Move[0], number>> = {
  go: 60,
  round: 14,
  start: 12,
  leave: 3,
  kill: 1,
  lose: 8,
  subscribe: 3,
  changeTopic: 3,
  resolve: 2,
  pace: 1,
  commit: 12,
  lateCommit: 4,
  marker: 2,
  invalid: 3,
  pass: 6,
  crash: 2,
  compact: 1,
  compare: 1,
};
const kind = fc.constantFrom(
  ...Object.entries(weights).flatMap(([name, weight]) => Array<Move[0]>(weight).fill(name as Move[0])),
);
const move: fc.Arbitrary<Move> = fc.noBias(fc.tuple(kind, fc.nat(slots - 1), fc.nat(40)));
const moves = fc.array(move, { minLength: 100, maxLength: 300, size: 'max' });

test.each<[Population, readonly (keyof RandomConsumers['reached'])[]]>([
  ['consumer', ['handover', 'commit', 'olderEpochCommit', 'fencedCommit', 'rejection']],
  ['mixed', ['handover', 'upgrade', 'downgrade', 'commit', 'fencedCommit', 'rejection']],
  ['share', ['rejection']],
])(
  'a group of %s members keeps its invariants under random actions, lost responses and crashes',
  async (population, expected) => {
    const reached: Record<string, number> = {};
    const property = fc.property(moves, (each) => {
      const consumers = new RandomConsumers(population);
      expect(consumers.play(each)).toEqual([]);
      for (const name of expected) reached[name] = (reached[name] ?? 0) + consumers.reached[name];
    });
    await fc.assert(property, { numRuns: population === 'mixed' ? 120 : 50 });
    for (const name of expected) expect(reached[name], name).toBeGreaterThan(5);
  },
);

const rounds = (count: number) => Array<Move>(count).fill(['round', 0, 0]);
const thenSettle = (...some: readonly Move[]): readonly Move[] => [...some, ...rounds(5), ['commit', 0, 1], ['commit', 2, 3]];

/** Two classic members, an upgrade, static members that are replaced across protocols, a regex, an expiry and a downgrade. */
const migration: readonly Move[] = [
  ...thenSettle(['start', 0, 2], ['start', 2, 1]),
  ...thenSettle(['start', 3, 18], ['changeTopic', 2, 1]),
  ...thenSettle(['kill', 0, 0], ['start', 0, 0], ['marker', 0, 1]),
  ...thenSettle(['leave', 0, 0], ['start', 0, 3], ['lateCommit', 0, 1]),
  ...thenSettle(['kill', 3, 0], ['pass', 0, 60], ...rounds(1), ['pass', 0, 60]),
  ...thenSettle(['leave', 0, 0], ['start', 0, 2], ['lateCommit', 0, 1]),
];

test('a crash after any record of a migration to the consumer protocol and back is harmless', () => {
  const undisturbed = new RandomConsumers('mixed');
  expect(undisturbed.play(migration)).toEqual([]);
  expect(Math.min(undisturbed.reached.upgrade, undisturbed.reached.downgrade)).toBeGreaterThan(0);
  for (let count = 1; count <= undisturbed.server.log.records.length; count++) {
    const consumers = new RandomConsumers('mixed');
    consumers.server.crashAtCount = count;
    expect(consumers.play(migration), `a crash after record ${count}`).toEqual([]);
  }
});

test.each([
  ['at once', []],
  ['in steps', [['pace', 0, 0]]],
] as const)('a member that syncs after a downgrade, a crash and an upgrade joins again (assigned %s)', (_, pacing) => {
  const go = (...some: readonly number[]) => some.map((slot): Move => ['go', slot, 0]);
  const consumers = new RandomConsumers('mixed');
  // The member in slot 0 prefers the assignor `b`, but the downgraded group stores only `a`.
  const violations = consumers.play([
    ['start', 2, 0],
    ['start', 1, 40],
    ['start', 0, 35],
    ...go(1),
    ...rounds(1),
    ...go(1, 1),
    ['leave', 2, 0],
    ...go(0, 1, 1, 0, 1, 0),
    ['start', 2, 0],
    ['crash', 0, 4],
    ...go(1),
    ...pacing,
  ]);
  expect(violations).toEqual([]);
  expect(consumers.server.crashesCount).toBe(1);
});

test('partitions that are added while a static classic leader restarts get an owner when it joins again', () => {
  const restart: readonly Move[] = [['start', 1, 8], ...rounds(2), ['leave', 1, 0], ['changeTopic', 1, 1], ['start', 1, 8]];
  expect(new RandomConsumers('mixed').play(restart)).toEqual([]);
});
