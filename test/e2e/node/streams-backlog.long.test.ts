import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Application, type Stream, session, sliding, Topology, tumbling } from '@millrace/streams';
import { expect, test } from 'vitest';
import { runCommand } from '../../support/cli/command.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { patience, StreamsFixture } from '../../support/streams.js';

// A record that is within the grace period in its input partition is never late because of how tasks were scheduled.

removeDirectoriesAfterwards();
StreamsFixture.closeAfterEach();

const long = { timeout: 180_000 };
const guarantees = ['at-least-once', 'exactly-once'] as const;
const keys = [...'abcdefgh'];
const second = tumbling({ sizeMs: 1000 });

/**
 * Writes one record for each millisecond, in order, to partitions 0 to 2. Its value is one of `keys`. Partition 3 stays empty.
 */
async function fill({ client }: StreamsFixture, topic: string, fromMs: number, toMs: number): Promise<void> {
  const producer = client.producer();
  for (let timestamp = fromMs; timestamp < toMs; timestamp++) {
    const value = JSON.stringify(keys[timestamp % keys.length]);
    await producer.write({ topic, partition: timestamp % 3, key: String(timestamp), value, timestamp });
  }
  await producer.close();
}

const lateCount = (...instances: Application[]) =>
  instances.reduce((sum, each) => sum + Number(each.metrics().match(/reason="late"} (\d+)/)?.[1] ?? 0), 0);

/** Waits until the values in a topic add up to `total`. Fails as soon as a record is late. */
async function expectTotal(fixture: StreamsFixture, topic: string, total: number, ...instances: Application[]): Promise<void> {
  const sum = async () => Object.values(await fixture.latest(topic)).reduce((all: number, value) => all + Number(value), 0);
  await expect.poll(async () => (lateCount(...instances) > 0 ? total : sum()), { ...patience, interval: 250 }).toBe(total);
  expect(lateCount(...instances)).toBe(0);
}

function topologyOf(build: (input: Stream<string, unknown>, topology: Topology) => unknown): Topology {
  const topology = new Topology();
  build(topology.stream('in'), topology);
  return topology;
}

const countPerSecond = (input: Stream<string, unknown>) => input.groupBy(String).windowedBy(second).count({ emit: 'final' });

test.each(guarantees)('%s: no record is late on the first start, after downtime, or after a reset', long, async (guarantee) => {
  const fixture = await StreamsFixture.create({ in: 4 });
  const topologyFor = (output: string) => topologyOf((input) => countPerSecond(input).to(output));
  const run = async (output: string, total: number, count: number) => {
    const instances = await Promise.all(keys.slice(0, count).map(() => fixture.start(topologyFor(output), { guarantee })));
    await expectTotal(fixture, output, total, ...instances);
    await Promise.all(instances.map((each) => each.close()));
  };
  // The last second stays open.
  await fill(fixture, 'in', 0, 15_000);
  await run('out', 14_000, 1);
  await fill(fixture, 'in', 15_000, 30_000);
  await run('out', 29_000, 2);
  expect(await runCommand(['streams', 'reset', 'app', '--bootstrap', fixture.gateway, '--execute'])).toMatchObject({ status: 0 });
  await run('again', 29_000, 2);
});

test('windows close as far as the slowest task has come, and the rest when it catches up', long, async () => {
  const fixture = await StreamsFixture.create({ in: 4 });
  await fill(fixture, 'in', 0, 6000);
  const gate = new AbortController();
  const opened = once(gate.signal, 'abort');
  const call = async (value: unknown, key: string) => {
    if (Number(key) % 3 === 0 && Number(key) > 2500) await opened;
    return value;
  };
  const application = await fixture.start(topologyOf((input) => countPerSecond(input.mapAsync(call)).to('out')));
  await expectTotal(fixture, 'out', 2000, application).finally(() => gate.abort());
  await expectTotal(fixture, 'out', 5000, application);
});

test.each(guarantees)('%s: every kind of window is complete after a chain of repartition topics', long, async (guarantee) => {
  const fixture = await StreamsFixture.create({ in: 4 });
  await fill(fixture, 'in', 0, 9000);
  const topology = topologyOf((input) => {
    const grouped = input.repartition().groupBy(String);
    const counts = grouped.windowedBy(second).count({ emit: 'final' }).toStream();
    const all = counts.groupBy(() => 'all').windowedBy(second);
    all.reduce((sum, count) => Number(sum) + Number(count), { emit: 'final' }).to('totals');
    const sessions = grouped.windowedBy(session({ gapMs: 2 })).count({ emit: 'final' });
    sessions
      .toStream()
      .filter((_, { end }) => end < 8000)
      .to('sessions');
    const pairs = grouped.windowedBy(sliding({ sizeMs: 8 })).count({ emit: 'final' });
    pairs
      .toStream()
      .filter((count, { end }) => count === 2 && end < 8000)
      .to('pairs');
  });
  const instances = await Promise.all([fixture.start(topology, { guarantee }), fixture.start(topology, { guarantee })]);
  await expectTotal(fixture, 'totals', 7000, ...instances);
  await expectTotal(fixture, 'sessions', 8000, ...instances);
  await expectTotal(fixture, 'pairs', 2 * 7992, ...instances);
});

test.each(guarantees)('%s: a join after repartition topics finds every match, and forwards the rest', long, async (guarantee) => {
  const fixture = await StreamsFixture.create({ in: 4, other: 4 });
  await Promise.all([fill(fixture, 'in', 0, 9000), fill(fixture, 'other', 0, 6000)]);
  const topology = topologyOf((input, topology) => {
    const rekeyed = (stream: Stream<string, unknown>) => stream.selectKey((_, key) => `k${key}`);
    const joined = rekeyed(input).leftJoin(rekeyed(topology.stream('other')), (_, right) => right != null, { withinMs: 10 });
    joined.filter((isMatch) => isMatch).to('matched');
    joined
      .filter((isMatch, key) => !isMatch && Number(key.slice(1)) < 8000)
      .mapValues(() => 1)
      .to('unmatched');
  });
  const application = await fixture.start(topology, { guarantee });
  await expectTotal(fixture, 'matched', 6000, application);
  await expectTotal(fixture, 'unmatched', 2000, application);
});

test('an empty input does not stall a join in a task that reads its own repartition topic', long, async () => {
  const fixture = await StreamsFixture.create({ in: 4, other: 4 });
  const topology = topologyOf((input, topology) => {
    const other: typeof input = topology.stream('other');
    const joined = input.merge(other).leftJoin(other.selectKey(String), () => 1, { withinMs: 10 });
    joined.filter((_, key) => Number(key) < 2000).to('out');
  });
  const application = await fixture.start(topology, { guarantee: 'exactly-once' });
  await application.ready();
  await fill(fixture, 'in', 0, 3000);
  await expect.poll(async () => Object.keys(await fixture.latest('out')).length, patience).toBe(2000);
});

test.each(guarantees)('%s: no record is late because other results of mapAsync overtook it', long, async (guarantee) => {
  const fixture = await StreamsFixture.create({ in: 4 });
  await fill(fixture, 'in', 0, 6000);
  // The slow calls outlast several commits.
  const call = (value: unknown, key: string) => sleep(Number(key) % 1000 === 500 ? 1000 : 0, value);
  const topology = topologyOf((input) => {
    const results = input.mapAsync(call);
    results.groupByKey().windowedBy(second).count({ emit: 'final' }).to('same-task');
  });
  const direct = await fixture.start(topology, { guarantee });
  await expectTotal(fixture, 'same-task', 5000, direct);
  const regrouping = topologyOf((input) => countPerSecond(input.mapAsync(call)).to('regrouped'));
  await expectTotal(fixture, 'regrouped', 5000, await fixture.start(regrouping, { guarantee, applicationId: 'other' }));
});

test.each(guarantees)('%s: a join after mapAsync sees the row from the time of its record', long, async (guarantee) => {
  const fixture = await StreamsFixture.create({ orders: 1, prices: 1 });
  const steps = Array.from({ length: 100 }, (_, step) => step);
  const recordsAt = (offsetMs: number) => steps.map((step) => [`k${step % 7}`, String(step), 2 * step + offsetMs] as const);
  await fixture.send('prices', recordsAt(0));
  await fixture.send('orders', recordsAt(1));
  const topology = new Topology();
  topology
    .stream<string, number>('orders')
    .mapAsync((step) => sleep(step % 5, step))
    .join(topology.table('prices'), (_, price) => price)
    .selectKey((price) => String(price))
    .to('out');
  await fixture.start(topology, { guarantee });
  await expect.poll(() => fixture.latest('out'), patience).toEqual({ ...steps });
});
