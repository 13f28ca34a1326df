import { assert } from '@millrace/common/assert';
import { Semaphore } from '@millrace/common/semaphore';
import { offset } from '@millrace/protocol/offset';
import { BatchPlan } from '@millrace/protocol/records/build';
import { expect, test } from 'vitest';
import { Fetch } from '../../../ts/gateway/operations/fetch.js';
import type { FetchPorts } from '../../../ts/gateway/operations/fetch-types.js';
import type { RoutedPartition } from '../../../ts/gateway/partitions/routing.js';
import { ShardCalls } from '../../../ts/gateway/partitions/shard-calls.js';
import type { Batches, HeldRead, LargerBatch, ReadResult } from '../../../ts/model/ports.js';
import { runCleaning } from '../../../ts/native/cleaning.js';
import { crc32c } from '../../../ts/native/codec.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { append, request, settings, startLink } from '../../support/shard-link.js';

// Reads of a compacted log on the TypeScript path, with one gateway and one shard over the real log and the real cleaner.

removeDirectoriesAfterwards();

const count = 12;

/** Every fourth batch has a key of its own, and the others share one. */
function batchAt(index: number, isTombstone = false): Uint8Array {
  const key = Buffer.from(index % 4 === 0 ? `key-${index}` : 'shared');
  const plan = new BatchPlan([{ timestamp: 1000, key, value: isTombstone ? null : Buffer.alloc(20_000, index) }]);
  const bytes = new Uint8Array(plan.size);
  plan.write(bytes, crc32c);
  return bytes;
}

async function dirtyLog(fileDeleteDelayMs: number, tombstoneAt = -1) {
  const { port, subsystem, duty, handles, topicId } = await startLink();
  const { assignments, cleaning } = subsystem.shard;
  const [handle] = handles;
  for (let index = 0; index < count; index++)
    expect((await append(port, handle, batchAt(index, index === tombstoneAt))).ok).toBe(true);
  const compaction = { lagMinMs: 0, lagMaxMs: 1, deleteRetentionMs: 0, dirtyRatioMin: 0, fileDeleteDelayMs };
  await new Promise((resolve) => {
    assignments.assign({ shard: 0, host: [{ topicId, partition: 0, settings, compaction }], remove: [] }, resolve);
    duty.wakeSoon();
  });
  const untilDue = () => expect.poll(() => cleaning.survey()[0]?.isDue, { timeout: 10_000, interval: 10 }).toBe(true);
  await untilDue();

  const compact = () => {
    const [log] = cleaning.survey();
    const plan = log && cleaning.plan(log);
    assert(log !== undefined && plan !== undefined, 'the log is due');
    expect(runCleaning(plan.planId, { mapSizeMax: 1 << 16, outputSizeMax: 1 << 30 }).outcome).toBe('complete');
    expect(cleaning.end(log, plan.planId, 'swap')).toBe(true);
  };
  const hold = async (from: number) => {
    const range = { offset: offset(from), sizeMax: 1 << 20 };
    const result = await request<HeldRead | LargerBatch>((done) => port.hold(handle, range, done));
    assert(result.ok && 'batches' in result.value && result.value.batches !== undefined, `there are batches at ${from}`);
    return result.value.batches;
  };
  const routed = { route: { handle }, calls: new ShardCalls(port, { sizeMax: 1 << 20, countMax: 10 }) } as RoutedPartition;
  const fetch = new Fetch({ memory: new Semaphore(1 << 20) } as FetchPorts);
  const reread = (batches: Batches) =>
    new Promise<Buffer | undefined>((resolve) => fetch.reread(routed, batches, (bytes) => resolve(bytes && Buffer.from(bytes))));
  const readInPlace = (from: number) => request<ReadResult>((done) => port.read(handle, offset(from), 1 << 20, done, true));
  const read = (from: number) => request<ReadResult>((done) => port.read(handle, offset(from), 1 << 20, done));
  return { compact, untilDue, hold, reread, read, readInPlace };
}

test('a response that began before a swap is read again with its own bytes, and a new one spans the gaps', async () => {
  const { compact, hold, reread, readInPlace } = await dirtyLog(60_000);
  const before = await hold(1);
  const bytes = Buffer.concat(before.parts);
  expect(bytes.length).toBe(before.size);
  compact();
  expect((await reread(before))?.equals(bytes)).toBe(true);

  const after = await hold(1);
  expect(after).toMatchObject({ base: 4, next: count, size: batchAt(4).length + batchAt(8).length + batchAt(11).length });
  const region = await readInPlace(1);
  assert(region.ok && region.value.batches?.file?.location !== undefined, 'the batches are in a file region');
  expect((await reread(region.value.batches))?.equals(Buffer.concat(after.parts))).toBe(true);
});

test('a response cannot be read again once the files that it began with are deleted', async () => {
  const { compact, hold, reread } = await dirtyLog(0);
  const before = await hold(0);
  compact();
  await expect.poll(async () => (await reread(before))?.length, { timeout: 10_000, interval: 10 }).toBeUndefined();
});

test('every read says how far compaction has replaced records and removed tombstones, also if it finds no batches', async () => {
  const { compact, untilDue, read, readInPlace } = await dirtyLog(0, 4);
  const all = async (field: 'replacedBelow' | 'purgedBelow') =>
    [await read(0), await readInPlace(0), await read(count)].map((result) => result.ok && result.value[field]);
  expect(await all('replacedBelow')).toEqual([0, 0, 0]);
  compact();
  expect(await all('replacedBelow')).toEqual(Array(3).fill(count));
  expect(await all('purgedBelow')).toEqual([0, 0, 0]);
  await untilDue();
  compact();
  expect(await all('purgedBelow')).toEqual([5, 5, 5]);
});
