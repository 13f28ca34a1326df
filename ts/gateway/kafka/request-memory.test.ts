import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { RequestMemoryLimiter } from './request-memory.js';

const sizeMax = 25_600;

test('heavy connections wait, light ones continue, and none starts a request above the limit', () => {
  const limiter = new RequestMemoryLimiter(sizeMax, 0);
  const [heavy, other, light] = [limiter.open(() => 'ann'), limiter.open(() => 'ann'), limiter.open(() => 'ann')];
  heavy.add(sizeMax / 8);
  expect([limiter.mayStartRequest(heavy), limiter.mayStartRequest(other)]).toEqual([false, true]);
  other.add(sizeMax / 2);
  light.add(99);
  expect([limiter.isUnderPressure, limiter.mayStartRequest(heavy), limiter.mayStartRequest(light)]).toEqual([true, false, true]);
  light.add(1);
  expect(limiter.mayStartRequest(light)).toBe(false);
  const late = limiter.open(() => 'ann');
  expect(limiter.mayStartRequest(late)).toBe(true);
  other.add(sizeMax / 2);
  expect(limiter.mayStartRequest(late)).toBe(false);
  other.close();
  other.add(-5);
  expect([limiter.total, limiter.mayStartRequest(late)]).toEqual([sizeMax / 8 + 100, true]);
});

test('the total matches the in-flight requests, and only the last one started can exceed the limit', async () => {
  const steps = fc.array(fc.tuple(fc.nat(20), fc.nat(4000), fc.boolean()), { maxLength: 300 });
  await fc.assert(
    fc.property(steps, (actions) => {
      const limiter = new RequestMemoryLimiter(sizeMax, 0);
      const connections = Array.from({ length: 21 }, () => ({ memory: limiter.open(() => 'ann'), inFlight: [] as number[] }));
      for (const [at, size, completes] of actions) {
        const { memory, inFlight } = connections[at] as (typeof connections)[number];
        if (completes) memory.add(-(inFlight.pop() ?? 0));
        else if (limiter.mayStartRequest(memory)) {
          expect(limiter.total).toBeLessThan(sizeMax);
          memory.add(size);
          inFlight.push(size);
        }
      }
      expect(limiter.total).toBe(connections.reduce((sum, { inFlight }) => sum + inFlight.reduce((a, b) => a + b, 0), 0));
      for (const { memory } of connections) memory.close();
      expect(limiter.total).toBe(0);
    }),
  );
});

test("one sender's large response stops only its own connections, up to the overdraft", () => {
  const limiter = new RequestMemoryLimiter(sizeMax, 2 * sizeMax);
  const open = (sender: string) => limiter.open(() => sender);
  open('ann').add(2 * sizeMax);
  expect([limiter.mayStartRequest(open('ann')), limiter.mayStartRequest(open('bob'))]).toEqual([false, true]);
  open('cy').add(sizeMax);
  expect(limiter.mayStartRequest(open('bob'))).toBe(false);
});
