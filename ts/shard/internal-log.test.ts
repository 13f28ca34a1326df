import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { Offset } from '@millrace/protocol/offset';
import { BatchHeader } from '@millrace/protocol/records/header';
import { expect, test } from 'vitest';
import type { LogRecord } from '../model/groups/group-ports.js';
import type { InternalStore } from './internal-log.js';
import { InternalLogs } from './internal-logs.js';
import { Partition } from './partition.js';
import { RequestIds } from './request-ids.js';

const handle = 4;
const failure: Failure = { error: 'disk-full' };
const record = (text: string, size = 0): LogRecord => ({
  key: new TextEncoder().encode(text),
  value: new Uint8Array(size),
  timestampMs: 1,
});

/** One partition on a fake store whose operations the test completes by hand. */
class Harness {
  readonly partition = Object.assign(
    new Partition({ watchPartition: () => undefined } as never, handle, {
      topicId: '1'.repeat(32) as TopicId,
      partition: 0,
    }),
    { isLeader: true, leaderEpoch: 1 },
  );
  readonly appends: { readonly requestId: number; readonly records: number; readonly batch: Uint8Array }[] = [];
  readonly reads: { readonly requestId: number; readonly from: number; readonly limit: number; readonly sizeMax: number }[] = [];
  readonly results: (readonly [string, Result<Offset, Failure>])[] = [];
  logStart = 0;
  highWatermark = 0;
  logEnd = 0;
  stored = new Uint8Array(0);
  readonly #store: InternalStore = {
    appendInternal: (_handle, requestId, batch) => {
      const header = BatchHeader.parse(batch);
      if (!header.ok) throw new Error(header.error);
      this.appends.push({ requestId, records: header.value.recordsCount, batch });
      return undefined;
    },
    read: (_handle, requestId, from, limit, sizeMax) => {
      this.reads.push({ requestId, from, limit, sizeMax });
      return ok({
        bounds: { logStart: this.logStart, highWatermark: this.highWatermark, lastStable: 0 },
        found: 'pending',
      });
    },
    takeRead: (_handle, _requestId, target) => {
      target.set(this.stored);
      return true;
    },
    extent: () => {
      const { logStart, highWatermark, logEnd } = this;
      return {
        logStart,
        highWatermark,
        purgedBelow: 0,
        replacedBelow: 0,
        lastStable: 0,
        logEnd,
        isHighWatermarkKnown: true,
        size: 0,
        segmentsCount: 1,
        followers: undefined,
      };
    },
  };
  readonly logs = new InternalLogs({
    store: this.#store,
    partitions: new Map([[handle, this.partition]]),
    requestIds: new RequestIds(),
    wake: () => undefined,
    rings: [],
  });
  readonly log = this.logs.open(handle, 1);

  append(...records: readonly LogRecord[]): void {
    const name = new TextDecoder().decode(records[0]?.key);
    this.log.append(records, (result) => this.results.push([name, result]));
  }

  advance(highWatermark: number): void {
    this.highWatermark = highWatermark;
    this.partition.changed();
  }

  requestId(at: number): number {
    return this.appends[at]?.requestId ?? -1;
  }
}

test('combines the appends of a tick into one batch and gives each the offset of its first record', () => {
  const harness = new Harness();
  harness.append(record('a'), record('b'));
  harness.append(record('c'));
  harness.append(record('large', 300 << 10));
  harness.append(record('d'));
  harness.logs.flush();
  expect(harness.appends.map(({ records }) => records)).toEqual([3, 1, 1]);
  harness.logs.appended(harness.requestId(0), 10);
  harness.logs.appended(harness.requestId(1), 13);
  harness.logs.appended(harness.requestId(2), 14);
  expect(harness.results).toEqual([
    ['a', ok(10)],
    ['c', ok(12)],
    ['large', ok(13)],
    ['d', ok(14)],
  ]);
});

test('fails all later appends after one fails, until the log is reloaded', async () => {
  const harness = new Harness();
  for (const name of ['a', 'b', 'c']) {
    harness.append(record(name));
    harness.logs.flush();
  }
  harness.append(record('d'));
  harness.logs.appended(harness.requestId(0), 0);
  harness.logs.appendFailed(harness.requestId(1), failure);
  expect(harness.results).toEqual([
    ['a', ok(0)],
    ['b', failed(failure)],
    ['c', failed(failure)],
    ['d', failed(failure)],
  ]);
  harness.append(record('e'));
  await undefined;
  expect(harness.results.at(-1)).toEqual(['e', failed(failure)]);

  const chunks: (readonly LogRecord[])[] = [];
  const ends: Result<Offset, Failure>[] = [];
  harness.log.load(
    (chunk) => chunks.push(chunk),
    (end) => ends.push(end),
  );
  await undefined;
  // In-flight appends may still be stored, so the load waits for them and reads them too.
  expect(harness.reads).toEqual([]);
  harness.stored = Uint8Array.from(harness.appends[2]?.batch ?? []);
  harness.advance(1);
  harness.logs.appended(harness.requestId(2), 0);
  expect(harness.reads).toMatchObject([{ from: 0, limit: 1 }]);
  harness.logs.read(harness.reads[0]?.requestId ?? -1, ok({ size: harness.stored.length, next: 1, requiredSize: 0 }));
  expect(chunks.flat().map(({ key }) => new TextDecoder().decode(key))).toEqual(['c']);
  expect(ends).toEqual([ok(0)]);
  expect(harness.results.length).toBe(5);
  harness.append(record('f'));
  harness.logs.flush();
  expect(harness.appends.length).toBe(4);
});

test('loads from the log start offset, retries with a larger size for a large batch, and skips earlier records', async () => {
  const harness = new Harness();
  harness.append(record('a'), record('b'), record('c'));
  harness.logs.flush();
  harness.logs.appended(harness.requestId(0), 0);
  harness.advance(3);
  harness.logStart = 1;
  harness.stored = Uint8Array.from(harness.appends[0]?.batch ?? []);
  const names: string[] = [];
  const ends: Result<Offset, Failure>[] = [];
  harness.log.load(
    (chunk) => names.push(...chunk.map(({ key }) => new TextDecoder().decode(key))),
    (end) => ends.push(end),
  );
  await undefined;
  harness.logs.read(harness.reads[0]?.requestId ?? -1, ok({ size: 0, next: 1, requiredSize: 5 << 20 }));
  expect(harness.reads.map(({ from, sizeMax }) => [from, sizeMax])).toEqual([
    [1, 1 << 20],
    [1, 5 << 20],
  ]);
  harness.logs.read(harness.reads[1]?.requestId ?? -1, ok({ size: harness.stored.length, next: 3, requiredSize: 0 }));
  expect([names, ends]).toEqual([['b', 'c'], [ok(1)]]);
});

test('reports failed reads', async () => {
  const harness = new Harness();
  harness.advance(9);
  const ends: unknown[] = [];
  const load = async () => {
    harness.log.load(
      () => undefined,
      (end) => ends.push(end),
    );
    await undefined;
    return harness.reads.at(-1)?.requestId ?? -1;
  };
  harness.logs.read(await load(), failed({ code: 'corrupt', message: 'damaged' }));
  harness.stored = new Uint8Array(70);
  harness.logs.read(await load(), ok({ size: 70, next: 9, requiredSize: 0 }));
  expect(ends).toMatchObject([
    { ok: false, error: { error: 'corrupt-log', message: 'damaged' } },
    { ok: false, error: { error: 'corrupt-log' } },
  ]);
});

test('a new leader loads only once its high watermark has reached the end of its log', async () => {
  const harness = new Harness();
  [harness.highWatermark, harness.logEnd] = [3, 9];
  harness.log.load(
    () => undefined,
    () => undefined,
  );
  await undefined;
  harness.advance(8);
  expect(harness.reads).toEqual([]);
  harness.advance(9);
  expect(harness.reads).toMatchObject([{ from: 0, limit: 9 }]);
});

test('a log neither appends nor loads in a later leader epoch than its own', async () => {
  const harness = new Harness();
  harness.logEnd = 9;
  const ends: unknown[] = [];
  harness.log.load(
    () => undefined,
    (end) => ends.push(end),
  );
  await undefined;
  harness.append(record('a'));
  harness.partition.leaderEpoch = 3;
  harness.advance(9);
  harness.logs.flush();
  await undefined;
  const notLeader = { ok: false, error: { error: 'not-leader' } };
  expect([...ends, harness.results[0]?.[1]]).toMatchObject([notLeader, notLeader]);
  expect([harness.appends, harness.reads]).toEqual([[], []]);
});

test('a reopened log fails the appends of the closed one, and waits for their outcome before it loads', async () => {
  const harness = new Harness();
  harness.append(record('a'));
  harness.logs.flush();
  harness.log.close();
  harness.partition.leaderEpoch = 2;
  harness.logs.open(handle, 2).load(
    () => undefined,
    () => undefined,
  );
  await undefined;
  expect(harness.results).toMatchObject([['a', { ok: false, error: { error: 'not-leader' } }]]);
  harness.advance(1);
  expect(harness.reads).toEqual([]);
  harness.logs.appended(harness.requestId(0), 0);
  expect(harness.reads).toMatchObject([{ from: 0, limit: 1 }]);
  expect(harness.results.length).toBe(1);
});

test('ignores events with unknown request ids', () => {
  const { logs } = new Harness();
  expect(logs.read(127, failed({ code: 'io', message: '' }))).toBe(false);
});
