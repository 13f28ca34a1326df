import { produceRulesOf } from '@millrace/protocol/produce-rules';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { layout } from '@millrace/protocol/records/header';
import { longMax } from '@millrace/protocol/topic-config';
import { expect, test } from 'vitest';
import { validateTimestamp } from './timestamps.js';

const now = 1_700_000_000_000;
const clock = { rawWallMs: () => now };
const rules = produceRulesOf({ 'message.timestamp.after.max.ms': '2000' }, {});

function batchAt(...timestamps: readonly number[]): Uint8Array {
  const plan = new BatchPlan(timestamps.map((timestamp) => ({ timestamp, key: null, value: null })));
  const bytes = new Uint8Array(plan.size);
  plan.write(bytes, crc32c);
  return bytes;
}

const errorOf = (batch: Uint8Array, topicRules = rules) => validateTimestamp(batch, topicRules, clock);
const ahead = (timestamp: number, ms: number) => ({
  error: 'invalid-timestamp',
  message: `timestamp ${timestamp} is ${ms} ms ahead of the clock, and message.timestamp.after.max.ms is 2000`,
});

test.each([[[0]], [[now + 2000]], [[now + 2000, now]], [[-1]], [[-1, now]]])('accepts timestamps %j', (timestamps) => {
  expect(errorOf(batchAt(...timestamps))).toBeUndefined();
});

test('rejects a timestamp too far in the future and reports the values', () => {
  expect(errorOf(batchAt(now, now + 2001, now))).toEqual(ahead(now + 2001, 2001));
  expect(errorOf(batchAt(2 ** 45))).toEqual(ahead(2 ** 45, 2 ** 45 - now));
});

test('allows at most one hour ahead by default, as Kafka does', () => {
  const defaults = produceRulesOf({}, {});
  expect(errorOf(batchAt(now + 3_600_000), defaults)).toBeUndefined();
  expect(errorOf(batchAt(now + 3_600_001), defaults)).toMatchObject({ error: 'invalid-timestamp' });
});

test('does not read the clock with LogAppendTime or without a limit', () => {
  const throwingClock = {
    rawWallMs: () => {
      throw new Error('asked');
    },
  };
  const stamped = produceRulesOf({ 'message.timestamp.type': 'LogAppendTime', 'message.timestamp.after.max.ms': '0' }, {});
  const unlimited = produceRulesOf({ 'message.timestamp.after.max.ms': String(longMax) }, {});
  for (const topicRules of [stamped, unlimited])
    expect(validateTimestamp(batchAt(0, 2 ** 45), topicRules, throwingClock)).toBeUndefined();
});

test('leaves corrupt batches for the log to reject, because their timestamps are meaningless', () => {
  const damaged = batchAt(now);
  damaged[layout.maxTimestamp + 1] = 0x10;
  expect(errorOf(damaged)).toBeUndefined();
  expect(errorOf(batchAt(2 ** 45).subarray(0, 60))).toBeUndefined();
  expect(errorOf(new Uint8Array(61))).toBeUndefined();
});
