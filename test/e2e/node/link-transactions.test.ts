import type { Result } from '@millrace/common/result';
import { type Isolation, type Offset, offset } from '@millrace/protocol/offset';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { attributeBits } from '@millrace/protocol/records/header';
import type { ProducerIdentity, TransactionMarker } from '@millrace/protocol/records/marker';
import { expect, test, vi } from 'vitest';
import type { LogMarker, LogRecord } from '../../../ts/model/groups/group-ports.js';
import type {
  Appended,
  FoundOffset,
  HeldRead,
  KnownProducer,
  LargerBatch,
  OpenTransaction,
  PartitionDescription,
  PartitionOffsets,
  ReadResult,
  Tail,
} from '../../../ts/model/ports.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { append, request, startLink } from '../../support/shard-link.js';

// Tests the transactional part of `ShardPort` and of a coordinator's log, over the real log.

removeDirectoriesAfterwards();

const producer = (producerId: number, producerEpoch = 0): ProducerIdentity => ({ producerId, producerEpoch });

function unwrap<T>(result: Result<T, unknown>): T {
  if (!result.ok) throw new Error(JSON.stringify(result.error));
  return result.value;
}

function batchOf({ producerId, producerEpoch }: ProducerIdentity, baseSequence: number, size = 1): Uint8Array {
  const plan = new BatchPlan([{ timestamp: 1000, key: null, value: new Uint8Array(size) }]);
  const batch = new Uint8Array(plan.size);
  plan.write(batch, crc32c, {
    producerId: BigInt(producerId),
    producerEpoch,
    baseSequence,
    attributes: attributeBits.transactional,
  });
  return batch;
}

async function start() {
  const link = await startLink();
  const { port } = link;
  const { transactions } = port;
  const [handle] = link.handles;
  const begin = (id: ProducerIdentity) =>
    request<'open' | number>((done) => transactions.beginVerification(handle, id, -1, done));
  const confirm = async (id: ProducerIdentity, guard: 'open' | number) =>
    guard === 'open' || unwrap(await request<boolean>((done) => transactions.confirmVerification(handle, id, guard, done)));
  const verify = async (id: ProducerIdentity) => expect(await confirm(id, unwrap(await begin(id)))).toBe(true);
  return {
    ...link,
    handle,
    begin,
    confirm,
    verify,
    write: async (id: ProducerIdentity, sequence = 0, size = 1) => {
      await verify(id);
      unwrap(await append(port, handle, batchOf(id, sequence, size)));
    },
    end: (id: ProducerIdentity, isCommit: boolean, rest: Partial<TransactionMarker> = {}) =>
      request<Appended>((done) =>
        transactions.writeMarker(handle, { ...id, isCommit, coordinatorEpoch: 3, transactionVersion: 1, ...rest }, done),
      ),
    read: async (from: number, isolation: Isolation, allowFileRegion = false) => {
      const read = await request<ReadResult>((done) =>
        port.read(handle, offset(from), 100_000, done, allowFileRegion, isolation),
      );
      const { lastStable, batches, aborted } = unwrap(read);
      batches?.file?.release();
      return {
        lastStable,
        next: batches?.next,
        aborted: aborted?.map(({ producerId, firstOffset }) => [producerId, firstOffset]),
      };
    },
  };
}

test('committed reads, searches and watchers end at the last stable offset and learn of aborted transactions', async () => {
  const { port, subsystem, handle, write, end, read } = await start();
  const tails: Tail[] = [];
  await request<PartitionOffsets>((done) => port.watch(handle, (tail) => tails.push(tail), done));
  await write(producer(1));
  await write(producer(2));
  const find = async (isolation: Isolation) =>
    unwrap(await request<FoundOffset | undefined>((done) => port.find(handle, 0, done, isolation)))?.offset;
  expect([await find('read_committed'), await find('read_uncommitted')]).toEqual([undefined, 0]);
  expect(await read(0, 'read_committed')).toEqual({ lastStable: 0 });
  expect(await read(0, 'read_uncommitted')).toEqual({ lastStable: 0, next: 2 });
  expect(unwrap(await request<readonly OpenTransaction[]>((done) => port.transactions.openTransactions(done)))).toMatchObject([
    { handle, producerId: 1, producerEpoch: 0, firstOffset: 0, highWatermark: 2 },
    { handle, producerId: 2, firstOffset: 1 },
  ]);
  subsystem.shard.metricsSampler.sample(0);
  expect(subsystem.shard.metricsSampler.usage).toMatchObject([{ openTransactions: 2, lastStableLagMax: 2 }]);

  await end(producer(1), false);
  expect(unwrap(await request<readonly KnownProducer[]>((done) => port.producers(handle, done)))).toMatchObject([
    { producerId: 2, coordinatorEpoch: -1, transactionStart: 1 },
    { producerId: 1, coordinatorEpoch: 3, transactionStart: undefined },
  ]);
  expect(unwrap(await request<PartitionDescription>((done) => port.describe(handle, done)))).toMatchObject({ lastStable: 1 });
  expect(await read(0, 'read_committed')).toEqual({ lastStable: 1, next: 1, aborted: [[1, 0]] });
  await end(producer(2), true);
  expect(await read(1, 'read_committed')).toEqual({ lastStable: 4, next: 4, aborted: [[1, 0]] });
  expect(await read(3, 'read_committed')).toEqual({ lastStable: 4, next: 4 });
  const range = { offset: offset(0), sizeMax: 1000, isolation: 'read_committed' } as const;
  const held = unwrap(await request<HeldRead | LargerBatch>((done) => port.hold(handle, range, done)));
  expect(held).toMatchObject({ aborted: [{ producerId: 1, firstOffset: 0 }], batches: { base: 0, next: 4 } });

  await write(producer(3));
  await request<Offset>((done) => port.raiseLogStart(handle, undefined, done));
  await vi.waitFor(() => expect(tails).toHaveLength(6));
  expect(tails.map(({ highWatermark, lastStable, batches }) => [highWatermark, lastStable, batches?.base])).toEqual([
    [1, 0, 0],
    [2, 0, 1],
    [3, 1, 2],
    [4, 4, 3],
    [5, 4, 4],
    [5, 5, undefined],
  ]);
  expect(tails.slice(0, 5).map(({ isCommitted }) => isCommitted)).toEqual([false, false, false, true, false]);
});

test('a committed read from a segment lists its aborted transactions, also where a file region would be possible', async () => {
  const { write, end, read } = await start();
  for (let sequence = 0; sequence < 400; sequence += 1) await write(producer(1), sequence, 90_000);
  await end(producer(1), false);
  for (const allowFileRegion of [false, true, true])
    expect(await read(2, 'read_committed', allowFileRegion)).toEqual({ lastStable: 401, next: 3, aborted: [[1, 0]] });
});

test('rejections name the rule that was broken', async () => {
  const { port, handle, begin, confirm, write, end, setRole } = await start();
  const errorOf = (result: Result<unknown, { readonly error: string }>) => (result.ok ? 'none' : result.error.error);
  expect(errorOf(await append(port, handle, batchOf(producer(1), 0)))).toBe('no-transaction');
  const guard = unwrap(await begin(producer(1, 1)));
  await end(producer(1, 1), false);
  expect(await confirm(producer(1, 1), guard)).toBe(false);
  await write(producer(1, 1));
  expect(await begin(producer(1, 1))).toEqual({ ok: true, value: 'open' });
  expect(errorOf(await begin(producer(1, 0)))).toBe('producer-fenced');
  expect(errorOf(await end(producer(1, 1), true, { transactionVersion: 2 }))).toBe('producer-fenced');
  expect(errorOf(await end(producer(1, 1), true, { coordinatorEpoch: 2 }))).toBe('transaction-coordinator-fenced');
  setRole({ leader: 2, leaderEpoch: 2, partitionEpoch: 1, replicas: [1, 2], isr: [1, 2] });
  expect(errorOf(await begin(producer(1, 1)))).toBe('not-leader');
  expect(await request((done) => port.transactions.openTransactions(done))).toEqual({ ok: true, value: [] });
});

test('a coordinator sees its transactional records and their markers in log order, live and after a reload', async () => {
  const { subsystem, handle, verify, end } = await start();
  const log = subsystem.shard.internalLogs.open(handle, 1);
  const seen: string[] = [];
  const onRecords = (records: readonly LogRecord[]) =>
    seen.push(...records.map((record) => `${record.offset} of ${record.producerId}`));
  const onMarker = (marker: LogMarker) =>
    seen.push(`${marker.offset} ${marker.isCommit ? 'commits' : 'aborts'} ${marker.producerId}`);
  const load = () => new Promise((resolve) => log.load(onRecords, resolve, onMarker));
  const write = (transaction?: ProducerIdentity) =>
    new Promise<void>((resolve) => {
      const done = (result: Result<Offset, { readonly error: string }>) => {
        seen.push(result.ok ? `${result.value} of ${transaction?.producerId}` : result.error.error);
        resolve();
      };
      log.append([{ key: Uint8Array.of(1), value: Uint8Array.of(2), timestampMs: 1 }], done, transaction);
    });
  await load();
  await verify(producer(7));
  await Promise.all([write(), write(producer(8)), write(producer(7)), write()]);
  await end(producer(7), true);
  const expected = ['0 of undefined', '1 of 7', '2 of undefined', '3 commits 7'];
  expect(seen.splice(0)).toEqual(expected.toSpliced(1, 0, 'no-transaction'));
  await load();
  await end(producer(8), false);
  expect(seen).toEqual([...expected, '4 aborts 8']);
});
