import { expect, expectTypeOf, test } from 'vitest';
import {
  hopping,
  ProcessingError,
  type Stream,
  serdes,
  session,
  sliding,
  type Table,
  TestDriver,
  Topology,
  TopologyError,
  tumbling,
  type Windowed,
} from '../index.js';

const numbers = { value: serdes.json<number>() };

function inverse(value: number): number {
  if (value === 0) throw new RangeError('zero');
  return 1 / value;
}

test('types flow from the source to the sink', () => {
  const topology = new Topology();
  const orders = topology.stream('orders', { value: serdes.json<{ user: string; id: number }>() });
  const users = topology.table('users', { value: serdes.string });
  const byUser = orders.map((order) => [order.user, order.id]);
  expectTypeOf(byUser).toEqualTypeOf<Stream<string, number>>();
  expectTypeOf(byUser.leftJoin(users, (_, name) => name)).toEqualTypeOf<Stream<string, string | null>>();
  expectTypeOf(byUser.join(users, (_, name) => name)).toEqualTypeOf<Stream<string, string>>();
  const sessions = orders.groupBy((order) => order.id, { key: serdes.long }).windowedBy(session({ gapMs: 1 }));
  expectTypeOf(sessions.count()).toEqualTypeOf<Table<Windowed<number>, number>>();
  // @ts-expect-error A key that is not a string needs a serde.
  orders.groupBy((order) => order.id);
  // @ts-expect-error The serde does not fit the values.
  byUser.to('out', { value: serdes.string });
  // @ts-expect-error The keys differ.
  orders.selectKey((order) => order.id, { key: serdes.long }).join(users, () => 0);
  // @ts-expect-error Sessions need `merge`.
  expect(() => sessions.aggregate(() => 0, Number)).toThrow(TopologyError);
});

test('re-keying adds a repartition topic, and stateless operators do not change names', () => {
  const planOf = (before: (stream: Stream<string | null, number>) => Stream<string | null, number>) => {
    const topology = new Topology();
    before(topology.stream('in', numbers)).groupBy(String).count().join(topology.table('names'), Array.of).to('out');
    const { subtopologies, ...rest } = topology.compile('app');
    return { ...rest, changelogs: subtopologies.map(({ stores }) => stores.map((store) => store.changelogTopic)) };
  };
  expect(planOf((stream) => stream)).toEqual({
    watermarkedTopics: [],
    progressTopic: 'app-task-progress-changelog',
    repartitionTopics: [{ topic: 'app-in-group-repartition', partitions: undefined, writers: [0] }],
    copartitionGroups: [['app-in-group-repartition', 'names']],
    globalTables: [],
    changelogs: [[], ['app-in-count-changelog', 'app-names-table-changelog', 'app-in-join-names-changelog']],
  });
  expect(planOf((stream) => stream.filter(Boolean).mapValues(Math.abs))).toEqual(planOf((stream) => stream));
});

test('a sub-topology comes after those that feed it, whichever was declared first', () => {
  const topology = new Topology();
  const first = topology.stream('first');
  first.merge(topology.stream('second').repartition({ name: 'a' }).repartition({ name: 'b' })).to('out');
  expect(topology.compile('app').subtopologies.map(({ sourceTopics }) => sourceTopics)).toEqual([
    ['second'],
    ['app-a-repartition'],
    ['first', 'app-b-repartition'],
  ]);
});

test('describe draws topics, operators and stores', () => {
  const topology = new Topology();
  topology.table('in').to('out');
  expect(topology.describe().split(/\n */)).toEqual([
    ...[
      'flowchart TD',
      'subgraph s0["Sub-topology 0"]',
      'n0["in-source"]',
      'n1["in-table"]',
      'n2[("in-table")]',
      'n3["out-sink"]',
      'end',
    ],
    ...['n4[/"in"/]', 'n5[/"out"/]', 'n4 --> n0', 'n0 --> n1', 'n1 -.- n2', 'n1 --> n3', 'n3 --> n5'],
  ]);
});

test('branch takes the first match, and merge joins the branches again', () => {
  const topology = new Topology();
  const { big, even, rest } = topology.stream('in', numbers).branch({ big: (n) => n > 9, even: (n) => n % 2 === 0 });
  big
    .mapValues(() => 'big')
    .merge(
      even.flatMap(
        (n) =>
          [
            ['a', n],
            ['b', n],
          ] as const,
      ),
    )
    .merge(rest)
    .to('out');
  const driver = new TestDriver(topology);
  for (const value of [10, 2, 3]) driver.input('in').send('k', value);
  expect(
    driver
      .output('out')
      .read()
      .map(({ key, value }) => `${key} ${value}`),
  ).toEqual(['k big', 'a 2', 'b 2', 'k 3']);
});

test('an aggregator that modifies its aggregate does not change the old value downstream', () => {
  const topology = new Topology();
  topology
    .stream('in', numbers)
    .groupByKey()
    .aggregate(
      (): number[] => [],
      (all, value) => {
        all.push(value);
        return all;
      },
    )
    .groupBy((all) => `length ${all.length}`)
    .count()
    .to('out');
  const driver = new TestDriver(topology, { partitions: 4 });
  for (const key of 'aaébé') driver.input('in').send(key, 1);
  expect(Object.fromEntries(driver.output('out').latest())).toEqual({ 'length 1': 1, 'length 2': 2 });
});

test('a foreign-key join reaches rows that a custom partitioner placed', () => {
  const topology = new Topology();
  topology
    .table<string, string>('left')
    .join(topology.table('right'), (_, right) => right, { foreignKey: String })
    .to('out');
  const driver = new TestDriver(topology, { partitions: 4 });
  for (const key of 'abcdef') driver.input('left').send(key, 'x', { partition: 1 });
  driver.input('right').send('x', 7);
  expect([...driver.output('out').latest().values()]).toEqual([7, 7, 7, 7, 7, 7]);
});

test('coalesce forwards the latest update of each key at a commit', async () => {
  const topology = new Topology();
  topology.stream('in').groupByKey().count().coalesce().to('out');
  const driver = new TestDriver(topology);
  const output = driver.output('out');
  for (const key of 'aab') driver.input('in').send(key, 1);
  expect(output.read()).toEqual([]);
  await driver.commit();
  expect(output.read().map(({ key, value }) => `${key}${value}`)).toEqual(['a2', 'b1']);
});

test.each([tumbling({ sizeMs: 10 }), hopping({ sizeMs: 10, advanceMs: 5 }), sliding({ sizeMs: 10 }), session({ gapMs: 10 })])(
  'closed windows can be queried for their retention time, and a late record is counted: %o',
  (windows) => {
    const topology = new Topology();
    topology.stream('in').groupByKey().windowedBy(windows).count({ name: 'counts', retentionMs: 100 });
    const driver = new TestDriver(topology);
    const send = (key: string, timestamp: number) => driver.input('in').send(key, 1, { timestamp });
    for (const key of ['a', 'ab', 'b']) send(key, 1);
    send('a', 80);
    send('a', 2);
    expect(driver.dropped.late).toBe(1);
    expect(driver.query('counts', { key: 'a', toTime: 20 })).toMatchObject([{ key: 'a', value: 1 }]);
    expect(
      driver
        .query('counts', { from: 'ab', to: 'b' })
        .map(({ key }) => key)
        .sort(),
    ).toEqual(['ab', 'b']);
    send('c', 1000);
    expect(driver.query('counts', { toTime: 900 })).toEqual([]);
  },
);

test('a stream-time timer fires after the first record and then once for each interval that is reached', () => {
  const topology = new Topology();
  topology
    .stream('in')
    .process<string, number>((context) => {
      context.schedule({ everyMs: 10, clock: 'stream' }, (time) => context.forward('tick', time));
      return () => undefined;
    })
    .to('out');
  const driver = new TestDriver(topology);
  for (const timestamp of [3, 9, 10, 5, 47, 49, 50]) driver.input('in').send('k', 1, { timestamp });
  expect(
    driver
      .output('out')
      .read()
      .map(({ value }) => value),
  ).toEqual([3, 10, 47, 50]);
});

test('by default, an error stops processing and names the record', () => {
  const topology = new Topology();
  topology
    .stream('in', numbers)
    .filter(() => true)
    .mapValues(inverse)
    .to('out');
  const input = new TestDriver(topology, { partitions: 2 }).input('in');
  input.send('k', 1, { partition: 1 });
  expect(() => input.send('k', 0, { partition: 1 })).toThrow('in-1 at offset 1: in-mapValues failed: zero');
  expect(() => input.send('k', 0)).toThrow(ProcessingError);
});

test('dead letters hold the input bytes and where they came from', () => {
  const topology = new Topology({ onError: { deadLetterTopic: 'dead' } });
  topology.stream('in', numbers).mapValues(inverse).to('out');
  const driver = new TestDriver(topology);
  const text = { value: serdes.string };
  for (const value of ['{', '0', '4']) driver.input('in', text).send('k', value);
  const dead = driver
    .output('dead', text)
    .read()
    .map(({ value, headers }) => ({
      value,
      ...Object.fromEntries(headers.map((header) => [header.name.replace('__streams.errors.', ''), String(header.value)])),
    }));
  expect(dead).toMatchObject([
    { value: '{', topic: 'in', partition: '0', offset: '0', operator: 'in-source' },
    { value: '0', offset: '1', exception: 'RangeError', operator: 'in-mapValues' },
  ]);
  expect([driver.output('out').latest().get('k'), driver.dropped['dead-letter']]).toEqual([0.25, 2]);
});

test('a skipped table row is absent until a good value replaces it', () => {
  const topology = new Topology({ onError: 'skip' });
  topology.table('in', numbers).mapValues(inverse).to('out');
  const driver = new TestDriver(topology);
  for (const value of [1, 0, 2]) driver.input('in').send('k', value);
  expect([
    driver
      .output('out')
      .read()
      .map(({ value }) => value),
    driver.dropped.skipped,
  ]).toEqual([[1, null, 0.5], 1]);
});
