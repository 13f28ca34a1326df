import { expect, test } from 'vitest';
import { text } from '../../../ts/sdk/node/index.js';
import { type Stream, serdes, session, Topology, type TopologyOptions, tumbling } from '../../../ts/streams/index.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { password } from '../../support/security/secured-node.js';
import { patience, StreamsFixture } from '../../support/streams.js';

// One input record must not cause a write that the broker rejects, because that write would fail again after every restart.

removeDirectoriesAfterwards();
StreamsFixture.closeAfterEach();

const long = { timeout: 120_000 };
const hourMs = 3_600_000;
const toDeadLetters = { onError: { deadLetterTopic: 'dead' } };

interface Event {
  /** The event time. Default: the record's timestamp. */
  readonly at?: number;
  /** The length of the text that the topologies make of the event. Default: 1. */
  readonly size?: number;
}

const textOf = ({ size = 1 }: Event) => 'x'.repeat(size);

function source(topology: Topology, topic: string): Stream<string, Event> {
  return topology.stream(topic, { value: serdes.json<Event>(), timestamp: ({ at }, _, timestamp) => at ?? timestamp });
}

function copying(options: TopologyOptions): Topology {
  const topology = new Topology(options);
  source(topology, 'in').mapValues(textOf).to('out');
  return topology;
}

const send = (fixture: StreamsFixture, topic: string, events: readonly Event[], timestamp = Date.now()) =>
  fixture.send(
    topic,
    events.map((event) => ['k', JSON.stringify(event), timestamp]),
  );

async function read({ client }: StreamsFixture, topic: string) {
  const { records } = await client.fetch({ topic, partition: 0, offset: 0, valueDeserializer: text.deserialize });
  return [...records];
}

const valuesIn = async (fixture: StreamsFixture, topic: string) => (await read(fixture, topic)).map(({ value }) => value);

/** The position of each dead letter's input record, and the parts that were left out. */
async function deadLetters(fixture: StreamsFixture): Promise<string[]> {
  const described = (await read(fixture, 'dead')).map(({ headers }) =>
    headers
      .filter(({ name }) => /\.(topic|offset|omitted)$/.test(name))
      .map(({ value }) => Buffer.from(value ?? []).toString())
      .join(' '),
  );
  return described.sort();
}

test.each(['exactly-once', 'at-least-once'] as const)(
  '%s: each kind of bad record becomes one dead letter',
  long,
  async (guarantee) => {
    const inputs = ['future', 'large', 'regrouped', 'growing', 'sessions', 'nested', 'keyless', 'old', 'garbage'];
    const fixture = await StreamsFixture.create(Object.fromEntries(inputs.map((topic) => [topic, 1])));
    const { admin } = fixture.client;
    const recentOnly = { 'message.timestamp.before.max.ms': String(hourMs) };
    await admin.createTopic('strict', { partitions: 1, configs: { 'cleanup.policy': 'compact', ...recentOnly } });
    await admin.createTopic('dead', { partitions: 1, configs: { 'cleanup.policy': 'compact', ...recentOnly } });
    const topology = new Topology(toDeadLetters);
    const from = (topic: string) => source(topology, topic);
    const append = (all: string, more: string) => all + more;
    const length = (all: string) => all.length;
    from('future')
      .groupByKey()
      .windowedBy(tumbling({ sizeMs: 1000 }))
      .count()
      .to('future-out');
    from('large').mapValues(textOf).to('large-out');
    from('regrouped')
      .mapValues(textOf)
      .groupBy(() => 'all')
      .count()
      .to('regrouped-out');
    from('growing').mapValues(textOf).groupByKey().reduce(append).mapValues(length).to('growing-out');
    const sessions = from('sessions')
      .mapValues(textOf)
      .groupByKey()
      .windowedBy(session({ gapMs: 1000 }));
    sessions
      .reduce(append)
      .mapValues(length)
      .toStream()
      .filter((value) => value !== null)
      .to('sessions-out');
    from('nested')
      .toTable()
      .mapValues(() => 1)
      .to('nested-out');
    from('keyless').merge(from('old')).merge(from('garbage')).to('strict');

    const now = Date.now();
    // A day later, the event time is no longer ahead of the clock.
    await send(fixture, 'future', [{}, { at: now - 22 * hourMs }, {}], now - 24 * hourMs);
    await send(fixture, 'future', [{}, { at: now + 2 * hourMs }, {}], now);
    for (const topic of ['large', 'regrouped']) await send(fixture, topic, [{}, { size: 2 ** 20 }, {}]);
    for (const topic of ['growing', 'sessions'])
      await send(
        fixture,
        topic,
        [600_000, 600_000, 1].map((size, index) => ({ size, at: now + index })),
      );
    // JSON.parse accepts this, and JSON.stringify does not.
    await fixture.send('nested', [
      ['k', '{}'],
      ['k', '['.repeat(100_000) + ']'.repeat(100_000)],
      ['k', '{}'],
    ]);
    await fixture.send('keyless', [
      [null, '{}'],
      ['k', '{}'],
    ]);
    await send(fixture, 'old', [{}], now - 2 * hourMs);
    await fixture.send('garbage', [
      ['k', '?'.repeat(2 ** 20 - 100)],
      ['?'.repeat(2 ** 20 - 100), '?'],
    ]);

    const application = await fixture.start(topology, { guarantee });
    const expected = {
      'future-out': ['1', '2', '1', '2'],
      'large-out': ['"x"', '"x"'],
      'regrouped-out': ['1', '2'],
      'growing-out': ['600000', '600001'],
      'sessions-out': ['600000', '600001'],
      'nested-out': ['1', '1'],
      strict: ['{}'],
    };
    for (const [topic, values] of Object.entries(expected))
      await Promise.race([application.closed, expect.poll(() => valuesIn(fixture, topic), patience).toEqual(values)]);
    await expect
      .poll(() => deadLetters(fixture), patience)
      .toEqual([
        'future 1',
        'future 4',
        'garbage 0 value',
        'garbage 1 key,value,headers',
        'growing 1',
        'keyless 0',
        'large 1',
        'nested 1',
        'old 0',
        'regrouped 1',
        'sessions 1',
      ]);
    expect(application.status().rollbacks).toBe(0);
  },
);

test('with the policy stop the error names the input record, and with skip the application gets past it', long, async () => {
  const fixture = await StreamsFixture.create({ in: 1 });
  // The node's limit applies although the topic's is higher.
  await fixture.client.admin.createTopic('out', { partitions: 1, configs: { 'max.message.bytes': '50000000' } });
  await send(fixture, 'in', [{}, { size: 20_000_000 }, {}]);
  const failed = fixture.start(copying({}), { guarantee: 'exactly-once' }).then(({ closed }) => closed);
  await expect(failed).rejects.toThrow(
    'in-0 at offset 1: out-sink failed: cannot write a record with the key "k" to out: it has 20000003',
  );
  await expect(failed).rejects.toMatchObject({ name: 'ProcessingError', topic: 'in', partition: 0, offset: 1 });
  await fixture.start(copying({ onError: 'skip' }), { guarantee: 'exactly-once' });
  await expect.poll(() => valuesIn(fixture, 'out'), patience).toEqual(['"x"', '"x"']);
});

test('a limit that is lowered while the application runs applies to its records and batches', long, async () => {
  const fixture = await StreamsFixture.create({ in: 1 });
  const application = await fixture.start(copying(toDeadLetters), { guarantee: 'exactly-once' });
  await fixture.client.admin.alterTopicConfigs('out', { 'max.message.bytes': '2000' });
  await send(fixture, 'in', [{ size: 3000 }, ...Array.from({ length: 50 }, () => ({ size: 100 }))]);
  await Promise.race([application.closed, expect.poll(() => valuesIn(fixture, 'out'), patience).toHaveLength(50)]);
  expect(await deadLetters(fixture)).toEqual(['in 0']);
});

test('an application that may not read the configs of its output still skips a record above the default size', long, async () => {
  const fixture = await StreamsFixture.create({ in: 1, out: 1 }, true);
  const principal = 'User:alice';
  const own = { principal, operation: 'all', resourceName: 'app', patternType: 'prefixed' } as const;
  await fixture.client.admin.createAcls([
    ...(['group', 'transactional-id'] as const).map((resourceType) => ({ ...own, resourceType })),
    { principal, operation: 'read', resourceType: 'topic', resourceName: 'in' },
    { principal, operation: 'write', resourceType: 'topic', resourceName: 'out' },
  ]);
  await send(fixture, 'in', [{}, { size: 2 ** 21 }, {}]);
  const client = { auth: { username: 'alice', password } };
  const application = await fixture.start(copying({ onError: 'skip' }), { guarantee: 'exactly-once', client });
  await Promise.race([application.closed, expect.poll(() => valuesIn(fixture, 'out'), patience).toEqual(['"x"', '"x"'])]);
});
