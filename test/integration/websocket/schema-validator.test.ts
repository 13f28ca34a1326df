import { setImmediate } from 'node:timers/promises';
import { failed, ok } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { produceRulesOf } from '@millrace/protocol/produce-rules';
import { BatchPlan, type NewRecord } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { expect, test } from 'vitest';
import { expiryMs, type LookupResult, refreshMs } from '../../../ts/gateway/operations/schema-id-cache.js';
import { SchemaValidator } from '../../../ts/gateway/operations/schema-validator.js';
import { RecordErrorBudget } from '../../../ts/gateway/operations/topic-record-rules.js';
import { Deadlines } from '../../../ts/gateway/requests/deadlines.js';
import type { ServiceCaller } from '../../../ts/model/services.js';
import { recordWork } from '../../../ts/native/codec.js';
import { ManualClock } from '../../support/gateway/memory-cluster.js';

const withId = (id: number) => Uint8Array.of(0, 0, 0, id >> 8, id, 42);

function batchOf(...records: readonly Partial<NewRecord>[]): Uint8Array {
  const plan = new BatchPlan(records.map((record) => ({ timestamp: 0, key: null, value: null, ...record })));
  const batch = new Uint8Array(plan.size);
  plan.write(batch, crc32c);
  return batch;
}

/** A validator whose registry responds when the test says so. */
function setUp(part = 'value', furtherRecordsMax = 0) {
  const clock = new ManualClock();
  const lookups: { readonly wanted: unknown; respond(result: LookupResult): void }[] = [];
  const services: ServiceCaller = {
    call: (_service, _method, [wanted]) =>
      new Promise((resolve) => lookups.push({ wanted, respond: (result) => resolve(ok(result)) })),
  };
  const validator = new SchemaValidator(
    { services, clock, deadlines: new Deadlines(clock), recordWork, count: () => undefined },
    2000 + furtherRecordsMax * 200,
  );
  const topic = { name: 't', rules: produceRulesOf({ [`confluent.${part}.schema.validation`]: 'true' }, {}) };
  const results: (Failure | Uint8Array)[] = [];
  const check = (batch: Uint8Array, partition = 0) =>
    validator.check(topic, partition, batch, new RecordErrorBudget(furtherRecordsMax), (failure, bytes) =>
      results.push(failure ?? bytes),
    );
  /** Responds to the oldest lookup, and returns what it asked for. */
  const respond = async (result: LookupResult) => {
    await setImmediate();
    const lookup = lookups.shift();
    lookup?.respond(result);
    await setImmediate();
    return lookup?.wanted;
  };
  return { clock, results, check, respond };
}

const one = batchOf({ value: withId(1) });
const two = batchOf({ value: withId(2) });
const unregistered = { error: 'invalid-batch', message: expect.stringContaining('not registered under the subject t-value') };

test('a batch with a known ID does not overtake one that waits for the registry, except in another partition', async () => {
  const { check, respond, results } = setUp();
  check(one);
  await respond(ok(true));
  check(two);
  check(one);
  check(one, 1);
  expect(results.splice(0)).toEqual([one, one]);
  expect(await respond(ok(true))).toEqual({ subject: 't-value', id: 2 });
  expect(results).toEqual([two, one]);
});

test('an ID that is registered during a lookup is accepted for a later batch', async () => {
  const { check, respond, results } = setUp();
  check(one);
  await setImmediate();
  check(one, 1);
  await respond(ok(false));
  await respond(ok(true));
  expect(results).toMatchObject([unregistered, one]);
});

test('a refresh holds no batch up, and notices a deleted schema', async () => {
  const { check, respond, results, clock } = setUp();
  check(one);
  await respond(ok(true));
  clock.advance(refreshMs);
  check(one);
  expect(results.splice(0)).toEqual([one, one]);
  await respond(ok(false));
  check(one);
  await respond(ok(false));
  expect(results).toMatchObject([unregistered]);
});

test('without the registry, a known ID is accepted until it expires, and then the error is retriable', async () => {
  const { check, respond, results, clock } = setUp();
  check(one);
  await respond(ok(true));
  for (const delayMs of [refreshMs, refreshMs, expiryMs]) {
    clock.advance(delayMs);
    check(one);
    await respond(failed({ message: 'no leader' }));
  }
  expect(results).toMatchObject([one, one, one, { error: 'overloaded' }]);
});

test('waiting batches are bounded in memory and in time', () => {
  const { check, results, clock } = setUp();
  for (let count = 0; count < 10; count++) check(one);
  expect(results).toHaveLength(6);
  clock.advance(60_000);
  expect(results).toMatchObject(Array(10).fill({ error: 'overloaded' }));
});

test.each([[[]], [[0, 0, 0, 1]], [Array(17).fill(1)]])('the value %j has no ID, but a tombstone needs none', (bytes) => {
  const { check, results } = setUp();
  check(batchOf({ key: Uint8Array.of(9) }, { value: Uint8Array.from(bytes) }));
  expect(results).toMatchObject([{ error: 'invalid-batch', recordIndex: 1, message: expect.stringContaining('no schema ID') }]);
});

const namedRecords = (result: Failure | Uint8Array | undefined) => {
  const { recordIndex, furtherRecords = [] } = result as Failure;
  return [recordIndex, ...furtherRecords.map(({ index }) => index)];
};

test('names every record whose ID is missing or not registered, and no other', async () => {
  const { check, respond, results } = setUp('value', 100);
  const headers = [{ name: Buffer.from('__value_schema_id'), value: Buffer.alloc(17, 1) }];
  const [registered, unknown, missing] = [{ value: withId(1) }, { value: withId(2) }, { value: Uint8Array.of(9) }];
  check(batchOf(registered, unknown, missing, registered, { ...registered, headers }, unknown, {}, missing));
  for (const isRegistered of [true, false, false]) await respond(ok(isRegistered));
  expect(namedRecords(results[0])).toEqual([1, 2, 4, 5, 7]);
});

test('looks up at most ten unregistered IDs of a batch', async () => {
  const { check, respond, results } = setUp('value', 100);
  check(batchOf(...Array.from({ length: 50 }, (_, id) => ({ value: withId(id) }))));
  for (let count = 0; count < 10; count++) await respond(ok(false));
  expect(namedRecords(results[0])).toHaveLength(10);
});

test('a GUID in a header takes precedence, and keys have their own subject', async () => {
  const { check, respond } = setUp('key');
  const headers = [{ name: Buffer.from('__key_schema_id'), value: Buffer.from('0100112233445566778899aabbccddeeff', 'hex') }];
  check(batchOf({ key: withId(1), value: Uint8Array.of(9), headers }));
  expect(await respond(ok(true))).toEqual({ subject: 't-key', id: '00112233-4455-6677-8899-aabbccddeeff' });
});

test('a damaged batch, and one with too many IDs, are rejected without a lookup', () => {
  const { check, results } = setUp();
  check(one.slice().fill(255, -8));
  check(batchOf(...Array.from({ length: 2000 }, (_, id) => ({ value: withId(id) }))));
  expect(results).toMatchObject([{ error: 'corrupt-batch' }, { message: expect.stringContaining('more than 1000') }]);
});
