import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { CreditPool } from './credit-pool.js';

const window = 64_000;

test('parts never get more than the consumer gave, and none stalls once the consumer has read everything', async () => {
  const step = fc.record({ part: fc.nat(), size: fc.integer({ min: 1, max: window }), isRead: fc.boolean() });
  const start = fc.integer({ min: 1, max: window });
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 9 }), start, fc.array(step, { maxLength: 80 }), (count, initial, steps) => {
      const pool = new CreditPool(count);
      const held = new Array<number>(count).fill(0);
      let ungranted = initial;
      /** Bytes that the consumer has not returned, including those that an earlier subscription left in its buffer. */
      let unreturned = window - initial;
      const apply = (grants: readonly number[]) => {
        for (const [part, size] of grants.entries()) {
          held[part] = (held[part] ?? 0) + size;
          ungranted -= size;
        }
        expect(ungranted).toBeGreaterThanOrEqual(0);
      };
      apply(pool.add(initial));
      for (const { part: any, size, isRead } of steps) {
        const part = any % count;
        if ((held[part] ?? 0) > 0) {
          held[part] = (held[part] ?? 0) - size;
          unreturned += size;
          apply(pool.use(part, size));
        }
        if (!isRead) continue;
        if (unreturned * 4 >= window) {
          ungranted += unreturned;
          apply(pool.add(unreturned));
          unreturned = 0;
        }
        expect(Math.min(...held)).toBeGreaterThan(0);
      }
    }),
  );
});
