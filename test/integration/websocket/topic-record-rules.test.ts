import { systemClock } from '@millrace/common/clock';
import { ok } from '@millrace/common/result';
import { keyProblem, type ProduceRules, produceRulesOf } from '@millrace/protocol/produce-rules';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { layout } from '@millrace/protocol/records/header';
import { longMax } from '@millrace/protocol/topic-config';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ExpansionBudget, RecordErrorBudget, validateRecords } from '../../../ts/gateway/operations/topic-record-rules.js';
import { recordWork } from '../../../ts/native/codec.js';
import { batchAround, encodedRecord } from '../../support/hostile-batches.js';
import { routedTopic } from './routed-topic.js';

// Tests record-level validation. test/conformance/kcat.test.ts covers it through a real client with every codec.

const compacted = produceRulesOf({ 'cleanup.policy': 'compact,delete' }, {});
const now = 1_700_000_000_000;
const recent = produceRulesOf({ 'message.timestamp.before.max.ms': '1000' }, {});
const clock = { ...systemClock, rawWallMs: () => now, expiryMs: () => now };
const key = new TextEncoder().encode('key');

function errorOf(
  batch: Uint8Array,
  rules: ProduceRules,
  work = recordWork,
  budget = new ExpansionBudget(),
  batchSizeMax = 1 << 20,
) {
  const ports = { clock, recordWork: work, log: { debug: () => undefined, info: () => undefined } };
  const routed = routedTopic(0);
  return validateRecords(
    batch,
    { ...routed, topic: { ...routed.topic, rules, batchSizeMax } },
    ports,
    budget,
    new RecordErrorBudget(0),
  );
}

const batchOf = (...keys: readonly (Uint8Array | null)[]) => batchWith(keys.map((each) => ({ timestamp: 1, key: each })));
const batchAt = (...timestamps: readonly number[]) => batchWith(timestamps.map((timestamp) => ({ timestamp, key: null })));

function batchWith(records: readonly { readonly timestamp: number; readonly key: Uint8Array | null }[]): Uint8Array {
  const plan = new BatchPlan(records.map((record) => ({ ...record, value: null })));
  const bytes = new Uint8Array(plan.size);
  plan.write(bytes, crc32c);
  return bytes;
}

function seal(batch: Uint8Array): Uint8Array {
  const view = new DataView(batch.buffer, batch.byteOffset, batch.length);
  view.setUint32(layout.crc, crc32c(batch.subarray(layout.attributes)));
  return batch;
}

test('a node whose time is not confirmed accepts any timestamp, and still requires keys', () => {
  const batch = batchAt(now - 86_400_000, now + 86_400_000);
  expect(errorOf(batch, recent)?.error).toBe('invalid-timestamp');
  const expiryMs = vi.spyOn(clock, 'expiryMs').mockReturnValue(Number.NEGATIVE_INFINITY);
  onTestFinished(() => expiryMs.mockRestore());
  expect(errorOf(batch, recent)).toBeUndefined();
  expect(errorOf(batch, compacted)?.error).toBe('invalid-batch');
});

test('while a node ignores a jump of its system clock, it accepts the timestamps of both times', () => {
  const rawWallMs = vi.spyOn(clock, 'rawWallMs');
  onTestFinished(() => rawWallMs.mockRestore());
  for (const systemMs of [now - 86_400_000, now + 86_400_000]) {
    rawWallMs.mockReturnValue(systemMs);
    expect(errorOf(batchAt(now, systemMs), recent)).toBeUndefined();
  }
});

test('a compacted topic requires a key on every record, and accepts an empty key', () => {
  expect(errorOf(batchOf(key, new Uint8Array(0)), compacted)).toBeUndefined();
  expect(errorOf(batchOf(key, null, null), compacted)).toEqual({
    error: 'invalid-batch',
    message: 'record 1 has no key: a compacted topic cannot accept records without a key (cleanup.policy)',
    recordIndex: 1,
  });
});

test('rejects a record that is too old, wherever it is in the batch', () => {
  expect(errorOf(batchAt(now, now - 1000, now), recent)).toBeUndefined();
  expect(errorOf(batchAt(-1), recent)).toBeUndefined();
  expect(errorOf(batchAt(now, now - 1001, now), recent)).toEqual({
    error: 'invalid-timestamp',
    message: 'record 1 has a timestamp older than message.timestamp.before.max.ms (1000) allows',
    recordIndex: 1,
  });
});

const nearFuture = produceRulesOf({ 'message.timestamp.after.max.ms': '2000' }, {});
const ahead = (timestamp: number) =>
  `timestamp ${timestamp} is ${timestamp - now} ms ahead of the clock, and message.timestamp.after.max.ms is 2000`;

test.each([[[0]], [[now + 2000]], [[now + 2000, now]], [[-1]], [[-1, now]]])('accepts timestamps %j', (timestamps) => {
  expect(errorOf(batchAt(...timestamps), nearFuture)).toBeUndefined();
});

test('rejects a timestamp too far in the future, also if only the header has it', () => {
  const error = 'invalid-timestamp';
  expect(errorOf(batchAt(now, now + 2001, now), nearFuture)).toEqual({
    error,
    message: `record 1: ${ahead(now + 2001)}`,
    recordIndex: 1,
  });
  const batch = batchAt(now);
  new DataView(batch.buffer).setBigInt64(layout.maxTimestamp, 2n ** 45n);
  // Until its CRC is valid again, the batch is left for the log to reject as corrupt.
  expect(errorOf(batch, nearFuture)).toBeUndefined();
  expect(errorOf(seal(batch), nearFuture)).toEqual({ error, message: ahead(2 ** 45) });
  expect(errorOf(batch.subarray(0, 60), nearFuture)).toBeUndefined();
});

test('allows one hour ahead by default, as Kafka does, and any time with LogAppendTime or without a limit', () => {
  const defaults = produceRulesOf({}, {});
  expect(errorOf(batchAt(now + 3_600_000), defaults)).toBeUndefined();
  expect(errorOf(batchAt(now + 3_600_001), defaults)).toMatchObject({ error: 'invalid-timestamp' });
  const stamped = produceRulesOf({ 'message.timestamp.type': 'LogAppendTime', 'message.timestamp.after.max.ms': '0' }, {});
  const unlimited = produceRulesOf({ 'message.timestamp.after.max.ms': String(longMax) }, {});
  for (const rules of [stamped, unlimited]) expect(errorOf(batchAt(0, 2 ** 45), rules)).toBeUndefined();
});

test('rejects unreadable records with the reason', () => {
  const batch = batchOf(key);
  batch[layout.headerSize] = 0x7e;
  expect(errorOf(seal(batch), compacted)).toEqual({
    error: 'invalid-batch',
    message: 'the records cannot be read: record 0 is truncated inside a field',
  });
});

test('leaves corrupt batches for the log to reject', () => {
  const batch = batchOf(null);
  batch[layout.headerSize] = 0x7e;
  expect(errorOf(batch, compacted)).toBeUndefined();
  expect(errorOf(batch.subarray(0, 20), compacted)).toBeUndefined();
});

test('does not read records for topics that need no validation', () => {
  const mustNotBeCalled = () => {
    throw new Error('records were read');
  };
  const work = {
    checkHeader: recordWork.checkHeader,
    scanCost: mustNotBeCalled,
    rebuildForVisitor: mustNotBeCalled,
    findInvalidKey: mustNotBeCalled,
    findInvalid: mustNotBeCalled,
    findWithSchemaIds: mustNotBeCalled,
    findSchemaUses: mustNotBeCalled,
    recompress: mustNotBeCalled,
    crc32c: mustNotBeCalled,
    decompressInto: mustNotBeCalled,
    decompressInPool: mustNotBeCalled,
  };
  expect(errorOf(batchOf(null), produceRulesOf({}, {}), work)).toBeUndefined();
});

function admitAll(batches: readonly Uint8Array[], rules: ProduceRules, batchSizeMax = 1 << 20) {
  const budget = new ExpansionBudget();
  // Only the cost of the batches matters here, and not their keys and timestamps.
  const work = { ...recordWork, findInvalid: () => ok([]) };
  const anyTimestamp = { ...rules, timestampAfterMaxMs: Number.POSITIVE_INFINITY };
  return batches.map((batch) => errorOf(batch, anyTimestamp, work, budget, batchSizeMax)?.error);
}

const zeros = (valueSize: number) => batchAround(encodedRecord({ valueSize }), 'zstd');

test('a batch that the gateway has to read may expand by max.message.bytes beyond 16 times its size', () => {
  const bomb = zeros(2 << 20);
  const reading = [{ 'compression.type': 'gzip' }, { 'confluent.value.schema.validation': 'true' }];
  for (const rules of [compacted, recent, ...reading.map((configs) => produceRulesOf(configs, {}))]) {
    expect(admitAll([zeros(1_000_000), bomb], rules)).toEqual([undefined, 'batch-too-large']);
    expect(admitAll([bomb], rules, 3 << 20)).toEqual([undefined]);
  }
  const headers = batchAround(encodedRecord({ headersCount: 1 << 19 }), 'gzip');
  expect(admitAll([headers], compacted)).toEqual(['batch-too-large']);
  expect(admitAll([bomb], produceRulesOf({ 'compression.type': 'zstd' }, {}))).toEqual([undefined]);
});

test('after the batches of one request have expanded by 8 MiB, its other compressed batches must be sent again', () => {
  const errors = admitAll([...Array<Uint8Array>(10).fill(zeros(1_000_000)), batchOf(key)], compacted);
  expect(errors).toEqual([...Array(9).fill(undefined), 'overloaded', undefined]);
});

test('Streams and Connect foresee that only a state topic rejects a long key', () => {
  const state = produceRulesOf({ 'cleanup.policy': 'compact', 'key.partitioner': 'murmur2' }, {});
  expect(keyProblem(new Uint8Array(1025), state)).toContain('at most 1024');
  expect(keyProblem(new Uint8Array(1024), state)).toBeUndefined();
  expect(keyProblem(new Uint8Array(1025), compacted)).toBeUndefined();
});
