import type { QueueOptions } from '@millrace/client/internal/core/index';
import { rethrow } from '@millrace/client/internal/core/invalid-records';
import { systemClock } from '@millrace/common/clock';
import type { AcquiredPartition } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { acknowledgeTypes } from '@millrace/protocol/shares';
import { expect, test } from 'vitest';
import { connectToModel, until } from './model-client.js';
import { ModelServer } from './model-server.js';
import { wireError } from './model-session.js';

// How a queue handles failures, against a scripted node. test/e2e/cluster/queues.test.ts uses real ones.

const failure = new Error('failed');
const fail = (): unknown => {
  throw failure;
};

/** A queue on a topic with one record, which it gets once for each call of `offer`. */
async function setUp(options: Partial<QueueOptions<unknown, unknown>> = {}) {
  const server = new ModelServer();
  const topic = server.create('t', 1);
  const log: string[] = [];
  const joins = { count: 0 };
  const offered: Draft<AcquiredPartition>[] = [];
  server.intercept = (message) => {
    if (message.body === 'joinQueue') {
      joins.count += 1;
      return { joinQueue: {} };
    }
    if (message.body === 'leaveQueue') {
      log.push('leave');
      return { leaveQueue: {} };
    }
    if (message.body === 'acknowledge') {
      log.push(
        ...message.acknowledge.ranges.map(({ type, delayMs }) => `${acknowledgeTypes[type]}${delayMs ? ` ${delayMs}` : ''}`),
      );
      return { acknowledge: {} };
    }
    if (message.body !== 'acquire') return undefined;
    if (offered.length === 0) return { error: wireError('coordinator-not-available') };
    return { acquire: { partitions: offered.splice(0), lockMs: 60_000_000 } };
  };
  const skipped = { ms: 0 };
  const clock = { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + skipped.ms };
  const { client } = await connectToModel(server, {}, clock);
  await client.producer().send({ topic: 't', value: 'job' });
  const offer = (deliveryCount: number, more: Draft<AcquiredPartition> = {}) => {
    const batches = topic.partitions[0]?.batches[0]?.bytes;
    offered.push({ topic: 't', topicId: topic.topicIdBytes, batches, ranges: [{ deliveryCount }], ...more });
  };
  return { client, queue: client.queue({ group: 'q', topics: ['t'], ...options }), log, offer, joins, skipped };
}

test('without onError, the error of a handler rejects run after the record is postponed and the queue has left', async () => {
  const { queue, log, offer } = await setUp();
  offer(1);
  const error = { code: 'handler-failed', offset: 0, cause: failure };
  await expect(queue.run({ concurrency: 2, eachMessage: fail })).rejects.toMatchObject(error);
  expect(log).toEqual(['release 5000', 'leave']);
});

test.each([
  ['a handler', {}],
  ['a deserializer', { valueDeserializer: fail }],
])('if onError throws the error of %s, the queue closes, postpones the record and rejects run', async (_, options) => {
  const { queue, log, offer } = await setUp({ ...options, onError: rethrow });
  offer(1);
  await expect(queue.run({ concurrency: 2, eachMessage: fail })).rejects.toMatchObject({ offset: 0, cause: failure });
  // A closing queue leaves its group first, and keeps its locks until they are settled.
  expect(log).toEqual(['leave', 'release 5000']);
});

test.each([
  ['a corrupt batch', { batches: new Uint8Array(70) }, 'corrupt-data'],
  ['a lasting error of a partition', { error: wireError('corrupt-log') }, 'corrupt-log'],
])('without onError, %s ends the loop', async (_, more, code) => {
  const { queue, offer } = await setUp();
  offer(1, more);
  await expect(queue[Symbol.asyncIterator]().next()).rejects.toMatchObject({ code });
});

test('by default, the delays between five deliveries add up to more than ten minutes, and none exceeds a day', async () => {
  const errors: unknown[] = [];
  const { queue, log, offer } = await setUp({ onError: (error) => errors.push(error) });
  const running = queue.run({ eachMessage: fail });
  for (const deliveryCount of [1, 2, 3, 4, 1000]) offer(deliveryCount);
  await until(() => log.length === 5);
  await Promise.all([queue.close(), running]);
  expect(log).toEqual([...[5, 25, 125, 625, 86_400].map((seconds) => `release ${seconds * 1000}`), 'leave']);
  const error = {
    name: 'RecordError',
    topic: 't',
    partition: 0,
    offset: 0,
    value: new TextEncoder().encode('job'),
    cause: failure,
  };
  expect(errors).toMatchObject(Array(5).fill(error));
});

test('a release cannot be delayed by more than a day', async () => {
  const { queue, log, offer } = await setUp();
  offer(1);
  const { value: job } = await queue[Symbol.asyncIterator]().next();
  expect(() => job.release({ delayMs: 86_400_001 })).toThrow('delayMs');
  expect(log).toEqual([]);
});

test('a lock is not renewed after maxPollIntervalMs', async () => {
  const { queue, log, offer, skipped } = await setUp();
  offer(1);
  const { value: job } = await queue[Symbol.asyncIterator]().next();
  await job.renew();
  skipped.ms += 300_001;
  await expect(job.renew()).rejects.toMatchObject({ code: 'max-poll-interval-exceeded', offset: 0 });
  expect(log).toEqual(['renew']);
});

test('a queue that is not asked for records leaves its group after maxPollIntervalMs, and joins again when it is', async () => {
  const errors: unknown[] = [];
  const { queue, log, offer, joins } = await setUp({ maxPollIntervalMs: 20, onError: (error) => errors.push(error) });
  const jobs = queue[Symbol.asyncIterator]();
  offer(1);
  await jobs.next();
  await until(() => log.includes('leave'));
  expect(errors).toMatchObject([{ code: 'max-poll-interval-exceeded', topic: 't', offset: 0 }]);
  offer(2);
  expect([(await jobs.next()).value.deliveryCount, joins.count]).toEqual([2, 2]);
});

test('closing releases an unsettled record, which then cannot be settled or renewed', async () => {
  const { queue, log, offer } = await setUp();
  offer(1);
  const { value: job } = await queue[Symbol.asyncIterator]().next();
  await queue.close();
  for (const method of ['renew', 'acknowledge']) await expect(job[method]()).rejects.toMatchObject({ name: 'ClosedError' });
  expect(log).toEqual(['leave', 'release']);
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
