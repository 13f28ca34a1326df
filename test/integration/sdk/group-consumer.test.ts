import { CommitFailedError, TransactionAbortedError } from '@millrace/client/internal/core/index';
import { rawBatches } from '@millrace/client/low-level';
import { describe, expect, test, vi } from 'vitest';
import { until } from './model-client.js';
import { joinModelGroup } from './model-group.js';

// The group consumer against a scripted coordinator. test/e2e/cluster/sdk-groups.test.ts uses the real one.

describe('commit points (anomaly 30)', () => {
  test('an automatic commit passes a record only after the loop has asked for the next one', async () => {
    const { group, append, next, settle } = await joinModelGroup({ autoCommitIntervalMs: 1 });
    await append(0, 'abc');
    group.assign(0);
    expect([await next(), await next()]).toEqual(['0@0', '0@1']);
    await until(() => group.committed.get(0) === 1);
    await settle();
    expect(group.committed.get(0)).toBe(1);
    expect(await next()).toBe('0@2');
    void next();
    await until(() => group.committed.get(0) === 3);
  });

  test('closing after a loop has thrown does not commit the record that it threw on, even from onPartitionsRevoked', async () => {
    const { group, consumer, append } = await joinModelGroup({ onPartitionsRevoked: (): Promise<void> => consumer.commit() });
    await append(0, 'abc');
    group.assign(0);
    const loop = async () => {
      for await (const { value } of consumer) if (value === 'b') throw new Error('failed');
    };
    await expect(loop()).rejects.toThrow('failed');
    await consumer.close();
    expect(group.log).toEqual(['commit 0@1', 'leave 1']);
  });

  test('without autoCommit only commit() stores offsets, and it includes the current record', async () => {
    const { group, consumer, append, next } = await joinModelGroup({ autoCommit: false, autoCommitIntervalMs: 1 });
    await append(0, 'abc');
    group.assign(0);
    await next();
    await consumer.commit();
    expect([await next(), await next()]).toEqual(['0@1', '0@2']);
    await expect(consumer.commit([{ topic: 't', partition: 1, offset: 1 }])).rejects.toThrow(CommitFailedError);
    await consumer.close();
    expect(group.log).toEqual(['commit 0@1', 'revoked 0', 'leave 1']);
  });

  test('commit() works while a close waits for the current record, and rejects afterwards', async () => {
    const { group, consumer, append, next } = await joinModelGroup({ autoCommit: false }, { closeTimeoutMs: 3_600_000 });
    await append(0, 'abc');
    group.assign(0);
    await next();
    const closed = consumer.close();
    await consumer.commit();
    expect([await next(), await closed]).toEqual(['done', undefined]);
    for (const offsets of [undefined, [{ topic: 't', partition: 0, offset: 2 }]])
      await expect(consumer.commit(offsets)).rejects.toMatchObject({ name: 'ClosedError', code: 'closed' });
    expect(group.log).toEqual(['commit 0@1', 'revoked 0', 'leave 1']);
  });

  test('commits that are requested while one is in flight are merged, and a given offset survives the close', async () => {
    const { group, consumer, append, next } = await joinModelGroup();
    await append(0, 'abcdef');
    group.assign(0);
    await next();
    const first = consumer.commit([{ topic: 't', partition: 0, offset: 1 }]);
    await Promise.resolve();
    await Promise.all([first, ...[2, 3, 4].map((offset) => consumer.commit([{ topic: 't', partition: 0, offset }]))]);
    await consumer.close();
    expect(group.log).toEqual(['commit 0@1', 'commit 0@4', 'revoked 0', 'leave 1']);
  });

  test('at most once, a batch is committed before its first record, and a handover returns the undelivered rest', async () => {
    const { group, append, next, settle } = await joinModelGroup({ delivery: 'at-most-once' });
    await append(0, 'abcd');
    group.errors.set('commitOffsets', 'coordinator-not-available');
    group.assign(0);
    const first = next();
    await settle();
    await settle();
    expect(await Promise.race([first, 'waiting'])).toBe('waiting');
    group.errors.clear();
    expect([await first, group.committed.get(0)]).toEqual(['0@0', 4]);
    group.assign();
    await settle();
    void next();
    await group.acknowledged();
    expect(group.log).toEqual(['commit 0@4', 'revoked 0', 'commit 0@1', 'ack 2']);
  });

  test("with from: 'end', the start position is committed before any record is read (anomaly 10)", async () => {
    const { group, consumer, append } = await joinModelGroup({ from: 'end' });
    await append(0, 'ab');
    await append(1, 'ab');
    group.committed.set(1, 1);
    group.assign(0, 1);
    await consumer.ready();
    expect(group.log).toEqual(['commit 0@2']);
    expect(await consumer.lag()).toEqual([
      { topic: 't', partition: 0, position: 2, endOffset: 2, lag: 0 },
      { topic: 't', partition: 1, position: 1, endOffset: 2, lag: 1 },
    ]);
  });
});

describe('rebalances', () => {
  test('a revocation waits for the current record, commits it, and only then is acknowledged', async () => {
    const { group, consumer, append, next, settle } = await joinModelGroup();
    await append(0, 'abc');
    group.assign(0, 1);
    await next();
    const signal = consumer.signal('t', 0);
    await append(1, 'x');
    group.assign(1);
    await settle();
    expect([group.log, signal.aborted]).toEqual([[], false]);
    expect(await next()).toBe('1@0');
    await group.acknowledged();
    expect(group.log).toEqual(['revoked 0', 'commit 0@1', 'ack 2']);
    expect([signal.aborted, consumer.signal('t', 1).aborted]).toEqual([true, false]);
    expect(consumer.assignment()).toEqual([{ topic: 't', partition: 1 }]);
  });

  test('a record that outlasts the rebalance timeout has its signal aborted and is not committed', async () => {
    const { group, consumer, append, next } = await joinModelGroup({ rebalanceTimeoutMs: 1 });
    await append(0, 'abc');
    group.assign(0, 1);
    await next();
    await next();
    const signal = consumer.signal('t', 0);
    group.assign(1);
    await group.acknowledged();
    expect([group.log, signal.aborted]).toEqual([['revoked 0', 'commit 0@1', 'ack 2'], true]);
    await expect(consumer.commit()).rejects.toThrow('t-0 is no longer assigned');
    expect([group.committed.get(0), group.joins.length]).toEqual([1, 1]);
  });

  test('partitions that stay are neither skipped nor repeated while others come and go (anomalies 10 and 11)', async () => {
    const { group, consumer, append } = await joinModelGroup();
    const seen: number[][] = [[], []];
    void consumer.run({ eachMessage: ({ partition, offset }) => seen[partition]?.push(offset) });
    for (let round = 0; round < 20; round++) {
      group.assign(0, 1);
      await Promise.all([append(0, 'abc'), append(1, 'abc')]);
      group.assign(0);
      if (round % 2 === 0) await group.acknowledged();
    }
    group.assign(0, 1);
    await until(() => seen.every((offsets) => offsets.at(-1) === 59));
    const all = Array.from({ length: 60 }, (_, offset) => offset);
    expect(seen).toEqual([all, all]);
  });

  test('a partition that returns starts at the offset that another member committed meanwhile', async () => {
    const { group, append, next, settle } = await joinModelGroup();
    await append(0, 'abcdef');
    group.assign(0, 1);
    await next();
    group.assign(1);
    await settle();
    const pending = next();
    await group.acknowledged();
    group.committed.set(0, 4);
    group.assign(0, 1);
    expect(await pending).toBe('0@4');
  });

  test('records wait for onPartitionsAssigned, which can seek', async () => {
    const loaded = Promise.withResolvers<void>();
    const onPartitionsAssigned = async () => {
      await loaded.promise;
      consumer.seek('t', 0, { offset: 2 });
    };
    const { group, consumer, append, next, settle } = await joinModelGroup({ onPartitionsAssigned });
    await append(0, 'abc');
    group.assign(0);
    const first = next();
    await settle();
    loaded.resolve();
    expect(await first).toBe('0@2');
  });

  test('a partition that waits for an open transaction can be revoked without any callback', async () => {
    const { group } = await joinModelGroup();
    group.errors.set('fetchOffsets', 'unstable-offset-commit');
    group.assign(0);
    group.assign();
    await group.acknowledged();
    expect(group.log).toEqual(['ack 2']);
  });

  test('a pause applies to partitions that are assigned later', async () => {
    const { group, consumer, append, next, settle } = await joinModelGroup();
    await append(0, 'a');
    consumer.pause('t');
    group.assign(0);
    const first = next();
    await settle();
    await settle();
    expect(await Promise.race([first, 'waiting'])).toBe('waiting');
    consumer.resume('t', [0]);
    expect(await first).toBe('0@0');
  });

  test('an error thrown by a callback ends the loop, and the consumer leaves', async () => {
    const { group, next } = await joinModelGroup({ onPartitionsAssigned: () => Promise.reject(new Error('no database')) });
    group.assign(0);
    await expect(next()).rejects.toThrow('no database');
    expect(group.log.at(-1)).toBe('leave 1');
  });
});

describe('the end of a membership', () => {
  type Setup = Awaited<ReturnType<typeof joinModelGroup>>;
  test.each<[string, (setup: Setup) => unknown]>([
    ['connection-lost', ({ server }) => server.dropAllConnections()],
    ['unknown-member-id', ({ group }) => group.endMembership('unknown-member-id')],
  ])('after %s, buffered records are dropped, and the consumer frees its partitions and joins again', async (code, fault) => {
    const setup = await joinModelGroup();
    const { group, consumer, append, next, errors, joined } = setup;
    await append(0, 'abc');
    group.assign(0);
    await next();
    await next();
    const signal = consumer.signal('t', 0);
    fault(setup);
    await joined(2);
    expect([group.log, errors, signal.aborted]).toEqual([['lost 0', 'leave 1'], [code], true]);
    await expect(consumer.commit()).rejects.toThrow(CommitFailedError);
    group.assign(0);
    expect(await next()).toBe('0@0');
  });

  test.each(['monotonicMs', 'wallMs'] as const)(
    'a process that was paused beyond its lease, by %s, delivers no buffered record although no timer has fired',
    async (clock) => {
      const { group, append, next, skipped, joined } = await joinModelGroup();
      await append(0, 'abc');
      group.assign(0);
      await next();
      skipped[clock] += group.leaseMs;
      const second = next();
      await joined(2);
      expect(group.log).toEqual(['lost 0', 'leave 1']);
      group.assign(0);
      expect(await second).toBe('0@0');
    },
  );

  test('only a confirmed heartbeat extends the lease, and from when it was sent', async () => {
    const { server, group, consumer, append, next, skipped, settle, joined } = await joinModelGroup();
    await append(0, 'abc');
    group.assign(0);
    await next();
    skipped.wallMs = 30_000;
    const respond = server.intercept;
    server.intercept = (message) => {
      if (message.body === 'groupHeartbeat') skipped.wallMs += 5_000;
      return respond(message);
    };
    group.askForHeartbeat();
    await settle();
    skipped.wallMs = 50_000;
    expect(await next()).toBe('0@1');
    group.errors.set('groupHeartbeat', 'coordinator-not-available');
    group.askForHeartbeat();
    await settle();
    skipped.wallMs = 71_000;
    void next();
    await joined(2);
    expect(consumer.assignment()).toEqual([]);
  });

  test('an idle consumer aborts its signals when its lease ends', async () => {
    const { group, consumer, skipped, settle, joined, errors } = await joinModelGroup();
    group.assign(0);
    await consumer.ready();
    const signal = consumer.signal('t', 0);
    skipped.wallMs = group.leaseMs - 20;
    // A heartbeat that grants nothing only makes the client set its timer by the new time.
    group.leaseMs = 0;
    group.askForHeartbeat();
    await settle();
    group.leaseMs = 40_000;
    await joined(2);
    expect([signal.aborted, errors]).toEqual([true, ['timed-out']]);
  });

  test('a loop that never waits for I/O still notices a revocation', async () => {
    const { group, append, next, skipped } = await joinModelGroup();
    await append(0, 'a'.repeat(200));
    group.assign(0);
    await next();
    group.assign();
    const loop = async () => {
      while ((await next()) !== 'done') skipped.monotonicMs += 100;
    };
    void loop();
    await group.acknowledged();
    expect(group.committed.get(0)).toBeLessThan(200);
  });

  test('when its node shuts down, the consumer commits, and takes its membership to the next without giving up a partition', async () => {
    const { server, group, append, next, settle, joined, errors } = await joinModelGroup();
    await append(0, 'a');
    group.assign(0);
    await next();
    await settle();
    server.goodbye(0);
    void next();
    await joined(2);
    expect([group.log, errors]).toEqual([['commit 0@1', 'leave 1'], []]);
    expect(group.joins[1]?.memberId).toBe(group.joins[0]?.memberId);
  });

  test('records of a recreated topic are not delivered under the assignment of the old one', async () => {
    const { server, group, client, append, next, joined } = await joinModelGroup();
    await append(0, 'a');
    group.assign(0);
    await next();
    server.replace('t', 1);
    await client.producer().send({ topic: 't', value: 'new' });
    const second = next();
    await joined(2);
    expect(await Promise.race([second, 'waiting'])).toBe('waiting');
    expect(group.log).toEqual(['lost 0', 'leave 1']);
  });

  test('an error that joining again cannot fix ends the loop', async () => {
    const { group, consumer, next } = await joinModelGroup({ groupInstanceId: 'i' });
    group.endMembership('fenced-instance-id');
    await expect(next()).rejects.toMatchObject({ code: 'fenced-instance-id' });
    await expect(consumer.ready()).rejects.toMatchObject({ code: 'fenced-instance-id' });
    expect(group.joins.length).toBe(1);
  });

  test('a topic that is still missing after 15 s rejects ready and ends the loop, unlike one that was created meanwhile', async () => {
    const { server, group, consumer, next, skipped, settle } = await joinModelGroup({ topics: ['t', 'late', 'typo', /other/] });
    group.assign();
    await settle();
    expect(consumer.memberId).toBeDefined();
    const ready = consumer.ready();
    server.create('late', 1);
    skipped.monotonicMs += 15_000;
    await expect(ready).rejects.toMatchObject({ reason: "topic 'typo' does not exist" });
    await expect(next()).rejects.toMatchObject({ name: 'UnknownTopicError', reason: "topic 'typo' does not exist" });
    expect(group.log).toEqual(['leave 1']);
  });

  test('run on a consumer without a group says what is missing', async () => {
    const { client } = await joinModelGroup();
    const plain = client.consumer({ topics: ['t'] });
    await expect(async () => Object(plain).run({ eachMessage: () => undefined })).rejects.toThrow(/run: .* needs .*group/);
  });

  test('client.close lets a handler finish and produce, and destroy does not wait for one', async () => {
    for (const method of ['close', 'destroy'] as const) {
      const { group, client, consumer, append, settle } = await joinModelGroup({}, { closeTimeoutMs: 3_600_000 });
      await append(0, 'ab');
      group.assign(0);
      const [started, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
      const eachMessage = async () => {
        started.resolve();
        await resumed.promise;
        await append(1, 'x');
      };
      const running = consumer.run({ eachMessage });
      await started.promise;
      const closed = client[method]();
      if (method === 'close') await settle().then(() => resumed.resolve());
      await Promise.all([closed, running]);
      expect(group.log).toEqual(method === 'close' ? ['revoked 0', 'commit 0@1', 'leave 1'] : ['lost 0']);
    }
  });
});

describe('concurrent processing', () => {
  /** Runs handlers that end only when the test says so. */
  async function runByHand(keys: string, concurrency: number, options: Parameters<typeof joinModelGroup>[0] = {}) {
    const setup = await joinModelGroup(options, { closeTimeoutMs: 3_600_000 });
    await setup.append(0, keys);
    setup.group.assign(0);
    const handlers = new Map<number, (outcome: Promise<void>) => void>();
    const eachMessage = ({ offset }: { offset: number }) => new Promise<void>((resolve) => handlers.set(offset, resolve));
    const outcome = setup.consumer.run({ eachMessage, concurrency }).catch((error: unknown) => error);
    /** Ends a handler, and returns the offsets that are then being processed. */
    const end = async (offset?: number, error?: Error) => {
      handlers.get(offset ?? -1)?.(error ? Promise.reject(error) : Promise.resolve());
      handlers.delete(offset ?? -1);
      await setup.settle();
      return [...handlers.keys()].sort();
    };
    await until(() => handlers.size > 0);
    return { ...setup, end, outcome };
  }

  test('keys run in parallel up to the limit, each in order, and commits stop at the oldest unfinished record', async () => {
    const { group, client, consumer, end } = await runByHand('aabcb', 2);
    expect(await end()).toEqual([0, 2]);
    expect(await end(2)).toEqual([0, 3]);
    expect(await end(3)).toEqual([0, 4]);
    await consumer.commit();
    expect(await end(0)).toEqual([1, 4]);
    await consumer.commit();
    expect(await end(1)).toEqual([4]);
    await consumer.commit();
    expect(group.log).toEqual(['commit 0@0', 'commit 0@1', 'commit 0@4']);
    await client.destroy();
  });

  test('a handover finishes the queued records before the last started one, so that nothing is repeated', async () => {
    const { group, end } = await runByHand('aabbb', 3);
    expect(await end()).toEqual([0, 2]);
    group.assign();
    await end();
    expect(await end(2)).toEqual([0]);
    expect(await end(0)).toEqual([1]);
    expect(group.log).toEqual([]);
    expect(await end(1)).toEqual([]);
    expect(group.log).toEqual(['revoked 0', 'commit 0@3', 'ack 2']);
  });

  test('when a handler throws, its key goes no further, and run rejects after committing up to that record', async () => {
    const { group, end, outcome } = await runByHand('abbc', 3);
    expect(await end()).toEqual([0, 1, 3]);
    expect(await end(1, new Error('failed'))).toEqual([0, 3]);
    await end(0);
    expect(await end(3)).toEqual([]);
    expect(await outcome).toMatchObject({
      code: 'handler-failed',
      message: 't-0 at offset 1: the handler failed: failed',
      offset: 1,
      key: { 0: 'b'.charCodeAt(0) },
      cause: { message: 'failed' },
    });
    expect(group.log).toEqual(['revoked 0', 'commit 0@1', 'leave 1']);
  });

  test('after a loss, queued records do not start, a failing handler is ignored, and a key still runs once at a time', async () => {
    const { group, client, end, joined } = await runByHand('aab', 3);
    expect(await end()).toEqual([0, 2]);
    expect(await end(2)).toEqual([0]);
    group.endMembership('unknown-member-id');
    await joined(2);
    group.committed.set(0, 1);
    group.assign(0);
    await end();
    expect(await end()).toEqual([0, 2]);
    expect(await end(0, new Error('aborted'))).toEqual([1, 2]);
    expect(await end(1)).toEqual([2]);
    await client.destroy();
  });

  test('behind a stuck key, at most 1000 records are read ahead', async () => {
    const { client, consumer, end } = await runByHand('a'.repeat(1500), 2);
    await until(() => (consumer.position('t', 0)?.offset ?? 0) >= 1000);
    await end();
    expect(consumer.position('t', 0)?.offset).toBe(1000);
    await client.destroy();
  });
});

describe('maxPollIntervalMs', () => {
  const maxPollIntervalMs = 123_000;
  const exceeded = 'max-poll-interval-exceeded';

  async function setUp(options: Parameters<typeof joinModelGroup>[0] = {}) {
    const reported: unknown[] = [];
    const setup = await joinModelGroup({ maxPollIntervalMs, onError: (error) => reported.push(error), ...options });
    await setup.append(0, 'a');
    await setup.append(0, 'bc');
    setup.group.assign(0);
    /** Lets tenths of the interval pass. The first of them does not count, because work may start just before it ends. */
    const pass = (tenths: number) => {
      setup.fireTimers(maxPollIntervalMs / 10, tenths);
      return setup.settle();
    };
    return { ...setup, reported, pass };
  }

  type Member = Awaited<ReturnType<typeof setUp>>['consumer'];
  type Handle = (offset: number) => Promise<void>;
  const loopOver = async <T>(items: AsyncIterable<T>, handle: (item: T) => Promise<void>) => {
    for await (const item of items) await handle(item);
  };
  const ways: Record<string, (consumer: Member, handle: Handle) => Promise<void>> = {
    'a handler': (consumer, handle) => consumer.run({ eachMessage: ({ offset }) => handle(offset) }),
    'a concurrent handler': (consumer, handle) => consumer.run({ concurrency: 4, eachMessage: ({ offset }) => handle(offset) }),
    'a record loop': (consumer, handle) => loopOver(consumer, ({ offset }) => handle(offset)),
    'a batch loop': (consumer, handle) => loopOver(consumer.batches(), ({ nextOffset }) => handle(nextOffset - 2)),
    'a raw batch loop': (consumer, handle) => loopOver(rawBatches(consumer), ({ nextOffset }) => handle(nextOffset - 2)),
  };

  test.each(Object.entries(ways))(
    '%s that is stuck leaves the group, cannot commit, and joins when it returns',
    async (_, read) => {
      const { group, consumer, reported, pass, joined } = await setUp();
      const returned = Promise.withResolvers<void>();
      let callsCount = 0;
      void read(consumer, async (offset) => {
        if (offset === 1 && ++callsCount === 1) await returned.promise;
      });
      await until(() => callsCount === 1);
      const signal = consumer.signal('t', 0);
      await pass(10);
      expect([group.log, reported]).toEqual([[], []]);
      await pass(1);
      await until(() => group.log.includes('leave 1'));
      await pass(30);
      expect(group.log.slice(0, 3)).toEqual(['revoked 0', 'commit 0@1', 'leave 1']);
      expect(reported).toMatchObject([{ code: exceeded, topic: 't', partition: 0, offset: 1, value: { 0: 'b'.charCodeAt(0) } }]);
      expect(signal.reason).toBe(reported[0]);
      await expect(consumer.commit()).rejects.toMatchObject({
        code: 'commit-failed',
        message: expect.stringContaining('t-0 at offset 1'),
      });
      expect([group.joins.length, consumer.memberId]).toEqual([1, undefined]);

      returned.resolve();
      await joined(2);
      expect(group.committed.get(0)).toBe(1);
      group.assign(0);
      await until(() => callsCount === 2);
    },
  );

  test('a loop that has ended leaves the group until the next loop, and warns if there is no onError', async () => {
    const warn = vi.spyOn(console, 'warn').mockImplementation(() => undefined);
    const { group, consumer, next, pass, joined } = await setUp({ onError: undefined as never });
    for await (const _ of consumer) break;
    await pass(11);
    await until(() => group.log.includes('leave 1'));
    expect(warn.mock.calls).toEqual([[expect.stringContaining('t-0 at offset 0: the record was not processed')]]);
    warn.mockRestore();
    void next();
    await joined(2);
  });

  test('a consumer can close while it is out of the group', async () => {
    const { group, consumer, next, pass } = await setUp();
    await next();
    await pass(11);
    await until(() => group.log.includes('leave 1'));
    await consumer.close();
    expect([await next(), group.joins.length]).toEqual(['done', 1]);
  });

  test('time does not add up across records, and does not count during a pause, a suspend or a wait for records', async () => {
    const { group, consumer, reported, pass, next, skipped, settle } = await setUp();
    // Without a new lease, the member would end for that reason.
    group.leaseMs = 100 * maxPollIntervalMs;
    group.askForHeartbeat();
    await settle();
    await next();
    await pass(10);
    await next();
    skipped.monotonicMs = skipped.wallMs = 10 * maxPollIntervalMs;
    await pass(10);
    await next();
    consumer.pause('t');
    await pass(30);
    consumer.resume('t');
    await pass(10);
    void next();
    await pass(30);
    expect([group.log, reported]).toEqual([[], []]);
  });
});

describe('transactions', () => {
  test('a transaction sends the partitions that were read, with the member epoch', async () => {
    const { group, client, consumer, append, next } = await joinModelGroup({ autoCommit: false });
    const producer = client.producer({ transactionalId: 'id' });
    group.assign(0, 1);
    for (const partition of [0, 1]) {
      await append(partition, 'a');
      await next();
      await producer.transaction((tx) => tx.sendOffsets({ consumer }));
    }
    expect(group.log).toEqual(['send with epoch 1', 'commit 0@1', 'send with epoch 1', 'commit 1@1']);
  });

  test('a transaction aborts if records came from a partition that has since been lost, until the consumer has rewound', async () => {
    const { group, client, consumer, append, next, joined } = await joinModelGroup({ autoCommit: false });
    const producer = client.producer({ transactionalId: 'id' });
    const commit = () => producer.transaction((tx) => tx.sendOffsets({ consumer }));
    await append(0, 'a');
    await append(1, 'ab');
    group.assign(0);
    await next();
    group.endMembership('unknown-member-id');
    await joined(2);
    group.assign(1);
    expect(await next()).toBe('1@0');
    const error = await commit().catch((thrown: Error) => thrown);
    expect([error, error?.cause]).toEqual([expect.any(TransactionAbortedError), expect.any(CommitFailedError)]);
    await consumer.seekToCommitted();
    expect(await next()).toBe('1@0');
    await commit();
    expect([...group.committed]).toEqual([[1, 1]]);
  });

  test('a consumer that commits automatically cannot be used in a transaction', async () => {
    const { client, consumer } = await joinModelGroup();
    const transaction = client.producer({ transactionalId: 'id' }).transaction((tx) => tx.sendOffsets({ consumer }));
    await expect(transaction).rejects.toThrow('the consumer needs autoCommit: false');
  });
});

describe('a record that a deserializer rejects', () => {
  const valueDeserializer = (bytes: Uint8Array | null) => (bytes?.[0] === 98 ? JSON.parse('') : '');
  const onError = (error: unknown) => {
    throw error;
  };
  type Member = Awaited<ReturnType<typeof joinModelGroup>>['consumer'];
  const ways = {
    async loop(consumer: Member) {
      for await (const _ of consumer);
    },
    async batches(consumer: Member) {
      for await (const { records } of consumer.batches()) Array.from(records);
    },
    run: (consumer: Member) => consumer.run({ eachMessage: () => undefined }),
    concurrently: (consumer: Member) => consumer.run({ eachMessage: () => undefined, concurrency: 4 }),
  };

  test.for(Object.entries(ways))('is committed even if it is the last one: %s', async ([, read]) => {
    const { group, consumer, append, errors } = await joinModelGroup({ valueDeserializer, autoCommitIntervalMs: 1 });
    await append(0, 'abcb');
    group.assign(0);
    const reading = read(consumer);
    await Promise.race([reading, until(() => group.committed.get(0) === 4)]);
    expect(errors).toEqual(['corrupt-data', 'corrupt-data']);
  });

  test.for(Object.entries(ways))('is not committed if onError throws, which closes the consumer: %s', async ([, read]) => {
    const { group, consumer, append } = await joinModelGroup({ valueDeserializer, onError }, { closeTimeoutMs: 3_600_000 });
    await append(0, 'a');
    await append(0, 'bc');
    group.assign(0);
    const error = { name: 'RecordError', offset: 1, cause: expect.any(SyntaxError) };
    await expect(read(consumer)).rejects.toMatchObject(error);
    await expect(consumer.ready()).rejects.toMatchObject(error);
    await consumer.close();
    expect(group.committed.get(0)).toBe(1);
  });

  test('is not committed if the loop catches what onError has thrown in its batch', async () => {
    const { group, consumer, append } = await joinModelGroup({ valueDeserializer, onError }, { closeTimeoutMs: 3_600_000 });
    await append(0, 'a');
    await append(0, 'bc');
    group.assign(0);
    const batches = consumer.batches();
    await batches.next();
    const { value: batch } = await batches.next();
    expect(() => [...batch.records]).toThrow('at offset 1');
    await expect(batches.next()).rejects.toThrow('at offset 1');
    expect(group.committed.get(0)).toBe(1);
  });

  test('is committed by the next transaction, and does not abort it if its partition has moved', async () => {
    const skips: number[] = [];
    const onSkip = ({ nextOffset }: { nextOffset: number }) => skips.push(nextOffset);
    const { group, client, consumer, append, next } = await joinModelGroup({ valueDeserializer, autoCommit: false, onSkip });
    await Promise.all([append(0, 'b'), append(2, 'b')]);
    group.assign(0, 1, 2);
    const first = next();
    await Promise.race([first, until(() => skips.length === 2)]);
    group.assign(0, 1);
    await group.acknowledged();
    await append(1, 'a');
    expect([await first, skips]).toEqual(['1@0', [1, 1]]);
    await client.producer({ transactionalId: 'id' }).transaction((tx) => tx.sendOffsets({ consumer }));
    expect(Object.fromEntries(group.committed)).toEqual({ 0: 1, 1: 1 });
  });
});
