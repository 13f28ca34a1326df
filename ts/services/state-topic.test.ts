import { MillraceError } from '@millrace/client';
import * as lowLevel from '@millrace/client/low-level';
import { sleep } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import { BatchHeader, recordsOf } from '@millrace/protocol/records/header';
import { type BatchRecord, iterateRecords } from '@millrace/protocol/records/iterate';
import * as fc from 'fast-check';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { StateTopic, type StateTopicPorts } from './state-topic.js';

const faults = ['none', 'request-lost', 'response-lost', 'request-late'] as const;
type Fault = (typeof faults)[number];
type Import = { readonly expectedEndOffset: number; readonly batches: Uint8Array };

/** A partition whose imports meet the given faults in turn. */
function faultyPartition(plan: Fault[]) {
  const log: BatchRecord[] = [];
  const append = ({ expectedEndOffset, batches }: Import) => {
    const header = BatchHeader.parse(batches);
    if (!header.ok || expectedEndOffset !== log.length) return false;
    for (const record of iterateRecords(header.value, recordsOf(batches, header.value))) if (record.ok) log.push(record.value);
    return true;
  };
  const importBatches = async (request: Import) => {
    const fault = plan.pop() ?? 'none';
    if (fault === 'response-lost') append(request);
    if (fault === 'request-late') systemClock.after(7, () => append(request));
    if (fault !== 'none') throw new MillraceError('timed-out', fault, true);
    if (!append(request)) throw new MillraceError('offset-conflict', 'the log has grown');
  };
  const fetch = async ({ offset }: { offset: number | { offset: number } }) => {
    await sleep(systemClock, 10);
    const records = log.slice(typeof offset === 'number' ? offset : offset.offset);
    return {
      records: records.map((each) => ({ ...each, key: Buffer.from(each.key ?? []).toString() })),
      next: { offset: log.length },
    };
  };
  vi.spyOn(lowLevel, 'fetch').mockImplementation((_, options) => fetch(options) as never);
  const ports = {
    client: { admin: { importBatches, listOffsets: async () => [{ offset: log.length }] } },
    cluster: { view: { topic: () => ({ topicId: 'id' }) }, onChange: () => undefined },
    clock: systemClock,
  } as unknown as StateTopicPorts;
  return () => new StateTopic<number>(ports, '__schemas');
}

async function settled<T>(work: Promise<T>): Promise<T> {
  let isDone = false;
  void Promise.allSettled([work]).then(() => {
    isDone = true;
  });
  while (!isDone) await vi.advanceTimersByTimeAsync(50);
  return work;
}

function increment(state: StateTopic<number>): Promise<number> {
  return state.update((entries) => {
    const result = (entries.get('counter') ?? 0) + 1;
    return { changes: [['counter', result]], result };
  });
}

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers().restoreAllMocks());

test('every update of three rival writers applies exactly once, although requests and responses are lost or late', async () => {
  const property = fc.property(fc.array(fc.constantFrom(...faults), { minLength: 10, maxLength: 30 }), async (plan) => {
    const open = faultyPartition([...plan]);
    const writers = [open(), open(), open()];
    const results = await settled(Promise.all([...writers, ...writers].map(increment)));
    expect(results.sort()).toEqual([1, 2, 3, 4, 5, 6]);
    const reader = open();
    await settled(reader.sync());
    expect([...reader.entries]).toEqual([['counter', 6]]);
    vi.clearAllTimers();
  });
  await fc.assert(property, { numRuns: 50 });
});

test('a null value deletes its key, and an update that throws does not block the next', async () => {
  const state = faultyPartition([])();
  await settled(increment(state));
  await expect(settled(state.update(() => expect.fail('rejected')))).rejects.toThrow('rejected');
  await settled(state.update(() => ({ changes: [['counter', null]], result: undefined })));
  expect(state.entries.size).toBe(0);
});

test('an update times out while the topic is unavailable', async () => {
  const state = faultyPartition(Array(1000).fill('request-lost'))();
  await expect(settled(increment(state))).rejects.toThrow('__schemas was unavailable');
});
