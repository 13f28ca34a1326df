import { expect, test } from 'vitest';
import { isDue } from './state.js';

const hourMs = 3_600_000;

test('a run is due at its time, and at once if a clock that was ahead has set that time', () => {
  const state = { schedule: { url: 's3://backups', intervalMs: hourMs, keep: 1 }, succeededMs: 0, needsFullBackup: false };
  const dueTimesMs = [0, 1, hourMs + 10_000, 8 * hourMs];
  expect(dueTimesMs.map((dueMs) => isDue({ ...state, dueMs }, 0))).toEqual([true, false, false, true]);
});
