import { defineTopic, text } from '@millrace/client';
import { expect, onTestFinished, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { runInProcess } from '../../support/cli/in-process.js';
import { client, cluster, connectTo, fill, kafka, next, numbers, patience, queueOf, shareCluster } from './queue-cluster.js';

// Jobs that are due later, on three nodes. Each test has a topic and a group of the same name.

shareCluster();

const hourMs = 3_600_000;
const longPatience = { timeout: 90_000, interval: 100 };

/** Collects a topic's records as they arrive. */
async function watch(topic: string) {
  await client.admin.ensureTopic(topic, { partitions: 3 });
  const seen: { value: string | null; timestamp: number }[] = [];
  const consumer = client.consumer({ topics: [topic], from: 'beginning', valueDeserializer: text.deserialize });
  onTestFinished(() => consumer.close());
  void (async () => {
    for await (const { value, timestamp } of consumer) seen.push({ value, timestamp });
  })();
  return { seen, values: () => seen.map(({ value }) => value) };
}

test('a job becomes an ordinary record with its key and headers, not before it is due, and waits for the first worker', async () => {
  const mails = defineTopic<{ to: string }>('mails', { kind: 'jobs' });
  const job = await client.schedule({ topic: mails, key: 'k', value: { to: 'ann' }, headers: { a: 'b' } }, { delayMs: 300 });
  await expect.poll(async () => (await client.admin.describeSchedule({ topic: 'mails' })).count, patience).toBe(0);
  const queue = client.queue({ group: 'mails', topics: ['mails'] });
  const { value: record } = await queue[Symbol.asyncIterator]().next();
  expect(record).toMatchObject({
    key: Uint8Array.of(107),
    value: new TextEncoder().encode('{"to":"ann"}'),
    headers: [{ name: 'a' }],
  });
  expect(record.timestamp).toBeGreaterThanOrEqual(job.at);
  await queue.close();
});

test('a worker creates its declared topic, and a job that repeats from now on runs at once', async () => {
  const daily = defineTopic<number>('daily', { kind: 'jobs' });
  const queue = client.queue({ group: 'daily', topics: [daily] });
  await queue.ready();
  await client.schedule({ topic: daily, value: 1 }, { at: new Date(), everyMs: 24 * hourMs });
  expect((await queue[Symbol.asyncIterator]().next()).value).toMatchObject({ value: 1 });
  await expect(client.schedule({ topic: daily, value: 2 }, { at: Date.now() / 1000 })).rejects.toThrow('not seconds');
  await queue.close();
});

test('a repeating job is scheduled once through any node, and a single one replaces it and runs for each call', async () => {
  const { values } = await watch('ids');
  const [other, third] = [await connectTo(2), await connectTo(3)];
  const schedule = (on: typeof client, value: string, times: object) =>
    on.schedule({ topic: 'ids', value }, { id: 'a', ...times });
  const same = await Promise.all([client, other, third].map((on) => schedule(on, 'late', { everyMs: hourMs })));
  expect(same.filter(({ isNew }) => isNew)).toHaveLength(1);
  expect(new Set(same.map(({ at }) => at)).size).toBe(1);
  expect(await schedule(other, 'soon', { delayMs: 0 })).toMatchObject({ isNew: true });
  await expect.poll(values, patience).toEqual(['soon']);
  expect(await schedule(third, 'soon', { delayMs: 0 })).toMatchObject({ isNew: true });
  await expect.poll(values, patience).toEqual(['soon', 'soon']);
  expect([await client.cancel('ids', 'a'), await client.admin.describeSchedule({ topic: 'ids' })]).toEqual([
    false,
    { count: 0, next: [] },
  ]);
});

test('a job that repeats is sent until cancel resolves, and a cancelled job can be scheduled again', async () => {
  const { values } = await watch('repeats');
  const tick = () => client.schedule({ topic: 'repeats', value: 'tick' }, { id: 'tick', everyMs: 10 });
  const total = async () => (await client.admin.listOffsets('repeats', 'end')).reduce((sum, { offset }) => sum + offset, 0);
  await tick();
  await expect.poll(() => values().length, patience).toBeGreaterThan(5);
  expect(await client.cancel('repeats', 'tick')).toBe(true);
  const count = await total();
  await client.schedule({ topic: 'repeats', value: 'last' }, { delayMs: 100 });
  await expect.poll(values, patience).toContain('last');
  expect([await total(), await client.cancel('repeats', 'tick')]).toEqual([count + 1, false]);
  expect([(await tick()).isNew, await client.cancel('repeats', 'tick')]).toEqual([true, true]);
});

test("a job that breaks its topic's rules is rejected at once, and its neighbours are not", async () => {
  await client.admin.createTopic('rules', { configs: { 'cleanup.policy': 'compact', 'max.message.bytes': '1000' } });
  const records = [
    { key: 'a', value: 'ok' },
    { value: 'no key' },
    { key: 'b', value: 'x'.repeat(2000) },
    { key: 'c', value: '', partition: 99 },
  ];
  const results = records.map((record) => client.schedule({ topic: 'rules', ...record }, { delayMs: hourMs }));
  expect(await Promise.all(results.map((result) => result.then(() => 'ok').catch(({ code }) => code)))).toEqual([
    'ok',
    'invalid-batch',
    'batch-too-large',
    'invalid-request',
  ]);
  await expect(client.schedule({ topic: 'rules', value: '' }, {})).rejects.toThrow('give at, delayMs or everyMs');
  await expect(client.schedule({ topic: '__consumer_offsets', value: '' }, { delayMs: 0 })).rejects.toThrow('internal topic');
});

test('an ID that is too long is rejected, and one request ID can schedule a job and cancel it', async () => {
  await client.admin.createTopic('rest');
  const change = { topic: 'rest', requestId: 'order-1' };
  await expect(client.admin.changeSchedule({ ...change, cancel: ['😀'.repeat(256)] })).rejects.toThrow('UTF-16');
  await client.admin.changeSchedule({ ...change, jobs: [{ id: 'a', record: { value: '' }, delayMs: hourMs }] });
  for (const _ of ['first', 'resent'])
    expect(await client.admin.changeSchedule({ ...change, cancel: ['a'] })).toMatchObject({ cancelled: [true] });
  expect(await client.admin.describeSchedule({ topic: 'rest' })).toMatchObject({ count: 0 });
});

test('while due jobs cannot be appended, others can be cancelled, and a new rule drops only the job that breaks it', async () => {
  const { values } = await watch('changed');
  const at = Date.now() + hourMs;
  const schedule = (id: string, key: string | null, time: number) =>
    client.schedule({ topic: 'changed', partition: 0, key, value: id }, { id, at: time });
  await schedule('later', 'k', at);
  const soon = Date.now() + 3000;
  await Promise.all([schedule('a', 'a', soon), schedule('keyless', null, soon), schedule('b', 'b', soon)]);
  await client.admin.alterTopicConfigs('changed', { 'read.only': 'true', 'cleanup.policy': 'compact' });
  const described = () => client.admin.describeSchedule({ topic: 'changed' });
  await expect.poll(described, patience).toMatchObject({ problem: expect.stringContaining('read-only') });
  expect(await client.cancel('changed', 'later')).toBe(true);
  await client.admin.alterTopicConfigs('changed', { 'read.only': 'false' });
  await expect.poll(values, patience).toEqual(['a', 'b']);
});

test('a topic that is created again has none of the jobs of its predecessor', async () => {
  await client.admin.createTopic('again');
  await client.schedule({ topic: 'again', value: 'old' }, { id: 'a', delayMs: hourMs });
  await client.admin.deleteTopic('again');
  await client.admin.createTopic('again');
  await kafka.untilMetadataApplied();
  expect([await client.admin.describeSchedule({ topic: 'again' }), await client.cancel('again', 'a')]).toEqual([
    { count: 0, next: [] },
    false,
  ]);
});

test('the job commands schedule, list and cancel, and group describe counts the jobs', async () => {
  await fill('cli', numbers(4));
  const cli = commandsAt(cluster.addressesOf(2).gateway, [], runInProcess);
  const schedule = ['job', 'schedule', 'cli', 'later', '--id', 'a', '--at', '2100-01-01T00:00:00Z'];
  expect(await cli.out(schedule)).toBe('scheduled a for 2100-01-01T00:00:00.000Z\n');
  const queue = queueOf(client, 'cli', { deadLetterTopic: 'dlq.cli' });
  await (await next(queue)).release({ delayMs: hourMs });
  await (await next(queue)).reject();
  await next(queue);
  expect(await cli.out(['job', 'list', 'cli'])).toMatch(/\na +2100-01-01T00:00:00.000Z\n1 scheduled job\n$/);
  await expect
    .poll(() => cli.out(['group', 'describe', 'cli']), patience)
    .toMatch(/\njobs: 1 waiting, 1 running, 1 postponed, 1 scheduled, 1 dead; the oldest due job is \d+ s old\n/);
  expect(await cli.out(['job', 'cancel', 'cli', 'a'])).toBe('cancelled a\n');
  expect(await cli.run(['job', 'cancel', 'cli', 'a'])).toMatchObject({ status: 5 });
  await queue.close();
});

test('a job runs behind 12,000 postponed ones, which all return after a change of leader', async () => {
  await kafka.createTopic('reminders', [2, 3, 1]);
  await fill('reminders', [...numbers(12_000), 'due']);
  const queue = queueOf(client, 'reminders', { prefetch: 500 });
  const returned: string[] = [];
  let isDueSeen = false;
  const running = queue.run({
    concurrency: 500,
    async eachMessage(job) {
      if (job.value === 'due') isDueSeen = true;
      else if (job.deliveryCount > 1) returned.push(job.value ?? '');
      // Only every other job returns during the test.
      else await job.release({ delayMs: job.offset % 2 === 0 ? hourMs : 5000 });
    },
  });
  await expect.poll(() => isDueSeen, longPatience).toBe(true);
  await kafka.kill(2, 'SIGTERM');
  await expect
    .poll(async () => (await client.admin.describeGroup('reminders')).partitions, longPatience)
    .toMatchObject([{ lag: 6000, postponed: 6000 }]);
  expect(returned.sort()).toEqual(
    numbers(12_000)
      .filter((value) => Number(value) % 2 === 1)
      .sort(),
  );
  await Promise.all([queue.close(), running]);
}, 200_000);
