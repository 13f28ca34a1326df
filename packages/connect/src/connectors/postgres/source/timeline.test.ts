import { expect, test } from 'vitest';
import { findDivergence } from './timeline.js';

const first = { id: 1, startLsn: 0 };
const second = { id: 2, startLsn: 100 };
const history = {
  earlier: [
    { ...first, endLsn: 100 },
    { ...second, endLsn: 200 },
  ],
  current: { id: 4, startLsn: 200 },
};

test.each([
  [history.current, 900, 3],
  [first, 100, 0],
  [second, 199, 3],
])('the history contains the timeline %j up to LSN %d and %d changes', (timeline, lsn, changes) => {
  expect(findDivergence(history, timeline, { lsn, changes })).toBeUndefined();
});

test.each([
  [first, 101, 0, 'was promoted at 0/64'],
  [first, 100, 1, 'was promoted at 0/64'],
  [{ id: 3, startLsn: 150 }, 160, 0, 'does not continue the timeline 3'],
  [{ id: 4, startLsn: 150 }, 160, 0, 'does not continue the timeline 4'],
])('the history lacks the timeline %j up to LSN %d and %d changes', (timeline, lsn, changes, message) => {
  expect(findDivergence(history, timeline, { lsn, changes })).toContain(message);
});
