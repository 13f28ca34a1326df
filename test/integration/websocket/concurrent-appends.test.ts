import type { Result } from '@millrace/common/result';
import { Semaphore } from '@millrace/common/semaphore';
import type { Failure } from '@millrace/protocol/errors';
import type { Offset } from '@millrace/protocol/offset';
import { expect, test } from 'vitest';
import { Fetch } from '../../../ts/gateway/operations/fetch.js';
import { type ListedOffsets, listOffsets } from '../../../ts/gateway/operations/list-offsets.js';
import { type Fetched, fetchPartition } from '../../../ts/gateway/operations/partition-fetch.js';
import { Routing } from '../../../ts/gateway/partitions/routing.js';
import { ShardCalls } from '../../../ts/gateway/partitions/shard-calls.js';
import { Tails } from '../../../ts/gateway/partitions/tails.js';
import { Deadlines } from '../../../ts/gateway/requests/deadlines.js';
import type { ReadResult, SubmitStatus } from '../../../ts/model/ports.js';
import { keyReads } from '../../support/gateway/key-reads.js';
import { localLeaders } from '../../support/gateway/local-leaders.js';
import { ManualClock, MemoryCluster } from '../../support/gateway/memory-cluster.js';
import { MemoryShard } from '../../support/gateway/memory-shard.js';

// Tests appends that happen while a request is in flight.

function harness(shard = new MemoryShard()) {
  const cluster = new MemoryCluster();
  cluster.add('t', 1);
  const routing = new Routing(cluster, [new ShardCalls(shard, { sizeMax: 1000, countMax: 10 })]);
  const handle = cluster.topics.get('t')?.partitions[0]?.handle ?? -1;
  const store = (size = 10, timestampMs = 0) => shard.store(handle, 1, new Uint8Array(size), timestampMs);
  const clock = new ManualClock();
  const leaders = localLeaders(routing, new Deadlines(clock), clock);
  return { shard, leaders, store, partition: shard.partition(handle) };
}

test('a timestamp lookup with no match returns an offset before any concurrent append', () => {
  const { shard, leaders, store } = harness();
  for (let count = 0; count < 3; count++) store();
  const results: Result<ListedOffsets, Failure>[] = [];
  const request = { topic: 't', partitions: [0], at: { at: 'timestamp', timestampMs: 50 } } as const;
  listOffsets(leaders, request, (listed) => results.push(listed));
  shard.runOne(0);
  // Whatever this record's timestamp, a consumer that starts at the returned offset must read it.
  store(10, 40);
  shard.runAll();
  expect(results).toMatchObject([{ ok: true, value: { offsets: [{ result: { ok: true, value: { offset: 3 } } }] } }]);
});

function portsOf(memory: Semaphore) {
  return {
    tails: new Tails(),
    deadlines: new Deadlines(new ManualClock()),
    memory,
    sizeMax: 100,
    waitingMax: 10,
  };
}

/** A shard that delays read results, so that more can be appended in between. */
class LateReads extends MemoryShard {
  readonly delayedResults: (() => void)[] = [];

  override read(
    handle: number,
    offset: Offset,
    sizeMax: number,
    done: (result: Result<ReadResult, Failure>) => void,
  ): SubmitStatus {
    return super.read(handle, offset, sizeMax, (result) => this.delayedResults.push(() => done(result)));
  }
}

test('a waiting fetch counts data appended during its read', () => {
  const shard = new LateReads();
  const { leaders, store, partition } = harness(shard);
  const fetch = new Fetch(portsOf(new Semaphore(1000)));
  const results: Result<Fetched, Failure>[] = [];
  const where = { topic: 't', partition: 0, offset: 0 as Offset, topicId: undefined, leaderEpoch: undefined };
  const completeRead = () => {
    shard.runAll();
    shard.delayedResults.shift()?.();
    shard.runAll();
  };
  fetchPartition({ leaders, keyReads, fetch }, { ...where, sizeMax: 1000, sizeMin: 300, waitMs: 30_000 }, (fetched) =>
    results.push(fetched),
  );
  completeRead();
  // Without the batches in the tail, their size is unknown, so the fetch must read.
  partition.tailHasBatches = false;
  store(200);
  shard.runAll();
  partition.tailHasBatches = true;
  store(100);
  completeRead();
  expect(results).toEqual([]);
  completeRead();
  expect(results).toMatchObject([{ ok: true, value: { batches: { size: 300 } } }]);
});

test('a WebSocket fetch is served while Kafka clients hold all fetch memory, also when an append wakes it', () => {
  const { shard, leaders, store, partition } = harness();
  const memory = new Semaphore(1000);
  memory.reserve(1000, () => undefined);
  const operations = { leaders, keyReads, fetch: new Fetch(portsOf(memory)) };
  const results: Result<Fetched, Failure>[] = [];
  const where = {
    topic: 't',
    partition: 0,
    topicId: undefined,
    leaderEpoch: undefined,
    sizeMax: 1000,
    sizeMin: 1,
    waitMs: 30_000,
  };
  partition.leaderEpoch = 7;
  store(200);
  for (const offset of [0, 1] as Offset[]) fetchPartition(operations, { ...where, offset }, (fetched) => results.push(fetched));
  shard.runAll();
  expect(results.length).toBe(1);
  store(300);
  shard.runAll();
  expect(results).toMatchObject(
    [200, 300].map((size) => ({ ok: true, value: { batches: { size, leaderEpoch: 7, parts: [{ length: size }] } } })),
  );
});
