import type { TopicId } from '@millrace/protocol/ids';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { decodeToken, encodeToken, type Position, type StartPosition } from './positions.js';

const topicId = '0123456789abcdef0123456789abcdef' as TopicId;
const position: fc.Arbitrary<Position> = fc.record({
  topicId: fc.constant(topicId),
  offset: fc.maxSafeNat(),
  leaderEpoch: fc.option(fc.nat(), { nil: undefined }),
});

const from: fc.Arbitrary<StartPosition> = fc.oneof(
  fc.constantFrom('beginning' as const, 'end' as const),
  fc.record({ offset: fc.maxSafeNat() }),
  fc.record({ time: fc.maxSafeNat() }),
);

test('a resume token round-trips its positions and is URL-safe', async () => {
  const positions = fc.array(fc.tuple(fc.nat(), fc.oneof(position, from)), { minLength: 1 });
  const vectors = fc.array(fc.tuple(fc.string({ unit: 'grapheme' }), positions));
  const property = fc.property(vectors, (rows) => {
    const vector = new Map(rows.map(([topic, partitions]) => [topic, new Map(partitions)]));
    const token = encodeToken(vector);
    expect(encodeURIComponent(token)).toBe(token);
    expect(decodeToken(token)).toEqual(vector);
  });
  await fc.assert(property);
});

test('rejects a malformed resume token with an explanation', async () => {
  const rows = (value: unknown) => `1.${btoa(JSON.stringify(value))}`;
  const wrongRows = [
    ['t', 0, topicId, -1],
    ['t', 0, 'x', 1],
    ['t', 0, 'x'],
    ['t', 0, null],
    ['t', 0, { offset: -1 }],
  ];
  const wrong = ['', '1.', '2.W10', '1.!!!', rows({}), rows([1]), ...wrongRows.map((row) => rows([row]))];
  for (const token of wrong) expect(() => decodeToken(token)).toThrow('invalid resume token');
  const property = fc.property(fc.string(), (token) => {
    expect(() => decodeToken(token)).toThrow('invalid resume token');
  });
  await fc.assert(property);
});
