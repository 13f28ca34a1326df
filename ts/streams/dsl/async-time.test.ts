import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { type Stream, session, sliding, TestDriver, Topology, tumbling } from '../index.js';

// Results of `mapAsync` overtake each other. Whatever depends on stream time must give the same results as without it.

type Numbers = Stream<string, number>;
type Build = (delayed: Numbers, other: Numbers) => { to(topic: string): void };

/** The key `k0` is slow. */
async function slowCall(value: number, key: string): Promise<number> {
  if (key === 'k0') await setImmediate();
  return value;
}

async function resultsOf(build: Build, delay: (input: Numbers) => Numbers) {
  const topology = new Topology();
  build(delay(topology.stream('in')), topology.stream('other')).to('out');
  const driver = new TestDriver(topology);
  for (let timestamp = 0; timestamp < 100; timestamp++)
    for (const topic of ['in', 'other']) driver.input(topic).send(`k${timestamp % 7}`, timestamp, { timestamp });
  await driver.commit();
  const records = driver.output('out').read();
  return { late: driver.dropped.late, records: records.map(({ key, value }) => `${key} ${value}`).sort() };
}

const final = { emit: 'final' } as const;
const windows = tumbling({ sizeMs: 10 });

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
  ['an outer join', (input, other) => input.outerJoin(other, (left, right) => `${left} ${right}`, { withinMs: 2 })],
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
