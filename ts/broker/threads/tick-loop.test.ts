import { setImmediate } from 'node:timers/promises';
import { systemClock } from '@millrace/common/clock';
import { expect, test } from 'vitest';
import { TickLoop } from './tick-loop.js';

test('a worker that always has more work gets only a few ticks before the event loop runs', async () => {
  const loop = new TickLoop({ ...systemClock, monotonicMs: () => 1000 }, () => undefined);
  let ticksCount = 0;
  loop.add({ tick: () => ++ticksCount < 1000 }, []);
  const iteration = setImmediate();
  loop.wake();
  await iteration;
  expect(ticksCount).toBe(9);
  loop.stop();
});

test('ticks that each take a long time do not count as a quiet thread', async () => {
  let [nowMs, ticksCount] = [0, 0];
  const loop = new TickLoop({ ...systemClock, monotonicMs: () => nowMs }, () => undefined);
  const tick = () => {
    nowMs += 100;
    return ++ticksCount < 1000;
  };
  loop.add({ tick }, []);
  const iteration = setImmediate();
  loop.wake();
  await iteration;
  expect(ticksCount).toBeLessThan(10);
  loop.stop();
});
