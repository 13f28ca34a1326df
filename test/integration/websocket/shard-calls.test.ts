import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { failed } from '@millrace/common/result';
import type { Offset } from '@millrace/protocol/offset';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ShardCalls } from '../../../ts/gateway/partitions/shard-calls.js';
import type { AppendSubmitStatus, ShardPort } from '../../../ts/model/ports.js';
import { MemoryShard } from '../../support/gateway/memory-shard.js';
import { batchOf, TestGateway } from '../../support/gateway/test-gateway.js';

function harness(limits = { sizeMax: 1_000, countMax: 5 }) {
  const shard = new MemoryShard();
  const calls = new ShardCalls(shard, limits);
  const results: string[] = [];
  const append = (name: string) => {
    const batch = batchOf([name]);
    const submitted = calls.append(
      0,
      batch,
      (result) => void results.push(result.ok ? `${name}@${result.value.base}` : `${name}:${result.error.error}`),
    );
    // The caller reuses its buffer immediately.
    batch.fill(0xee);
    return submitted;
  };
  return { shard, calls, results, append };
}

test('queues copies of batches in order while the ring is full', () => {
  const { shard, calls, results, append } = harness();
  expect(append('a')).toBe('started');
  shard.isFull = true;
  expect([typeof append('b'), typeof append('c')]).toEqual(['object', 'object']);
  shard.isFull = false;
  // A new call must not overtake queued ones, even though there is space again.
  expect(typeof append('d')).toBe('object');
  expect(calls.waiting.count).toBe(3);
  shard.free();
  shard.runAll();
  expect(results).toEqual(['a@0', 'b@1', 'c@2', 'd@3']);
  expect(calls.waiting).toEqual({ count: 0, size: 0 });
});

test('bounds the queue by bytes and by count', () => {
  const { shard, append } = harness({ sizeMax: batchOf(['x']).length * 2, countMax: 5 });
  shard.isFull = true;
  expect([typeof append('a'), typeof append('b'), append('c')]).toEqual(['object', 'object', 'overloaded']);
  const few = harness({ sizeMax: 1e6, countMax: 1 });
  few.shard.isFull = true;
  expect([typeof few.append('a'), few.append('b')]).toEqual(['object', 'overloaded']);
});

test('a queued call can be cancelled once and is never sent; a sent call cannot be cancelled', () => {
  const { shard, calls, results, append } = harness();
  shard.isFull = true;
  const [first, second] = [append('a'), append('b')];
  if (typeof first === 'string' || typeof second === 'string') throw new Error('the calls were not queued');
  expect([first.cancel(), first.cancel()]).toEqual([true, false]);
  shard.free();
  expect(second.cancel()).toBe(false);
  shard.runAll();
  expect(results).toEqual(['b@0']);
  expect(calls.waiting.size).toBe(0);
});

test('checks a queued call for rejection just before sending it', () => {
  const { shard, calls } = harness();
  const outcomes: unknown[] = [];
  shard.isFull = true;
  const rejections = [undefined, { error: 'out-of-order-sequence' }] as const;
  for (const rejection of rejections) {
    calls.append(0, batchOf(['a']), (result) => outcomes.push(result.ok || result.error.error), { rejection: () => rejection });
  }
  shard.free();
  shard.runAll();
  expect([outcomes, calls.waiting.count]).toEqual([['out-of-order-sequence', true], 0]);
});

test('fails new and queued calls when the shard is closed', () => {
  const { shard, calls, results, append } = harness();
  shard.isFull = true;
  append('a');
  const failures: string[] = [];
  calls.call(
    (port, done) => port.read(0, 0 as Offset, 1, done),
    (result) => void failures.push(result.ok ? 'read' : result.error.error),
  );
  shard.isClosed = true;
  shard.free();
  expect([results, failures, append('b')]).toEqual([['a:shutting-down'], ['shutting-down'], 'closed']);
});

test('fails queued appends when the node stops accepting writes', async () => {
  const running = new TestGateway();
  running.cluster.add('t', 2);
  running.shard.isFull = true;
  const entries = [0, 1, 0].map((partition) => ({ topic: 't', partition, batch: batchOf(['a']) }));
  const results: unknown[] = [];
  const request = { acks: 'all', timeoutMs: 1e9, minDurability: undefined, createsTopics: false, entries } as const;
  running.gateway.operations.produce.start(request, (each) => results.push(...each));
  running.gateway.onHealthChanged();
  expect(results).toEqual([]);
  running.rejection = { error: 'storage-failed', message: 'the disk is gone' };
  running.gateway.onHealthChanged();
  expect(results).toEqual(entries.map(() => failed(running.rejection)));
  running.shard.free();
  expect(running.shard.pending).toEqual([]);
  running.stop();
});

test('a cancelled call releases its batch although its queue entry remains', () => {
  setFlagsFromString('--expose-gc');
  const gc = runInNewContext('gc') as () => void;
  const shard = new MemoryShard();
  shard.isFull = true;
  const calls = new ShardCalls(shard, { sizeMax: 4 << 20, countMax: 1_000 });
  const batch = new Uint8Array(1 << 20);
  // ArrayBuffers are swept in the background, and the next collection waits for that to finish.
  const settle = () => {
    for (let count = 0; count < 3; count += 1) gc();
  };
  settle();
  const before = process.memoryUsage().arrayBuffers;
  for (let count = 0; count < 64; count += 1) {
    const submitted = calls.append(0, batch, () => undefined);
    if (typeof submitted === 'string') throw new Error(submitted);
    submitted.cancel();
  }
  settle();
  expect(calls.waiting.count).toBe(64);
  expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(8 << 20);
});

/** Random events around a queue: appends to three partitions, and changes in the shard's state. */
const queueEvent = fc.oneof(
  { weight: 6, arbitrary: fc.record({ kind: fc.constant('append' as const), partition: fc.nat(2), isLarge: fc.boolean() }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('hold' as const), partition: fc.nat(2) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('let go' as const), partition: fc.nat(2) }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('space' as const), count: fc.nat(6) }) },
);

/** A shard that accepts up to `capacity` appends. It accepts a large append to a held partition only after that is released. */
class LimitedShard {
  capacity = 3;
  readonly held = new Set<number>();
  readonly accepted: number[][] = [[], [], []];
  #spaceCallbacks: (() => void)[] = [];

  append(partition: number, [number = 0, isLarge]: Uint8Array): AppendSubmitStatus {
    if (isLarge === 1 && this.held.has(partition)) return 'blocked';
    if (this.capacity === 0) return 'full';
    this.capacity -= 1;
    this.accepted[partition]?.push(number);
    return 'accepted';
  }

  onSpace(callback: () => void): void {
    this.#spaceCallbacks.push(callback);
  }

  wake(): void {
    for (const callback of this.#spaceCallbacks.splice(0)) callback();
  }
}

test('keeps each partition’s order and loses nothing, for any sequence of full and held states', async () => {
  const scenario = fc.array(queueEvent, { size: 'max', maxLength: 200 });
  await fc.assert(
    fc.property(scenario, (events) => {
      const shard = new LimitedShard();
      const calls = new ShardCalls(shard as unknown as ShardPort, { sizeMax: 1e6, countMax: 1000 });
      const sent = [0, 0, 0];
      for (const event of events) {
        if (event.kind === 'append') {
          const { partition, isLarge } = event;
          calls.append(partition, new Uint8Array([sent[partition] ?? 0, isLarge ? 1 : 0]), () => undefined);
          sent[partition] = (sent[partition] ?? 0) + 1;
        } else if (event.kind === 'hold') shard.held.add(event.partition);
        else {
          if (event.kind === 'space') shard.capacity += event.count;
          else shard.held.delete(event.partition);
          shard.wake();
        }
      }
      shard.held.clear();
      shard.capacity = 1000;
      shard.wake();
      expect(shard.accepted).toEqual(sent.map((count) => Array.from({ length: count }, (_, number) => number)));
      expect(calls.waiting).toEqual({ count: 0, size: 0 });
    }),
  );
});

test('a held partition delays only its own appends', () => {
  const shard = new LimitedShard();
  shard.capacity = 100;
  shard.held.add(0);
  const calls = new ShardCalls(shard as unknown as ShardPort, { sizeMax: 1e6, countMax: 1000 });
  const append = (partition: number, number: number, isLarge: boolean) => {
    const submitted = calls.append(partition, new Uint8Array([number, isLarge ? 1 : 0]), () => undefined);
    return typeof submitted === 'string' ? submitted : 'waits';
  };
  expect([append(0, 0, true), append(0, 1, false), append(1, 0, false), append(2, 0, true)]).toEqual([
    'waits',
    'waits',
    'started',
    'started',
  ]);
  shard.held.delete(0);
  shard.wake();
  expect(shard.accepted).toEqual([[0, 1], [0], [0]]);
});
