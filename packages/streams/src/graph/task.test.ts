import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { Store, StoreEntry, Subtopology, TaskHost } from '../contract.js';
import { type Stream, session, sliding, Topology, type TopologyOptions, tumbling } from '../index.js';
import { SortedMap } from '../sorted-map.js';

/** A task with an asynchronous function whose calls the test finishes by hand. */
function setUp(
  build: (stream: Stream<string, string>, call: (value: string) => Promise<string>) => void,
  options: TopologyOptions = {},
  host: Partial<TaskHost> = {},
) {
  const running = new Map<string, { resolve(value: string): void; reject(error: Error): void }>();
  const topology = new Topology(options);
  build(topology.stream('in'), (value) => new Promise((resolve, reject) => running.set(value, { resolve, reject })));
  const output: string[] = [];
  const task = (topology.compile('app').subtopologies[0] as Subtopology).createTask({
    partition: 3,
    store: () => ({ get: () => undefined, range: () => [], put: () => undefined, delete: () => undefined }),
    globalStore: () => ({ get: () => undefined }),
    emit: (_topic, _key, value) => void output.push(JSON.parse(String(value))),
    dropped: () => undefined,
    now: () => 0,
    wake: () => undefined,
    ...host,
  });
  let offset = 0;
  /** A value's first letter is its key. */
  const send = (...values: string[]) => {
    for (const text of values) {
      const [key, value] = [Buffer.from(text.charAt(0)), Buffer.from(JSON.stringify(text))];
      task.process(task.decode({ topic: 'in', partition: 3, offset: offset++, timestamp: 0, key, value, headers: [] }));
    }
  };
  const finish = async (value: string, error?: Error) => {
    if (error) running.get(value)?.reject(error);
    else running.get(value)?.resolve(value);
    running.delete(value);
    await setImmediate();
  };
  return { task, send, finish, output, calls: () => [...running.keys()] };
}

test('mapAsync bounds its calls, keeps order per key, and holds back the lowest unfinished offset', async () => {
  const { task, send, finish, output, calls } = setUp((stream, call) =>
    stream.mapAsync(call, { concurrency: 2, maxBuffered: 4 }).to('out'),
  );
  send('a0', 'a1', 'b2', 'c3');
  expect([calls(), task.isFull, task.mustDrain]).toEqual([['a0', 'b2'], true, false]);
  await finish('b2');
  expect([calls(), output]).toEqual([['a0', 'c3'], []]);
  await finish('c3');
  task.poll();
  expect([calls(), output, task.lowestPendingOffset('in'), task.isFull]).toEqual([['a0'], ['b2', 'c3'], 0, false]);
  await finish('a0');
  task.poll();
  expect([calls(), task.lowestPendingOffset('in')]).toEqual([['a1'], 1]);
  await Promise.all([task.drain(), finish('a1')]);
  expect([output, task.lowestPendingOffset('in')]).toEqual([['b2', 'c3', 'a0', 'a1'], undefined]);
});

test('an offset stays pending through two asynchronous steps', async () => {
  const { task, send, finish } = setUp((stream, call) =>
    stream
      .mapAsync(call)
      .mapAsync((value) => call(`${value}!`))
      .to('out'),
  );
  send('a0', 'b1');
  await finish('a0');
  task.poll();
  expect(task.lowestPendingOffset('in')).toBe(0);
  await finish('a0!');
  task.poll();
  expect(task.lowestPendingOffset('in')).toBe(1);
});

test('a rejected call stops the task with its own offset, before the next call of its key', async () => {
  const { task, send, finish, calls } = setUp((stream, call) => stream.mapAsync(call).to('out'));
  send('a0', 'a1');
  await finish('a0', new Error('no route'));
  expect(() => task.poll()).toThrow('in-3 at offset 0: in-mapAsync failed: no route');
  expect(calls()).toEqual([]);
});

test('closing aborts the calls, ends a drain and discards the results', async () => {
  const signals: AbortSignal[] = [];
  const { task, send, finish, output } = setUp((stream, call) =>
    stream
      .mapAsync((value, _, signal) => {
        signals.push(signal);
        return call(value);
      })
      .to('out'),
  );
  send('a0');
  const drained = task.drain();
  task.close();
  await Promise.all([drained, finish('a0')]);
  expect([signals[0]?.aborted, output]).toEqual([true, []]);
});

test('a task with state and asynchronous calls must drain before a commit', () => {
  expect(setUp((stream, call) => stream.mapAsync(call).groupByKey().count()).task.mustDrain).toBe(true);
});

test('a failure of the host is not skipped', () => {
  const emit = () => {
    throw new Error('producer closed');
  };
  const { send } = setUp((stream) => stream.mapValues(String).to('out'), { onError: 'skip' }, { emit });
  expect(() => send('a0')).toThrow(/^producer closed$/);
});

function memoryStore(): Store {
  const entries = new SortedMap<StoreEntry>();
  return {
    get: (key) => entries.get(key),
    range: (from, to, limit) => entries.range(from, to, limit),
    put: (key, entry) => entries.set(key, entry),
    delete: (key) => entries.delete(key),
  };
}

test.each([tumbling({ sizeMs: 10 }), sliding({ sizeMs: 10 }), session({ gapMs: 10 })])(
  '$kind windows stay open until the watermark passes them, and close after a restart without another record',
  (windows) => {
    const store = memoryStore();
    const topology = new Topology();
    topology
      .stream('in')
      .groupBy(String)
      .windowedBy(windows as ReturnType<typeof tumbling>)
      .count({ emit: 'final' })
      .to('out');
    const reader = topology.compile('app').subtopologies[1] as Subtopology;
    const topic = reader.sourceTopics[0] as string;
    const closed: number[] = [];
    const start = () =>
      reader.createTask({
        partition: 0,
        store: () => store,
        globalStore: () => ({ get: () => undefined }),
        emit: (_topic, _key, _value, timestamp) => void closed.push(timestamp),
        dropped: (reason) => expect.unreachable(reason),
        now: () => 0,
        wake: () => undefined,
      });
    const first = start();
    const record = { topic, partition: 0, key: Buffer.from('a'), value: Buffer.from('1'), headers: [] };
    for (const [offset, timestamp] of [300, 100, 200].entries()) first.process(first.decode({ ...record, offset, timestamp }));
    expect(closed).toEqual([]);
    first.setWatermark(topic, 150);
    expect(closed).toEqual([100]);
    first.flush();
    const second = start();
    expect(second.awaitedTime(topic)).toBe(300);
    second.setWatermark(topic, 1000);
    expect(closed).toEqual([100, 200]);
  },
);

test('a named store rejects other windows than those that it was written with, but accepts another grace period', () => {
  const store = memoryStore();
  const startWith = (windows: ReturnType<typeof tumbling>) =>
    setUp((stream) => stream.groupByKey().windowedBy(windows).count({ name: 'views' }), {}, { store: () => store });
  startWith(tumbling({ sizeMs: 10 })).send('a');
  startWith(tumbling({ sizeMs: 10, graceMs: 5 }));
  expect(() => startWith(tumbling({ sizeMs: 1 }))).toThrow(
    'the store "views" holds the windows tumbling-10, but the topology now has tumbling-1;',
  );
  expect(() => startWith(sliding({ sizeMs: 10 }))).toThrow('millrace streams reset app');
});
