import { expect, test } from 'vitest';
import { type ReadState, summaryOf } from './summary.js';

const live: ReadState = { phase: { name: 'live' }, isPaused: false };

test.each([
  [{ phase: { name: 'opening' }, isPaused: false }, true, false, 'Opening…'],
  [live, true, false, 'Live'],
  [live, true, true, 'Live, sampled'],
  [live, false, true, 'Reconnecting…'],
  [{ ...live, isPaused: true }, true, true, 'Paused'],
  [{ phase: { name: 'held' }, isPaused: false }, true, false, 'Page full'],
  [{ phase: { name: 'failed', why: 'x' }, isPaused: true }, false, false, 'Failed'],
] as const)('%j, connected %j, sampling %j: %s', (reading, isConnected, isSampling, word) => {
  expect(summaryOf(reading, isConnected, isSampling).label).toBe(word);
});
