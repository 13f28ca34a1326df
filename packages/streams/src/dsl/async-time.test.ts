import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { type Stream, session, sliding, TestDriver, Topology, tumbling } from '../index.js';

// Results of `mapAsync` overtake each other. Whatever depends on stream time or on the order of updates must give the same
// results as without it.

type Numbers = Stream<string, number>;
type Build = (delayed: Numbers, other: Numbers, topology: Topology) => { to(topic: string): void };

/** The key `k0` is slow. */
async function slowCall(value: number, key: string): Promise<number> {
  if (key === 'k0') await setImmediate();
  return value;
}

async function resultsOf(build: Build, delay: (input: Numbers) => Numbers) {
  const topology = new Topology();
  build(delay(topology.stream('in')), topology.stream('other'), topology).to('out');
  const driver = new TestDriver(topology);
  for (let timestamp = 0; timestamp < 100; timestamp++)
    for (const topic of ['in', 'other']) driver.input(topic).send(`k${timestamp % 7}`, timestamp, { timestamp });
  await driver.commit();
  const records = driver.output('out').read();
  return { late: driver.dropped.late, records: records.map(({ key, value }) => `${key} ${value}`).sort() };
}

const final = { emit: 'final' } as const;
const windows = tumbling({ sizeMs: 10 });
const pair = (left: unknown, right: unknown) => `${left} ${right}`;
/** A reducer whose result depends on the order of its inputs. */
const sequence = (all: number, next: number) => (31 * all + next) % 1_000_003;

test.each<[string, Build]>([
  ['tumbling windows', (input) => input.groupByKey().windowedBy(windows).count(final)],
  [
    'sliding windows',
    (input) =>
      input
        .groupByKey()
        .windowedBy(sliding({ sizeMs: 10 }))
        .count(final),
  ],
  [
    'sessions',
    (input) =>
      input
        .groupByKey()
        .windowedBy(session({ gapMs: 3 }))
        .count(final),
  ],
  ['windows after a second mapAsync', (input) => input.mapAsync(slowCall).groupByKey().windowedBy(windows).count(final)],
  ['windows that another topic feeds too', (input, other) => input.merge(other).groupByKey().windowedBy(windows).count(final)],
  [
    'windows after a repartition topic',
    (input) =>
      input
        .groupBy(() => 'all')
        .windowedBy(windows)
        .count(final),
  ],
  ['an outer join', (input, other) => input.outerJoin(other, pair, { withinMs: 2 })],
  ['a join with a table', (input, other) => input.join(other.toTable(), pair)],
  ['a join with a mapped table', (input, other) => input.leftJoin(other.toTable().mapValues(String), pair)],
  ['a join whose table it feeds', (input, other) => other.join(input.toTable(), pair)],
  ['a table that another topic feeds too', (input, other) => input.merge(other).groupByKey().reduce(sequence)],
  [
    'windows after a join with a table and a repartition topic',
    (input, other) =>
      input
        .join(other.toTable(), pair)
        .groupBy(() => 'all')
        .windowedBy(windows)
        .count(final),
  ],
  [
    'processors that share a store',
    (input, other, topology) => {
      const store = topology.store<string, number>('latest');
      const options = { stores: [store] };
      other.process((context) => (record) => context.store(store).put(record.key, record.value), options);
      return input.process<string, string>(
        (context) => (record) => context.forward(record.key, pair(record.value, context.store(store).get(record.key))),
        options,
      );
    },
  ],
])('mapAsync does not change the results of %s', async (_, build) => {
  const { records } = await resultsOf(build, (input) => input);
  expect(records.length).toBeGreaterThan(0);
  expect(await resultsOf(build, (input) => input.mapAsync(slowCall))).toEqual({ late: 0, records });
});

test('a stream-time timer after mapAsync fires only when every record up to its time has arrived', async () => {
  const build: Build = (input) =>
    input.process<string, number>((context) => {
      const seen: number[] = [];
      context.schedule({ everyMs: 10, clock: 'stream' }, (time) =>
        context.forward('missing', time + 1 - seen.filter((each) => each <= time).length),
      );
      return ({ timestamp }) => void seen.push(timestamp);
    });
  const { records } = await resultsOf(build, (input) => input.mapAsync(slowCall));
  expect(new Set(records)).toEqual(new Set(['missing 0']));
});

test('an update of a joined table waits only for the calls with its own key', async () => {
  const started: string[] = [];
  const topology = new Topology();
  const call = async (_: unknown, key: string | null) => started.push(String(key));
  topology.stream('in').mapAsync(call).join(topology.table('table'), pair).to('out');
  const driver = new TestDriver(topology);
  const [input, table] = [driver.input('in'), driver.input('table')];
  input.send('a', 0);
  table.send('b', 0);
  input.send('b', 0);
  table.send('a', 0);
  input.send('c', 0);
  expect(started).toEqual(['a', 'b']);
  await driver.commit();
  expect(started).toEqual(['a', 'b', 'c']);
});
