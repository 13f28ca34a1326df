import type { Failure } from '@millrace/protocol/errors';
import { expect, test } from 'vitest';
import { DiskWatch } from './disk-watch.js';

/** Monitors a fake 100 MiB disk. Each call to `at` sets its usage and runs the next poll, one second later. */
function createFixture(fullPercent: number) {
  const notifications: (Failure | undefined)[] = [];
  let free = 50;
  let now = 0;
  let poll: () => void = () => undefined;
  const clock = {
    monotonicMs: () => now,
    wallMs: () => 0,
    after: (_ms: number, callback: () => void) => {
      poll = callback;
      return () => undefined;
    },
  };
  const space = () => ({ ok: true, value: { freeSize: free * 2 ** 20, totalSize: 100 * 2 ** 20 } }) as const;
  let headroom = 0;
  const reserve = {
    partsCount: 4,
    held: 0,
    fill: () => {
      reserve.held = 4;
    },
    releasePart: () => reserve.held > 0 && reserve.held-- > 0,
    holdsCleanerPart: true,
    releaseCleanerPart: () => {
      reserve.holdsCleanerPart = false;
    },
    fillCleanerPart: (): boolean => {
      reserve.holdsCleanerPart = free > 0;
      return reserve.holdsCleanerPart;
    },
  };
  const watch = new DiskWatch(clock, space, fullPercent, reserve, {
    onReserveReleased: () => undefined,
    onSpace: ({ headroomSize }) => {
      headroom = headroomSize / 2 ** 20;
    },
    onFull: (rejection) => notifications.push(rejection),
  });
  watch.start();
  const at = (percent: number) => {
    free = 100 - percent;
    now += 1000;
    poll();
  };
  return { watch, at, reserve, notifications: () => notifications.splice(0), headroom: () => headroom };
}

test('reports the disk full at the threshold, and recovers only well below it', () => {
  const { at, notifications } = createFixture(90);
  at(89);
  expect(notifications()).toEqual([]);
  at(90);
  const message = 'the disk is 90.0% full (10 MiB left) and the limit is 90%: free up disk space or reduce retention';
  expect(notifications()).toEqual([{ error: 'disk-full', message }]);
  at(95);
  at(89);
  expect(notifications()).toEqual([]);
  at(87);
  expect(notifications()).toEqual([undefined]);
});

test('treats an out-of-space error below the threshold as a full disk', () => {
  const { watch, at, notifications } = createFixture(100);
  at(99);
  watch.noSpace();
  watch.noSpace();
  const message = 'the log ran out of disk space (1 MiB left): free up disk space or reduce retention';
  expect(notifications()).toEqual([{ error: 'disk-full', message }]);
  at(99);
  expect(notifications()).toEqual([]);
  at(97);
  expect(notifications()).toEqual([undefined]);
  watch.noSpace();
  expect(notifications()).toMatchObject([{ error: 'disk-full' }]);
});

test('reports headroom up to the threshold, and none while produce is rejected', () => {
  const { at, headroom } = createFixture(90);
  const headrooms = [50, 80, 90, 89, 87].map((percent) => {
    at(percent);
    return Math.round(headroom());
  });
  expect(headrooms).toEqual([40, 10, 0, 0, 3]);
});

test('backs off exponentially and suggests causes when free space does not explain an out-of-space error', () => {
  const { watch, at, notifications } = createFixture(90);
  /** Triggers an out-of-space error and returns the seconds until produce is accepted again. */
  const secondsRejected = () => {
    watch.noSpace();
    expect(notifications()).toMatchObject([
      { error: 'disk-full', message: expect.stringContaining('(60 MiB left; inodes (see df -i)') },
    ]);
    let seconds = 0;
    for (let rejections: unknown[] = []; rejections.length === 0; rejections = notifications()) {
      at(40);
      seconds += 1;
    }
    return seconds;
  };
  at(40);
  expect(Array.from({ length: 8 }, secondsRejected)).toEqual([1, 2, 4, 8, 16, 32, 60, 60]);
  for (let seconds = 0; seconds < 61; seconds += 1) at(40);
  expect(secondsRejected()).toBe(1);
});

test('releases one part of the reserve when nothing is free, another after each failed write, and refills it when there is room', () => {
  const { watch, at, reserve } = createFixture(95);
  const heldAt = (...percents: number[]) => {
    for (const percent of percents) at(percent);
    return reserve.held;
  };
  expect([heldAt(96, 96), heldAt(100), heldAt(100, 100)]).toEqual([4, 3, 3]);
  watch.noSpace();
  expect([heldAt(100, 100), heldAt(90), heldAt(80), heldAt(100, 100)]).toEqual([2, 2, 4, 3]);
});

test('lends the cleaner its part of the reserve only when nothing is free, and takes it back once the pass has freed space', async () => {
  const { watch, at, reserve } = createFixture(95);
  const isHeldDuringPass = () => watch.withRoomToCompact(async () => reserve.holdsCleanerPart);
  at(96);
  expect(await isHeldDuringPass()).toBe(true);
  at(100);
  expect([await isHeldDuringPass(), reserve.holdsCleanerPart]).toEqual([false, false]);
  at(98);
  expect(reserve.holdsCleanerPart).toBe(true);
});
