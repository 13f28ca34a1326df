import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { type Offset, offset } from '@millrace/protocol/offset';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { layout } from '@millrace/protocol/records/header';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ShardCalls } from '../../../ts/gateway/partitions/shard-calls.js';
import type { ShardAssignment } from '../../../ts/model/assignment.js';
import type {
  Appended,
  HeldRead,
  KnownProducer,
  LargerBatch,
  PartitionOffsets,
  ReadResult,
  ShardPort,
  SubmitStatus,
  Tail,
} from '../../../ts/model/ports.js';
import type { PartitionRole } from '../../../ts/model/replication.js';
import { ShardEnd } from '../../../ts/rpc/ring/link/shard-end.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { append, largeReadSizeMax, request, settings, startLink } from '../../support/shard-link.js';
import { batchOf } from '../../support/store.js';

// Tests the contract of the gateway's `ShardPort` (ts/model/ports.ts), with one gateway and one shard on a single thread
// over the real log.

removeDirectoriesAfterwards();

/** Reads and copies the bytes, which are valid only during the callback. */
async function read(port: ShardPort, handle: number, from: number, sizeMax = 1 << 20) {
  let bytes = Buffer.alloc(0);
  const result = await request<ReadResult>((done) =>
    port.read(handle, offset(from), sizeMax, (result) => {
      if (result.ok) bytes = Buffer.concat(result.value.batches?.parts ?? []);
      done(result);
    }),
  );
  return { result, bytes };
}

test('a batch is appended, acknowledged with its offsets and durability, and read back unchanged', async () => {
  const { port, handles } = await startLink();
  const batch = batchOf(['one', 'two']);
  const appended = await append(port, handles[0], batch);
  expect(appended).toMatchObject({
    ok: true,
    value: { base: 0, next: 2, durability: 'fsync', isDuplicate: false, leaderEpoch: 1 },
  });
  const { result, bytes } = await read(port, handles[0], 0);
  expect(result).toMatchObject({
    ok: true,
    value: { logStart: 0, highWatermark: 2, batches: { base: 0, next: 2, leaderEpoch: 1 } },
  });
  expect(bytes.subarray(21)).toEqual(Buffer.from(batch.subarray(21)));
  expect((await read(port, handles[1], 0)).result).toEqual({
    ok: true,
    value: { logStart: 0, highWatermark: 0, lastStable: 0, purgedBelow: 0, replacedBelow: 0 },
  });
});

test('batches no longer in the ring are read completely from their segment', async () => {
  const { port, handles } = await startLink();
  const batch = batchOf(['x'.repeat(100_000)]);
  for (let count = 0; count < 400; count += 1) expect((await append(port, handles[0], batch)).ok).toBe(true);
  let from = 0;
  let size = 0;
  while (from < 400) {
    const { result, bytes } = await read(port, handles[0], from, 500_000);
    if (!result.ok || result.value.batches === undefined) throw new Error(`nothing at ${from}`);
    expect(result.value.batches).toMatchObject({ base: from, size: bytes.length });
    from = result.value.batches.next;
    size += bytes.length;
  }
  expect(size).toBe(400 * batch.length);
});

test('a watcher is notified of every batch once and in order', async () => {
  const { port, handles } = await startLink();
  const tails: Tail[] = [];
  const seen: number[] = [];
  const watched = await request<PartitionOffsets>((done) =>
    port.watch(
      handles[0],
      (tail) => {
        tails.push(tail);
        if (tail.batches) seen.push(tail.batches.base, tail.batches.next);
      },
      done,
    ),
  );
  expect(watched).toEqual({ ok: true, value: { logStart: 0, highWatermark: 0, lastStable: 0 } });
  await Promise.all(Array.from({ length: 100 }, (_, index) => append(port, handles[0], batchOf([`record ${index}`]))));
  expect(tails.at(-1)?.highWatermark).toBe(100);
  const steps = seen.filter((_, index) => index % 2 === 1);
  expect(seen.filter((_, index) => index % 2 === 0)).toEqual([0, ...steps.slice(0, -1)]);
  port.unwatch(handles[0]);
  const before = tails.length;
  await append(port, handles[0], batchOf(['unseen']));
  await append(port, handles[0], batchOf(['unseen']));
  expect(tails.length).toBe(before);
});

test('a batch too large for the ring bypasses it, after the earlier batches of its partition', async () => {
  const { port, handles } = await startLink();
  const large = batchOf(['y'.repeat(7 << 20)]);
  const small = append(port, handles[0], batchOf(['small']));
  // A batch of this partition is in flight, and the large one must not overtake it.
  expect(port.append(handles[0], large, () => undefined)).toBe('blocked');
  await small;
  expect(await append(port, handles[0], large)).toMatchObject({ ok: true, value: { base: 1, next: 2 } });
  const { bytes } = await read(port, handles[0], 1);
  expect(bytes.subarray(21).equals(Buffer.from(large.subarray(21)))).toBe(true);
});

test('a large batch in flight delays only later batches of its own partition, which keep their order', async () => {
  const { port, handles } = await startLink();
  const calls = new ShardCalls(port, { sizeMax: 32 << 20, countMax: 100 });
  const outcomes: string[] = [];
  const all = [
    ['large', handles[0], 'y'.repeat(7 << 20)],
    ['behind', handles[0], 'z'],
    ['other', handles[1], 'z'],
    ['last', handles[0], 'z'.repeat(7 << 20)],
    ['other again', handles[1], 'z'],
  ] as const;
  const submitted: unknown[] = [];
  await new Promise<void>((resolve) => {
    for (const [name, handle, value] of all) {
      const onResult = (result: Result<Appended, Failure>) => {
        outcomes.push(result.ok ? `${name} ${result.value.base}` : `${name}: ${result.error.error}`);
        if (outcomes.length === all.length) resolve();
      };
      const one = calls.append(handle, batchOf([value]), onResult);
      submitted.push(typeof one === 'string' ? one : 'waits');
    }
  });
  expect(submitted).toEqual(['unordered', 'waits', 'started', 'waits', 'started']);
  expect(outcomes.filter((text) => text.startsWith('other'))).toEqual(['other 0', 'other again 1']);
  expect(outcomes.filter((text) => !text.startsWith('other'))).toEqual(['large 0', 'behind 1', 'last 2']);
});

test('concurrent reads of large batches queue for memory and all complete intact', async () => {
  const { port, handles } = await startLink();
  const large = batchOf(['y'.repeat(7 << 20)]);
  for (let count = 0; count < 4; count += 1) expect((await append(port, handles[0], large)).ok).toBe(true);
  const reading = Array.from({ length: 12 }, (_, index) => read(port, handles[0], index % 4, 1000));
  for (const { bytes } of await Promise.all(reading))
    expect(bytes.subarray(21).equals(Buffer.from(large.subarray(21)))).toBe(true);
});

test('the buffer of a large batch is freed together with its reservation, not by a later garbage collection', async () => {
  const { port, handles } = await startLink();
  const large = batchOf(['y'.repeat(7 << 20)]);
  await append(port, handles[0], large);
  const { result, bytes } = await read(port, handles[0], 0, 1000);
  expect(bytes.length).toBe(large.length);
  expect(result.ok && result.value.batches?.parts.map(({ length }) => length)).toEqual([0]);

  const range = { offset: offset(0), sizeMax: large.length };
  const held = await request<HeldRead | LargerBatch>((done) => port.hold(handles[0], range, done));
  const batches = held.ok && 'batches' in held.value ? held.value.batches : undefined;
  const heldBytes = batches?.parts[0];
  expect(heldBytes?.length).toBe(large.length);
  batches?.release?.();
  expect(heldBytes?.length).toBe(0);
});

test('a held read of ring memory never exceeds the reserved size', async () => {
  const { port, handles } = await startLink();
  const batch = batchOf(['recent']);
  await append(port, handles[0], batch);
  const hold = (sizeMax: number) =>
    request<HeldRead | LargerBatch>((done) => port.hold(handles[0], { offset: offset(0), sizeMax }, done));
  expect(await hold(batch.length - 1)).toEqual({ ok: true, value: { sizeNeeded: batch.length } });
  expect(await hold(batch.length)).toMatchObject({ value: { batches: { size: batch.length, next: 1 } } });
});

test('a large read that finds a different batch releases its buffer before requesting another', async () => {
  const { port, handles } = await startLink();
  const large = batchOf(['y'.repeat(largeReadSizeMax / 2)]);
  await append(port, handles[0], large);
  // Simulates the log being truncated and rewritten between the two steps of the read. The budget cannot hold both buffers.
  vi.spyOn(ShardEnd.prototype, 'bytes').mockImplementationOnce(function (this: ShardEnd, handle, requestId) {
    this.sizeRequired(handle, requestId, large.length);
  });
  onTestFinished(() => void vi.restoreAllMocks());
  const { bytes } = await read(port, handles[0], 0, 1000);
  expect(bytes.subarray(21).equals(Buffer.from(large.subarray(21)))).toBe(true);
  expect((await read(port, handles[0], 0, 1000)).bytes.length).toBe(large.length);
});

test('the log start only increases, up to the high watermark, and offsets below it are out of range', async () => {
  const { port, handles } = await startLink();
  const raise = (to?: number, handle = handles[0]) =>
    request<Offset>((done) => port.raiseLogStart(handle, to === undefined ? undefined : offset(to), done));
  for (let count = 0; count < 5; count += 1) await append(port, handles[0], batchOf(['a']));
  expect(await raise(3)).toEqual({ ok: true, value: 3 });
  expect((await read(port, handles[0], 2)).result).toMatchObject({ ok: false, error: { error: 'offset-out-of-range' } });
  expect((await read(port, handles[0], 3)).result).toMatchObject({ ok: true, value: { logStart: 3, batches: { base: 3 } } });
  expect(await raise(1)).toEqual({ ok: true, value: 3 });
  expect(await raise(6)).toMatchObject({ ok: false, error: { error: 'offset-out-of-range' } });
  expect(await raise()).toEqual({ ok: true, value: 5 });
  expect(await raise(0, 77)).toMatchObject({ ok: false, error: { error: 'unknown-partition' } });
  expect(await append(port, handles[0], batchOf(['b']))).toMatchObject({ ok: true, value: { base: 5, logStart: 5 } });
});

test('producers with an id are listed, most recent first', async () => {
  const { port, handles } = await startLink();
  const known = () => request<readonly KnownProducer[]>((done) => port.producers(handles[0], done));
  expect(await known()).toEqual({ ok: true, value: [] });
  for (const producerId of [5, 3]) await append(port, handles[0], idempotentBatch(producerId));
  const facts = { producerEpoch: 0, lastSequence: 1, timestampMs: 1000, coordinatorEpoch: -1 };
  expect(await known()).toEqual({ ok: true, value: [3, 5].map((producerId) => ({ producerId, ...facts })) });
});

function idempotentBatch(producerId: number): Uint8Array {
  const batch = batchOf(['a', 'b']);
  const view = new DataView(batch.buffer);
  view.setBigInt64(layout.producerId, BigInt(producerId));
  view.setInt16(layout.producerEpoch, 0);
  view.setInt32(layout.baseSequence, 0);
  view.setUint32(layout.crc, crc32c(batch.subarray(layout.attributes)));
  return batch;
}

test('corrupt batches, unknown partitions and out-of-range offsets return typed failures', async () => {
  const { port, handles } = await startLink();
  const corrupt = batchOf(['one']).slice();
  corrupt[corrupt.length - 1] = (corrupt.at(-1) ?? 0) ^ 1;
  expect(await append(port, handles[0], corrupt)).toMatchObject({ ok: false, error: { error: 'corrupt-batch' } });
  expect(await append(port, 4711, batchOf(['one']))).toMatchObject({ ok: false, error: { error: 'unknown-partition' } });
  expect((await read(port, handles[0], 5)).result).toMatchObject({ ok: false, error: { error: 'offset-out-of-range' } });
  expect((await read(port, 4711, 0)).result).toMatchObject({ ok: false, error: { error: 'unknown-partition' } });
});

test('supports lookups by timestamp and by epoch, and describes a partition', async () => {
  const { port, handles } = await startLink();
  await append(port, handles[0], batchOf(['one'], 1000));
  await append(port, handles[0], batchOf(['two'], 2000));
  expect(await request((done) => port.find(handles[0], 1500, done))).toMatchObject({
    ok: true,
    value: { offset: 1, timestampMs: 2000 },
  });
  expect(await request((done) => port.find(handles[0], 3000, done))).toEqual({ ok: true, value: undefined });
  expect(await request((done) => port.epochEnd(handles[0], 7, done))).toEqual({ ok: true, value: { leaderEpoch: 1, end: 2 } });
  const description = await request((done) => port.describe(handles[0], done));
  expect(description).toMatchObject({ ok: true, value: { logStart: 0, highWatermark: 2, leaderEpoch: 1, segmentsCount: 1 } });
});

test('a flood of appends gets back-pressure and is notified when the ring has space again', async () => {
  const { port, handles } = await startLink();
  const batch = batchOf(['z'.repeat(10_000)]);
  let completed = 0;
  let sent = 0;
  await new Promise<void>((resolve) => {
    const send = () => {
      while (sent < 20_000) {
        const status = port.append(handles[0], batch, () => {
          completed += 1;
          if (completed === 20_000) resolve();
        });
        if (status === 'full') return port.onSpace(send);
        sent += 1;
      }
    };
    send();
  });
  expect((await read(port, handles[0], 19_999)).result).toMatchObject({ ok: true, value: { highWatermark: 20_000 } });
});

test('after a log failure, pending and later appends are rejected with the reason', async () => {
  const { port, data, topicId, handles } = await startLink();
  await append(port, handles[0], batchOf(['kept']));
  // Remove the other partition's directory, so that its first segment cannot be created.
  await rm(join(data, 'topics', `${topicId}-1`), { recursive: true });
  const lost = Array.from({ length: 20 }, () => append(port, handles[1], batchOf(['lost'])));
  const failure = {
    ok: false,
    error: { error: 'storage-failed', message: expect.stringMatching(/^the segment failed: ENOENT/) },
  };
  for (const result of await Promise.all(lost)) expect(result).toEqual(failure);
  expect(await append(port, handles[0], batchOf(['later']))).toEqual(failure);
  expect((await read(port, handles[0], 0)).result).toMatchObject({ ok: true, value: { batches: { base: 0, next: 1 } } });
});

test('a failed request is not confused with an append in flight', async () => {
  const { port, handles } = await startLink();
  const appended = append(port, handles[0], batchOf(['one']));
  // Sent in the same tick, before the append is durable. There are more requests than a request id has gateway numbers.
  const describing = Array.from({ length: 200 }, () => request((done) => port.describe(4711, done)));
  for (const result of await Promise.all(describing)) {
    expect(result).toMatchObject({ ok: false, error: { error: 'unknown-partition' } });
  }
  expect(await appended).toMatchObject({ ok: true, value: { base: 0, next: 1 } });
});

test('a new watch reports the current log start after retention moved it silently', async () => {
  const { port, subsystem, duty, handles } = await startLink();
  const logStart = () => subsystem.store.extent(handles[0])?.logStart;
  subsystem.store.configure(handles[0], { segmentSizeMax: 120, retentionSize: 0 });
  for (const value of ['a', 'b', 'c']) await append(port, handles[0], batchOf([value]));
  subsystem.store.binding.applyRetention();
  duty.wakeSoon();
  await expect.poll(logStart, { timeout: 20_000 }).toBeGreaterThan(0);
  const watched = await request<PartitionOffsets>((done) => port.watch(handles[0], () => undefined, done));
  expect(watched).toEqual({ ok: true, value: { logStart: logStart(), highWatermark: 3, lastStable: 3 } });
});

test('a partition can be watched again after a failed watch', async () => {
  const { port } = await startLink();
  const watch = () => request<PartitionOffsets>((done) => port.watch(4711, () => undefined, done));
  expect(await watch()).toMatchObject({ ok: false, error: { error: 'unknown-partition' } });
  expect(await watch()).toMatchObject({ ok: false, error: { error: 'unknown-partition' } });
});

test('a watch that is renewed while its unwatch is still waiting for ring space stays active', async () => {
  const { port, handles } = await startLink(256 << 20);
  const watch = (tail: (tail: Tail) => void) => request<PartitionOffsets>((done) => port.watch(handles[0], tail, done));
  await watch(() => undefined);
  const tails: Tail[] = [];
  const again = await new Promise<Result<PartitionOffsets, Failure>>((resolve) => {
    const watchAgain = () => expect(port.watch(handles[0], (tail) => tails.push(tail), resolve)).toBe('accepted');
    port.epochEnd(handles[0], 1, watchAgain);
    // Fill the ring. The shard cannot drain it before this function returns.
    while (port.epochEnd(handles[0], 1, () => undefined) === 'accepted');
    while (port.describe(handles[0], () => undefined) === 'accepted');
    port.unwatch(handles[0]);
  });
  expect(again.ok).toBe(true);
  await append(port, handles[0], batchOf(['one']));
  expect(tails.map(({ highWatermark }) => highWatermark)).toEqual([1]);
});

test('reply ring capacity is returned when replies are freed, not when they are delivered', async () => {
  const { port, handles } = await startLink(1);
  let inFlight = 0;
  let takenWithin: SubmitStatus | undefined;
  await new Promise<void>((resolve) => {
    const done = () => {
      takenWithin ??= port.describe(handles[0], () => undefined);
      inFlight -= 1;
      if (inFlight === 0) resolve();
    };
    while (port.describe(handles[0], done) === 'accepted') inFlight += 1;
  });
  expect(takenWithin).toBe('full');
  expect((await request((done) => port.describe(handles[0], done))).ok).toBe(true);
});

test('appends that find the ring full are accepted once it has space', async () => {
  const { port, handles } = await startLink(1);
  const batch = batchOf(['x'.repeat(60_000)]);
  const results = await Promise.all(Array.from({ length: 100 }, () => append(port, handles[0], batch)));
  expect(results.filter(({ ok }) => ok)).toHaveLength(100);
});

test('many readers with a tiny size limit each get a whole batch', async () => {
  const { port, handles } = await startLink(1);
  const batch = batchOf(['x'.repeat(60_000)]);
  for (let count = 0; count < 100; count += 1) await append(port, handles[0], batch);
  // The smallest rings hold fewer requests than this, so the readers wait for room, as a gateway does.
  const readWhenAccepted = (from: number): ReturnType<typeof read> =>
    read(port, handles[0], from, 1).catch(async (error: Error) => {
      if (error.message !== 'full') throw error;
      await new Promise(setImmediate);
      return readWhenAccepted(from);
    });
  const reading = Array.from({ length: 300 }, (_, index) => readWhenAccepted(index % 50));
  for (const { result, bytes } of await Promise.all(reading)) {
    expect(result.ok).toBe(true);
    expect(bytes.length).toBe(batch.length);
  }
});

test('deleting a busy partition is retried until its files are gone', async () => {
  const { subsystem, duty, data, topicId } = await startLink();
  const name = { topicId, partition: 7 };
  const directory = join(data, 'topics', `${topicId}-7`);
  const assigned = (change: Pick<ShardAssignment, 'host' | 'remove'>) => {
    return new Promise((resolve) => subsystem.shard.assignments.assign({ shard: 0, ...change }, resolve));
  };
  // In the same tick, so the deletion arrives while the directory is still being created.
  const created = assigned({ host: [{ ...name, settings }], remove: [] });
  const removed = assigned({ host: [], remove: [name] });
  duty.wakeSoon();
  await created;
  expect(await removed).toEqual([]);
  expect(existsSync(directory)).toBe(false);
});

const replicated = { leaderEpoch: 2, partitionEpoch: 1, replicas: [1, 2], isr: [1, 2], minInSyncReplicas: 2 };
const errorOf = async (result: Promise<Result<unknown, Failure>>) => {
  const settled = await result;
  return settled.ok ? 'none' : settled.error.error;
};

test('a replica that is not led here only describes itself', async () => {
  const { port, setRole, subsystem, topicId, handles } = await startLink();
  const [handle] = handles;
  await append(port, handle, batchOf(['one']));
  setRole({ ...replicated, leader: 2 });
  const calls: Promise<Result<unknown, Failure>>[] = [
    append(port, handle, batchOf(['two'])),
    request((done) => port.read(handle, offset(0), 1000, done)),
    request((done) => port.find(handle, 0, done)),
    request((done) => port.epochEnd(handle, 1, done)),
    request((done) => port.raiseLogStart(handle, undefined, done)),
    request((done) => port.producers(handle, done)),
    request((done) => port.watch(handle, () => undefined, done)),
  ];
  expect(await Promise.all(calls.map(errorOf))).toEqual(calls.map(() => 'not-leader'));
  const description = await request((done) => port.describe(handle, done));
  expect(description).toMatchObject({ value: { highWatermark: 1, isHighWatermarkKnown: false, segmentsCount: 1 } });
  expect(subsystem.shard.roles.logEnds([0, 9].map((partition) => ({ topicId, partition })))).toEqual([
    { topicId, partition: 0, leaderEpoch: 1, end: 1, hadHoles: false, earlierEpochs: [{ leaderEpoch: 0, end: 0 }] },
    { topicId, partition: 9, leaderEpoch: -1, end: 0, hadHoles: false, earlierEpochs: [] },
  ]);
});

test.each([1, 7 << 20])('a batch of %i bytes is delivered only once it is committed, whatever its acks', async (size) => {
  const { port, setRole, handles } = await startLink();
  const [handle] = handles;
  setRole(replicated);
  const tails: number[] = [];
  await request((done) => port.watch(handle, ({ highWatermark }) => tails.push(highWatermark), done));
  expect(await errorOf(request((done) => port.append(handle, batchOf(['x'.repeat(size)]), done, 'leader')))).toBe('none');
  const held = append(port, handle, batchOf(['all']));
  const describe = () => request((done) => port.describe(handle, done));
  await expect.poll(describe).toMatchObject({ value: { highWatermark: 0, replication: { logEnd: 2, followers: [] } } });
  for (const from of [0, 2])
    expect((await read(port, handle, from)).result).toEqual(
      ok({ logStart: 0, highWatermark: 0, lastStable: 0, purgedBelow: 0, replacedBelow: 0 }),
    );
  expect(tails).toEqual([]);
  setRole({ ...replicated, partitionEpoch: 2, isr: [1], minInSyncReplicas: 1 });
  expect(await held).toMatchObject({ ok: true, value: { base: 1 } });
  await expect.poll(() => tails.at(-1)).toBe(2);
});

test('an append that waits for followers fails as possibly stored when the ISR or the leader changes', async () => {
  const { port, setRole, subsystem, handles } = await startLink();
  const [handle] = handles;
  const failAfter = async (change: Partial<PartitionRole>) => {
    const held = errorOf(append(port, handle, batchOf(['held'])));
    await expect.poll(() => subsystem.store.counters().heldAcks).toBe(1);
    setRole({ ...replicated, ...change });
    return held;
  };
  setRole(replicated);
  expect(await failAfter({ partitionEpoch: 2, isr: [1] })).toBe('not-enough-replicas-after-append');
  expect(await errorOf(append(port, handle, batchOf(['rejected'])))).toBe('not-enough-replicas');
  setRole({ ...replicated, partitionEpoch: 3 });
  expect(await failAfter({ partitionEpoch: 4, leaderEpoch: 3 })).toBe('leader-changed');
  const description = await request((done) => port.describe(handle, done));
  expect(description).toMatchObject({ value: { highWatermark: 0, logEnd: 2, isHighWatermarkKnown: false } });
  expect(await errorOf(request((done) => port.find(handle, 0, done)))).toBe('offset-not-available');
  expect(await request((done) => port.epochEnd(handle, 2, done))).toEqual(ok({ leaderEpoch: 2, end: 2 }));
});
