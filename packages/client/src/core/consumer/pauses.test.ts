import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { PausedPartitions } from './pauses.js';

const change = fc.tuple(fc.option(fc.array(fc.nat(3)), { nil: undefined }), fc.boolean());

test('a partition follows the last pause or resume that named it or the whole topic', async () => {
  const property = fc.property(fc.array(change), (changes) => {
    const pauses = new PausedPartitions();
    for (const [partitions, isPaused] of changes) pauses.set(partitions, isPaused);
    const last = (partition: number) => changes.findLast(([partitions]) => partitions?.includes(partition) ?? true)?.[1] ?? false;
    // Partition 4 is never named explicitly.
    const expected = [0, 1, 2, 3, 4].map(last);
    expect([0, 1, 2, 3, 4].map((partition) => pauses.has(partition))).toEqual(expected);
    expect(pauses.isEmpty).toBe(!expected.includes(true));
  });
  await fc.assert(property);
});
