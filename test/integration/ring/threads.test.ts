import { once } from 'node:events';
import { MessageChannel, type Transferable, Worker } from 'node:worker_threads';
import { expect, it } from 'vitest';
import { createDoorbell } from '../../../ts/native/wakeup.js';
import { ringBytes } from '../../../ts/rpc/ring/memory.js';
import { attachRingReader } from './native-ends.js';
import { capacity, newRing, pattern } from './rings.js';

const dist = new URL('../../../dist/', import.meta.url).href;
const producer = new URL('./workers/producer.worker.mjs', import.meta.url);
const consumer = new URL('./workers/consumer.worker.mjs', import.meta.url);
const reader = new URL('./workers/reader.worker.mjs', import.meta.url);
const dying = new URL('./workers/dying.worker.mjs', import.meta.url);

/** Creates a ring, its doorbells, and a function that starts workers sharing them. */
function createFixture(leaseCount: number) {
  const memory = newRing({ leaseCount });
  const bells = { producer: createDoorbell(), consumer: createDoorbell() };
  const start = (file: URL, data: Record<string, unknown> = {}, transferList: Transferable[] = []) => {
    const shared = { dist, memory, producerBell: bells.producer.id, consumerBell: bells.consumer.id };
    return new Worker(file, { workerData: { ...shared, ...data }, transferList });
  };
  return { memory, bells, start };
}

it('every byte arrives intact across real threads, and leased memory is never overwritten', async () => {
  const count = 40_000;
  const { start } = createFixture(1);
  const { port1: announce, port2: announced } = new MessageChannel();
  const workers = [
    start(reader, { announced }, [announced]),
    start(consumer, { announce }, [announce]),
    start(producer, { count }),
  ] as const;
  const [[read], [consumed]] = await Promise.all([once(workers[0], 'message'), once(workers[1], 'message')]);
  expect(consumed.count).toBe(count - Math.ceil(count / 17));
  expect(read.granted + read.denied).toBe(Math.floor(consumed.count / 8));
  expect(read.granted).toBeGreaterThan(0);
});

it('the ring stays readable when its producer is terminated with an open claim', async () => {
  const { memory, start } = createFixture(0);
  const worker = start(dying);
  await once(worker, 'message');
  await worker.terminate();
  const ring = attachRingReader(ringBytes(memory));
  for (const requestId of [0, 1, 2]) {
    const slot = ring.next();
    expect(slot?.requestId).toBe(BigInt(requestId));
    expect(Buffer.compare(slot?.payload ?? new Uint8Array(), pattern(100, requestId))).toBe(0);
  }
  expect([ring.next(), ring.isDrained()]).toEqual([null, false]);
  expect(ring.readPosition() < BigInt(capacity)).toBe(true);
});
