import { expect, test } from 'vitest';
import { AckGaps } from './ack-gaps.js';

function gapsOf(...acks: readonly [partition: string, sentMs: number, ackedMs: number][]): AckGaps {
  const gaps = new AckGaps(['java'], 2);
  for (const [partition, sentMs, ackedMs] of acks)
    gaps.record({ kind: 'ack', client: 'java', partition, offset: 0, value: '', sentMs, ackedMs });
  return gaps;
}

test('a stalled partition has a gap although another partition continues', () => {
  const gaps = gapsOf(['a', 0, 5], ['b', 100, 105], ['b', 400, 405], ['a', 10, 510]);
  expect(gaps.takeLongest().get('java')).toBe(500);
  expect(gaps.takeLongest().get('java')).toBe(0);
});

test('time without an unacknowledged record is not a gap, and neither is time in a queue that moves', () => {
  expect(gapsOf(['a', 0, 5], ['a', 1000, 1007]).takeLongest().get('java')).toBe(7);
  expect(gapsOf(['a', 0, 20], ['a', 0, 40], ['a', 0, 60]).takeLongest().get('java')).toBe(20);
});

test('a client is waiting until every partition has acknowledged a record sent since the given time', () => {
  expect(gapsOf(['a', 100, 105]).waitingSince(100)).toEqual(['java']);
  expect(gapsOf(['a', 100, 105], ['b', 99, 200]).waitingSince(100)).toEqual(['java']);
  expect(gapsOf(['a', 100, 105], ['b', 101, 200]).waitingSince(100)).toEqual([]);
});
