import { expect, test } from 'vitest';
import { SteadyTime } from './steady-time.js';

const start = 1_700_000_000_000;
const month = 30 * 86_400_000;

/** Simulates a machine whose wall clock is off by `error` ms and is read once a second. */
function machine() {
  const state = { nowMs: 0, error: 0 };
  const time = new SteadyTime(0, () => start + state.nowMs + state.error);
  const advance = (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      state.nowMs += 1_000;
      time.at(state.nowMs);
    }
    return time.at(state.nowMs) - start - state.nowMs;
  };
  return { state, advance };
}

test('accepts a forward or backward clock jump after it has lasted a minute', () => {
  const { state, advance } = machine();
  for (const error of [month, 0, -month]) {
    const before = advance(1);
    state.error = error;
    expect(advance(59)).toBe(before);
    expect(advance(3)).toBe(error);
  }
});

test('ignores a clock that is briefly wrong or never settles', () => {
  const { state, advance } = machine();
  state.error = month;
  advance(50);
  state.error = 0;
  expect(advance(100)).toBe(0);
  for (let round = 0; round < 100; round++) {
    state.error = round * 10_000;
    expect(advance(30)).toBe(0);
  }
});
