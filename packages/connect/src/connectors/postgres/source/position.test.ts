import { expect, test } from 'vitest';
import { PositionTracker } from './position.js';

test('a resumed transaction skips its delivered changes, whatever keepalives precede it', () => {
  const tracker = new PositionTracker({ lsn: 100, changes: 2 }, Number.POSITIVE_INFINITY);
  tracker.keepalive(40);
  tracker.keepalive(100);
  tracker.begin(100);
  expect(tracker.countChange()).toBe(false);
  expect(tracker.position).toEqual({ lsn: 100, changes: 2 });
  expect([tracker.countChange(), tracker.countChange()]).toEqual([false, true]);
  tracker.commit(150);
  tracker.begin(150);
  expect(tracker.countChange()).toBe(true);
});

test('a keepalive moves the position only between transactions', () => {
  const tracker = new PositionTracker({ lsn: 10, changes: 0 }, Number.POSITIVE_INFINITY);
  tracker.begin(100);
  tracker.keepalive(200);
  expect(tracker.position.lsn).toBe(100);
  tracker.commit(150);
  tracker.keepalive(200);
  expect(tracker.position.lsn).toBe(200);
});

test.each([100, 130])('a transaction that commits at %i lies after a snapshot at 100', (commitLsn) => {
  const tracker = new PositionTracker({ lsn: 10, changes: 0 }, 100);
  tracker.begin(commitLsn);
  expect([tracker.isAtEnd, tracker.position]).toEqual([true, { lsn: 100, changes: 0 }]);
});
