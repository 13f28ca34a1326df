import { expect, test } from 'vitest';
import { systemClock } from '../../../ts/sdk/core/clock.js';
import type { QueueOptions } from '../../../ts/sdk/core/index.js';
import type { AcquiredPartition } from '../../../ts/wire/proto/generated/messages.js';
import type { Draft } from '../../../ts/wire/proto/messages.js';
import { connectToModel, until } from './model-client.js';
import { ModelServer } from './model-server.js';
import { wireError } from './model-session.js';

// How a queue handles failures, against a scripted node. test/e2e/cluster/queues.test.ts uses real ones.

const failure = new Error('failed');
const fail = (): unknown => {
  throw failure;
};

/** A queue on a topic with one record, which it gets once for each call of `offer`. The test fires the timers of its retries. */
async function setUp(options: Partial<QueueOptions<unknown, unknown>> = {}) {
  const server = new ModelServer();
  const topic = server.create('t', 1);
  const log: string[] = [];
  const offered: Draft<AcquiredPartition>[] = [];
  server.intercept = (message) => {
    if (message.body === 'joinQueue') return { joinQueue: {} };
    if (message.body === 'leaveQueue') {
      log.push('leave');
      return { leaveQueue: {} };
    }
    if (message.body === 'acknowledge') {
      log.push(...message.acknowledge.ranges.map(({ type }) => (type === 1 ? 'accept' : 'release')));
      return { acknowledge: {} };
    }
    if (message.body !== 'acquire') return undefined;
    if (offered.length === 0) return { error: wireError('coordinator-not-available') };
    return { acquire: { partitions: offered.splice(0), lockMs: 60_000_000 } };
  };
  const retries = new Map<number, () => void>();
  const skipped = { ms: 0 };
  const after = (delayMs: number, callback: () => void) => {
    if (delayMs < 1_000_000) return systemClock.after(delayMs, callback);
    retries.set(delayMs, callback);
    return () => void retries.delete(delayMs);
  };
  const clock = { ...systemClock, after, monotonicMs: () => systemClock.monotonicMs() + skipped.ms };
  const { client } = await connectToModel(server, {}, clock);
  await client.producer().send({ topic: 't', value: 'job' });
  const offer = (deliveryCount: number, more: Draft<AcquiredPartition> = {}) => {
    const batches = topic.partitions[0]?.batches[0]?.bytes;
    offered.push({ topic: 't', topicId: topic.topicIdBytes, batches, ranges: [{ deliveryCount }], ...more });
  };
  return { client, queue: client.queue({ group: 'q', topics: ['t'], ...options }), log, offer, retries, skipped };
}

test.each([
  ['a handler', {}, fail, failure],
  ['a deserializer', { valueDeserializer: fail }, (): unknown => undefined, { offset: 0, cause: failure }],
])('without onError, the error of %s rejects run after the queue has left its group', async (_, options, eachMessage, error) => {
  const { queue, log, offer } = await setUp(options);
  offer(1);
  await expect(queue.run({ concurrency: 2, eachMessage })).rejects.toMatchObject(error);
  expect(log).toEqual(['leave']);
});

test.each([
  ['a corrupt batch', { batches: new Uint8Array(70) }, 'corrupt-data'],
  ['a lasting error of a partition', { error: wireError('corrupt-log') }, 'corrupt-log'],
])('without onError, %s ends the loop', async (_, more, code) => {
  const { queue, offer } = await setUp();
  offer(1, more);
  await expect(queue[Symbol.asyncIterator]().next()).rejects.toMatchObject({ code });
});

test('with onError, a failed record is released after a delay that doubles, up to half the lock duration', async () => {
  const errors: unknown[] = [];
  const { queue, log, offer, retries } = await setUp({ onError: (error) => errors.push(error), retryDelayMs: 10_000_000 });
  const running = queue.run({ eachMessage: fail });
  for (const [index, delayMs] of [10_000_000, 20_000_000, 30_000_000].entries()) {
    offer(index + 1);
    await until(() => errors.length > index);
    expect([retries.has(delayMs), log.length]).toEqual([true, index]);
    retries.get(delayMs)?.();
    await until(() => log.length > index);
  }
  await Promise.all([queue.close(), running]);
  expect([errors, log]).toEqual([Array(3).fill(failure), ['release', 'release', 'release', 'leave']]);
});

test('a pending release is dropped when its record is delivered again, or when the queue closes', async () => {
  const errors: unknown[] = [];
  const { queue, offer, retries } = await setUp({ onError: (error) => errors.push(error), retryDelayMs: 1_000_000 });
  const running = queue.run({ eachMessage: fail });
  for (const deliveryCount of [1, 2]) {
    offer(deliveryCount);
    await until(() => errors.length === deliveryCount);
  }
  expect([...retries.keys()]).toEqual([2_000_000]);
  await Promise.all([queue.close(), running]);
  expect(retries.size).toBe(0);
});

test('a record cannot be settled or renewed after the queue has closed', async () => {
  const { queue, log, offer } = await setUp();
  offer(1);
  const { value: job } = await queue[Symbol.asyncIterator]().next();
  await queue.close();
  for (const method of ['renew', 'acknowledge']) await expect(job[method]()).rejects.toMatchObject({ name: 'ClosedError' });
  expect(log).toEqual(['leave']);
});

test('a topic that is still missing after 15 s rejects ready and run, also with onError', async () => {
  const { queue, skipped } = await setUp({ topics: ['t', 'typo'], onError: () => undefined });
  skipped.ms += 15_000;
  const missing = { name: 'UnknownTopicError', reason: "topic 'typo' does not exist" };
  await Promise.all([queue.ready(), queue.run({ eachMessage: fail })].map((call) => expect(call).rejects.toMatchObject(missing)));
  await expect(queue[Symbol.asyncIterator]().next()).rejects.toMatchObject(missing);
});

test('the option isolation is rejected with the way to set it', async () => {
  await expect(setUp({ isolation: 'read_committed' } as object)).rejects.toThrow(/alterGroupConfigs.*share\.isolation\.level/);
});
