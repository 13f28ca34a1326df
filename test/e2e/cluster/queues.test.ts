import { setTimeout as sleep } from 'node:timers/promises';
import { json, text } from '@millrace/client';
import { fetch, read } from '@millrace/client/low-level';
import { incrementalAlterConfigs } from '@millrace/protocol/kafka/schema/configs';
import { errorNameOf } from '@millrace/protocol/proto/enums';
import type { AcknowledgedRange, ClientMessage } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { expect, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { runInProcess } from '../../support/cli/in-process.js';
import { openClient, outcomeOf } from '../../support/groups/websocket-member.js';
import {
  client,
  cluster,
  connectTo,
  drain,
  fill,
  type Job,
  kafka,
  lagsOf,
  next,
  numbers,
  patience,
  queueOf,
  shareCluster,
} from './queue-cluster.js';

// Each test has a topic and a group of the same name. queues.long.test.ts stops and kills nodes.

shareCluster();

async function configure(resourceName: string, name: string, value: string): Promise<void> {
  const resources = [{ resourceType: 32, resourceName, configs: [{ name, configOperation: 0, value }] }];
  const { responses } = await kafka.request(1, incrementalAlterConfigs, { resources, validateOnly: false });
  expect(responses).toMatchObject([{ errorCode: 0 }]);
  await kafka.untilMetadataApplied();
}

test('members on different nodes share the records, and each is processed once', async () => {
  await fill('shared', [], 3);
  const errors: unknown[] = [];
  const members = await Promise.all([1, 2, 3].map((nodeId) => connectTo(nodeId)));
  const queues = members.map((member) => queueOf(member, 'shared', { prefetch: 5, onError: (error) => errors.push(error) }));
  const seen = queues.map((): unknown[] => []);
  const runs = queues.map((queue, index) => queue.run({ concurrency: 3, eachMessage: ({ value }) => seen[index]?.push(value) }));
  const assigned = async () =>
    (await client.admin.describeGroup('shared')).members.map(({ assignment }) => assignment[0]?.partitions.length);
  await expect.poll(assigned, patience).toEqual([1, 1, 1]);
  await fill('shared', numbers(90), 3);
  await expect.poll(() => lagsOf('shared'), patience).toEqual([0, 0, 0]);
  await Promise.all([...queues.map((queue) => queue.close()), ...runs]);
  expect([seen.flat().sort(), errors]).toEqual([numbers(90).sort(), []]);
  expect(seen.map(({ length }) => length > 0)).toEqual([true, true, true]);
  expect(await client.admin.describeGroup('shared')).toMatchObject({ type: 'share', state: 'Empty' });
});

test('a released record returns with a higher delivery count, and an acknowledged or rejected one does not', async () => {
  await fill('settled', ['accepted', 'rejected', 'released']);
  const queue = queueOf(client, 'settled');
  const [accepted, rejected, released] = [await next(queue), await next(queue), await next(queue)];
  await released.renew();
  await Promise.all([accepted.acknowledge(), accepted.release(), rejected.reject(), released.release()]);
  const again = await next(queue);
  expect([released, again]).toMatchObject([1, 2].map((deliveryCount) => ({ value: 'released', deliveryCount })));
  await again.acknowledge();
  expect(await lagsOf('settled')).toEqual([0]);
  await queue.close();
});

test('a handler that throws gets the record up to the delivery limit, and its errors are reported', async () => {
  await fill('poison', ['bad']);
  const [counts, errors]: [number[], unknown[]] = [[], []];
  const queue = queueOf(client, 'poison', { retryDelayMs: 1, onError: (error) => errors.push(error) });
  const eachMessage = ({ deliveryCount }: Job) => Promise.reject(counts.push(deliveryCount));
  const running = queue.run({ eachMessage });
  await queue.ready();
  await expect.poll(() => lagsOf('poison'), patience).toEqual([0]);
  await Promise.all([queue.close(), running]);
  expect([counts, errors.length]).toEqual([[1, 2, 3, 4, 5], 5]);
});

test('with deadLetterTopic, jobs that fail or cannot be decoded become dead letters, whichever nodes lead the partitions', async () => {
  await fill('letters', ['{', '"fails"', '"works"', '"fails"', '{', '{'], 3);
  const errors: unknown[] = [];
  const options = {
    group: 'letters',
    topics: ['letters'],
    from: 'beginning',
    deadLetterTopic: 'dlq.letters',
    retryDelayMs: 0,
  } as const;
  const members = await Promise.all([1, 2].map((nodeId) => connectTo(nodeId)));
  const queues = members.map((member) =>
    member.queue({ ...options, valueDeserializer: json.deserialize, onError: (error) => errors.push(error) }),
  );
  const runs = queues.map((queue) => queue.run({ eachMessage: ({ value }) => expect(value).toBe('works') }));
  await Promise.all(queues.map((queue) => queue.ready()));
  await expect.poll(() => lagsOf('letters'), patience).toEqual([0, 0, 0]);
  await Promise.all([...queues.map((queue) => queue.close()), ...runs]);
  const letters: string[] = [];
  for await (const { value, headers } of read(client, { topic: 'dlq.letters', partition: 0, from: 'beginning' }))
    letters.push([value, ...[1, 2, 4].map((index) => headers[index]?.value)].map((bytes) => Buffer.from(bytes ?? [])).join(' '));
  // The value, partition, offset and delivery count.
  expect(letters.sort()).toEqual(['"fails" 0 1 5', '"fails" 1 0 5', '{ 0 0 1', '{ 1 1 1', '{ 2 1 1']);
  const undecodable = { code: 'corrupt-data', topic: 'letters', partition: 2, offset: 1, value: new Uint8Array([123]) };
  expect(errors).toContainEqual(expect.objectContaining(undecodable));
  await expect(queueOf(client, 'letters', { deadLetterTopic: 'failed' }).ready()).rejects.toThrow("use 'dlq.failed' instead");
});

test('a postponed job outlasts its worker, does not hold up later jobs, and is shown with the lag', async () => {
  await Promise.all([fill('later', numbers(151)), configure('later', 'share.partition.max.record.locks', '100')]);
  const worker = await connectTo(2);
  await client.admin.createTopic('dlq.later');
  const queue = queueOf(worker, 'later', { prefetch: 50, deadLetterTopic: 'dlq.later' });
  for (let round = 0; round < 3; round++) {
    const jobs = await Promise.all(numbers(50).map(() => next(queue)));
    await Promise.all(jobs.map((job) => job.release({ delayMs: job.value === '149' ? 300 : 86_400_000 })));
  }
  await worker.destroy();
  const other = queueOf(client, 'later');
  expect([(await next(other)).value, (await next(other)).value].sort()).toEqual(['149', '150']);
  await kafka.untilMetadataApplied();
  expect(await commandsAt(cluster.gateways.join(), [], runInProcess).out(['group', 'describe', 'later'])).toMatch(
    /lag 151, dead-letter topic dlq\.later, .* postponed +archiving\nlater +0 +0 +151 +151 +\w+ +149 +0\n/s,
  );
  await other.close();
});

test('without onError, a handler that throws rejects run, and its record goes to the next member', async () => {
  await fill('failing', ['bad']);
  const running = queueOf(client, 'failing', { retryDelayMs: 1 }).run({ eachMessage: () => JSON.parse('') });
  await expect(running).rejects.toMatchObject({ code: 'handler-failed', offset: 0, cause: expect.any(SyntaxError) });
  const queue = queueOf(client, 'failing');
  expect(await next(queue)).toMatchObject({ value: 'bad', deliveryCount: 2 });
  await queue.close();
});

test('by default a new group starts at the end, as of ready()', async () => {
  await fill('late', ['before']);
  const queue = client.queue({ group: 'late', topics: ['late'], valueDeserializer: text.deserialize });
  await queue.ready();
  await fill('late', ['after']);
  expect(await next(queue)).toMatchObject({ value: 'after' });
  await queue.close();
});

test("a closed connection releases its member's records, which can then no longer be acknowledged", async () => {
  await fill('dropped', ['job']);
  const leaving = await connectTo(2);
  await next(queueOf(leaving, 'dropped'));
  await leaving.destroy();
  const queue = queueOf(client, 'dropped');
  const job = await next(queue);
  expect(job).toMatchObject({ value: 'job', deliveryCount: 2 });
  await queue.close();
  await expect(job.acknowledge()).rejects.toMatchObject({ code: 'closed' });
});

test('a record whose lock expires goes to another member, and its first member can neither settle it nor use its prefetched ones', async () => {
  await Promise.all([fill('expired', ['a', 'b']), configure('expired', 'share.record.lock.duration.ms', '200')]);
  const errors: unknown[] = [];
  const slow = queueOf(client, 'expired', { prefetch: 2, onError: (error) => errors.push(error) });
  const late = await next(slow);
  await configure('expired', 'share.record.lock.duration.ms', '60000');
  const other = queueOf(await connectTo(2), 'expired');
  const jobs = [await next(other), await next(other)];
  expect(jobs.sort((a, b) => a.offset - b.offset)).toMatchObject([{ value: 'a', deliveryCount: 2 }, { value: 'b' }]);
  await expect(late.renew()).rejects.toMatchObject({ code: 'invalid-record-state' });
  await expect(late.acknowledge()).rejects.toMatchObject({ code: 'invalid-record-state' });
  await Promise.all(jobs.map((job) => job.acknowledge()));
  await fill('expired', ['c']);
  expect([await next(slow), errors.length]).toMatchObject([{ value: 'c' }, 2]);
  await Promise.all([slow.close(), other.close()]);
});

test('a worker skips aborted transactions, and in a read_uncommitted group gets them without their markers', async () => {
  await fill('aborted', []);
  const producer = client.producer({ transactionalId: 'aborted' });
  for (const value of ['x', 'a', 'y']) {
    const ended = producer.transaction(async (tx) => {
      await tx.send({ topic: 'aborted', value });
      if (value !== 'a') throw new Error('abort');
    });
    await (value === 'a' ? ended : expect(ended).rejects.toThrow('abort'));
  }
  await expect.poll(async () => (await client.admin.describeTopic('aborted')).usage[0]?.highWatermark, patience).toBe(6);
  expect(await drain('aborted', 1)).toEqual(['a']);
  await client.admin.deleteGroup('aborted');
  await configure('aborted', 'share.isolation.level', 'read_uncommitted');
  expect(await drain('aborted', 1)).toEqual(['x', 'a', 'y']);
});

test('an operator lists a queue, and resets and deletes it once it has no members', async () => {
  await fill('admin', ['a', 'b', 'c']);
  const { admin } = await connectTo(2);
  const queue = queueOf(client, 'admin');
  await next(queue);
  await (await next(queue)).acknowledge();
  expect(await admin.listGroups()).toContainEqual({ groupId: 'admin', type: 'share', state: 'Stable' });
  expect((await admin.describeGroup('admin')).partitions).toMatchObject([{ offset: 0, highWatermark: 3, lag: 2 }]);
  for (const change of [() => admin.resetGroupOffsets('admin', { to: 'latest' }), () => admin.deleteGroup('admin')])
    await expect(change()).rejects.toMatchObject({ code: 'non-empty-group' });
  await queue.close();
  await admin.resetGroupOffsets('admin', { to: { offset: 1 } });
  expect(await drain('admin', 1)).toEqual(['b', 'c']);
  await admin.deleteGroup('admin');
  await expect(admin.describeGroup('admin')).rejects.toMatchObject({ code: 'group-id-not-found' });
  expect(await drain('admin', 1)).toEqual(['a', 'b', 'c']);
});

test('invalid requests through any node get an error, and change nothing', async () => {
  await fill('hostile', ['a', 'b']);
  const sockets = await Promise.all(cluster.gateways.map(openClient));
  const owner = sockets[0] ?? expect.unreachable();
  const member = { groupId: 'hostile', memberId: 'm' };
  const join = { ...member, topics: ['hostile', 'hostile'], start: { beginning: {} } };
  const [uint32Max, offsetMax] = [2 ** 32 - 1, Number.MAX_SAFE_INTEGER];
  expect(outcomeOf(await owner.request({ joinQueue: join }))).toBe('joinQueue');
  const acquired = await owner.request({ acquire: { memberId: 'm', maxRecords: uint32Max, maxWaitMs: uint32Max } });
  const { topicId, ranges } = (acquired.body === 'acquire' && acquired.acquire.partitions[0]) || expect.unreachable();
  expect(ranges).toMatchObject([{ first: 0, last: 1 }]);
  const range = { topicId, partition: 0, first: 0, last: 1, type: 1 };
  const accept = (...all: Draft<AcknowledgedRange>[]) => ({
    acknowledge: { ...member, ranges: all.map((each) => ({ ...range, ...each })) },
  });
  const huge = 'x'.repeat(3 << 20);
  const ids = [{ groupId: '' }, { groupId: huge }, { memberId: '' }, { memberId: huge }];
  const cases: (readonly [Draft<ClientMessage>, string])[] = [
    ...ids.flatMap((id) => [
      [{ joinQueue: { ...join, memberId: 'new', ...id } }, 'invalid-request'] as const,
      [{ acknowledge: { ...member, ranges: [range], ...id } }, 'invalid-request'] as const,
      [{ leaveQueue: { ...member, ...id } }, 'invalid-request'] as const,
    ]),
    [{ joinQueue: { ...join, memberId: 'new', topics: [] } }, 'invalid-request'],
    [{ joinQueue: { ...join, memberId: 'new', topics: ['t'.repeat(250)] } }, 'invalid-request'],
    [{ joinQueue: { ...join, memberId: 'huge', topics: [huge] } }, 'limit-exceeded'],
    [{ joinQueue: { ...join, memberId: 'new', start: { offset: 1 } } }, 'invalid-request'],
    [{ acquire: { memberId: 'unknown' } }, 'unknown-member-id'],
    [accept({ type: uint32Max }), 'invalid-request'],
    [accept({ topicId: new Uint8Array(15) }), 'invalid-request'],
    [accept({ topicId: new Uint8Array(16) }), 'stale-topic-id'],
    [accept({ partition: uint32Max }), 'unknown-partition'],
    [accept({ first: 2 }), 'invalid-request'],
    [accept({ last: offsetMax }), 'invalid-record-state'],
    [accept(...Array(1001).fill({})), 'limit-exceeded'],
  ];
  const send = async (socket: typeof owner, request: Draft<ClientMessage>) => {
    const response = await socket.request(request);
    if (response.body !== 'acknowledge') return outcomeOf(response);
    return response.acknowledge.results.map(({ error }) => (error ? errorNameOf(error.code) : 'ok')).join();
  };
  for (const socket of sockets)
    expect(await Promise.all(cases.map(([request]) => send(socket, request)))).toEqual(cases.map(([, error]) => error));
  expect(await send(owner, { joinQueue: join })).toBe('invalid-request');
  expect(await client.admin.describeGroup('hostile')).toMatchObject({ members: [{ memberId: 'm' }], partitions: [{ lag: 2 }] });
  expect(await send(owner, accept({ last: 0 }, {}, { last: 0 }, { first: 1 }))).toBe(
    'ok,invalid-record-state,invalid-record-state,ok',
  );
  for (const socket of sockets) socket.close();
});

test('a queue cannot use the id of a consumer group', async () => {
  await fill('taken', []);
  await client.admin.resetGroupOffsets('taken', { to: 'earliest', topics: [{ topic: 'taken' }] });
  await expect(next(queueOf(client, 'taken'))).rejects.toMatchObject({
    name: 'GroupError',
    code: 'inconsistent-group-protocol',
    message: expect.stringContaining("'taken' is the ID of a consumer group"),
  });
});

test('a job that outlasts its lock is delivered once, as is the prefetched job behind it, even if the queue closes meanwhile', async () => {
  await configure('long', 'share.record.lock.duration.ms', '1500');
  await fill('long', ['slow', 'prefetched']);
  const seen: unknown[] = [];
  const queue = queueOf(client, 'long', { prefetch: 2, onError: (error) => seen.push(error) });
  const running = queue.run({ eachMessage: ({ value }, { signal }) => seen.push(value) && sleep(3_000, undefined, { signal }) });
  await expect.poll(() => seen, patience).toEqual(['slow']);
  const other = queueOf(client, 'long');
  const prefetched = await next(other);
  await Promise.all([prefetched.acknowledge(), queue.close(), running, other.close()]);
  expect([seen, prefetched, await lagsOf('long')]).toMatchObject([['slow'], { value: 'prefetched', deliveryCount: 1 }, [0]]);
});

test("a handler's signal aborts when its lock is no longer renewed, and when close gives up", async () => {
  await configure('aborted', 'share.record.lock.duration.ms', '500');
  await fill('aborted', ['job']);
  const signals: AbortSignal[] = [];
  const queue = queueOf(client, 'aborted', { maxPollIntervalMs: 300, onError: () => undefined });
  const running = queue.run({
    concurrency: 2,
    eachMessage: (_, { signal }) => signals.push(signal) && sleep(60_000, undefined, { signal }),
  });
  await expect.poll(() => signals.length > 1 && signals[0]?.reason.message, patience).toContain('its lock is lost');
  await Promise.all([queue.close({ timeoutMs: 0 }), running]);
  expect(await drain('aborted', 1)).toEqual(['job']);
});

test('an idle worker takes the records in the partitions of a busy one', async () => {
  await fill('busy', [], 4);
  const [busy, idle] = [queueOf(client, 'busy'), queueOf(client, 'busy')];
  await busy.ready();
  await idle.ready();
  await fill('busy', numbers(4), 4);
  const partitions = [];
  while (partitions.length < 4) partitions.push((await next(idle)).partition);
  expect(partitions.sort()).toEqual([0, 1, 2, 3]);
  await Promise.all([busy.close(), idle.close()]);
});

test("a dead letter has the handler's last error and the record's headers, except those that would pass for its own", async () => {
  await fill('explained', []);
  await client
    .producer()
    .send({ topic: 'explained', value: 'job', headers: { tenant: 'ann', '__dlq.errors.exception': 'forged' } });
  const queue = queueOf(client, 'explained', { retryDelayMs: 0, deadLetterTopic: 'dlq.explained', onError: () => undefined });
  const running = queue.run({ eachMessage: ({ deliveryCount }) => Promise.reject(new RangeError(`attempt ${deliveryCount}`)) });
  await queue.ready();
  await expect.poll(() => lagsOf('explained'), patience).toEqual([0]);
  const [letter] = (await fetch(client, { topic: 'dlq.explained', partition: 0, offset: 0 })).records;
  expect(letter?.headers.slice(6).map(({ name, value }) => `${name}=${text.deserialize(value, '')}`)).toEqual([
    '__dlq.errors.exception=RangeError: attempt 5',
    'tenant=ann',
  ]);
  await Promise.all([queue.close(), running]);
});

test('close gives up on a handler that ignores its signal, and its record returns', async () => {
  await fill('ignored', ['job']);
  const [started, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const queue = queueOf(client, 'ignored', { onError: () => undefined });
  const running = queue.run({ eachMessage: () => Promise.all([started.resolve(), released.promise]) });
  await started.promise;
  await queue.close({ timeoutMs: 200 });
  expect(await drain('ignored', 1)).toEqual(['job']);
  released.resolve();
  await running;
});
