import { expect, test } from 'vitest';
import { NodeClock } from './node-clock.js';

const epochMs = 1_800_000_000_000;

test('a delay is measured against the fastest message, whatever the two clocks read', () => {
  const clock = new NodeClock();
  expect(clock.localTimeOf(epochMs, 50)).toBe(50);
  expect(clock.localTimeOf(epochMs + 100, 130)).toBe(130);
  expect(clock.localTimeOf(epochMs + 200, 5_000)).toBe(230);
});

test("a response corrects the estimate after the node's clock was set back, but not if it was merely delayed", () => {
  const clock = new NodeClock();
  clock.localTimeOf(epochMs, 0);
  clock.noteResponse(epochMs + 1_000, 1_000, 9_000);
  expect(clock.localTimeOf(epochMs + 1_001, 9_001)).toBe(1_001);
  clock.noteResponse(epochMs - 50_000, 10_000, 10_010);
  expect(clock.localTimeOf(epochMs - 49_000, 11_010)).toBe(11_000);
});
