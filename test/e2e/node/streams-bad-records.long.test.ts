import { randomBytes } from 'node:crypto';
import { connect, text } from '@millrace/client';
import { fetch } from '@millrace/client/low-level';
import { recordLimitConfigs } from '@millrace/protocol/produce-rules';
import { type Stream, serdes, session, Topology, type TopologyOptions, tumbling } from '@millrace/streams';
import { expect, onTestFinished, test, vi } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { avroRecord, RegistryRest } from '../../support/registry/rest.js';
import { validatedConfigs, withSchemaId } from '../../support/registry/schema-validation.js';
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
  const { records } = await fetch(client, { topic, partition: 0, offset: 0, valueDeserializer: text.deserialize });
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

test('an application that may only write to its outputs still applies their limits', long, async () => {
  const fixture = await StreamsFixture.create({ in: 1 }, true);
  const { admin } = fixture.client;
  const outputs = {
    out: { 'max.message.bytes': '2000', 'cleanup.policy': 'compact', 'message.timestamp.before.max.ms': String(hourMs) },
    large: { 'max.message.bytes': String(2 ** 22) },
  };
  for (const [name, configs] of Object.entries(outputs)) await admin.createTopic(name, { partitions: 1, configs });
  const principal = 'User:alice';
  const own = { principal, operation: 'all', resourceName: 'app', patternType: 'prefixed' } as const;
  const onTopic = { principal, resourceType: 'topic' } as const;
  await admin.createAcls([
    ...(['group', 'transactional-id'] as const).map((resourceType) => ({ ...own, resourceType })),
    { ...onTopic, operation: 'read', resourceName: 'in' },
    ...Object.keys(outputs).map((resourceName) => ({ ...onTopic, operation: 'write' as const, resourceName })),
  ]);
  await send(fixture, 'in', [{}, { size: 3000 }, { size: 2 ** 21 }, { at: Date.now() - 2 * hourMs }]);
  await fixture.send('in', [
    [null, '{}'],
    ['k', '{}'],
  ]);
  const topology = new Topology({ onError: 'skip' });
  const texts = source(topology, 'in').mapValues(textOf);
  texts.to('out');
  texts.filter(({ length }) => length > 2 ** 20).to('large');
  const client = { auth: { username: 'alice', password } };
  const application = await fixture.start(topology, { guarantee: 'exactly-once', client });
  await Promise.race([application.closed, expect.poll(() => valuesIn(fixture, 'out'), patience).toEqual(['"x"', '"x"'])]);
  await expect.poll(async () => (await read(fixture, 'large')).length, patience).toBe(1);
  expect(application.status().rollbacks).toBe(0);

  const alice = await connect(fixture.gateway, client);
  const configsOf = async (topic: string) => (await alice.admin.describeTopic(topic)).configs.map(({ name }) => name).sort();
  expect([await configsOf('in'), await configsOf('out')]).toEqual([[], recordLimitConfigs.toSorted()]);
  await alice.close();
});

/** Copies the bytes of `in` to `out`. */
function copyingBytes(options: TopologyOptions): Topology {
  const topology = new Topology(options);
  topology.stream('in', { value: serdes.bytes }).to('out');
  return topology;
}

test.each(['exactly-once', 'at-least-once'] as const)('%s: schema validation makes dead letters', long, async (guarantee) => {
  const fixture = await StreamsFixture.create({ in: 1 });
  for (const topic of ['out', 'dead'])
    await fixture.client.admin.createTopic(topic, { partitions: 1, configs: validatedConfigs });
  const { id } = await new RegistryRest(`http://${fixture.gateway}`).register('out-value', avroRecord('A'));
  const good = (text: string) => withSchemaId(id) + text;
  const values = [good('a'), 'plain', good('b'), withSchemaId(99), 'other', `${withSchemaId(99)}x`, withSchemaId(98), good('c')];
  await fixture.send(
    'in',
    values.map((value) => ['k', value]),
  );
  const stopped = fixture.start(copyingBytes({}), { guarantee }).then(({ closed }) => closed);
  await expect(stopped).rejects.toThrow(/^in-0 at offset 1: .*schema validation.*has no schema ID/);

  const application = await fixture.start(copyingBytes(toDeadLetters), { guarantee });
  const seen = <T>(all: T[]) => (guarantee === 'exactly-once' ? all : [...new Set(all)]);
  const output = async () => seen(await valuesIn(fixture, 'out'));
  await Promise.race([application.closed, expect.poll(output, patience).toEqual(['a', 'b', 'c'].map(good))]);
  // The dead-letter topic rejects these values too.
  const expected = [1, 3, 4, 5, 6].map((offset) => `in ${offset} value`);
  await Promise.race([application.closed, expect.poll(async () => seen(await deadLetters(fixture)), patience).toEqual(expected)]);
});

test("a record that exceeds the size limit only after the topic's compression is skipped", long, async () => {
  const fixture = await StreamsFixture.create({ in: 1 });
  const sizeMax = 1_000_000;
  const configs = { 'max.message.bytes': String(sizeMax), 'compression.type': 'gzip' };
  await fixture.client.admin.createTopic('out', { partitions: 1, configs });
  const producer = fixture.client.producer();
  for (const value of [randomBytes(sizeMax - 100), 'small']) await producer.send({ topic: 'in', value });
  const application = await fixture.start(copyingBytes({ onError: 'skip' }), { guarantee: 'exactly-once' });
  await Promise.race([application.closed, expect.poll(() => valuesIn(fixture, 'out'), patience).toEqual(['small'])]);
});

test("a timestamp that is too old only by the broker's clock is skipped", long, async () => {
  const fixture = await StreamsFixture.create({ in: 1 });
  const configs = { 'message.timestamp.before.max.ms': String(hourMs) };
  await fixture.client.admin.createTopic('out', { partitions: 1, configs });
  // The application's clock stands still, so it is behind the node's.
  const now = Date.now();
  const clock = vi.spyOn(Date, 'now').mockReturnValue(now - 1000);
  onTestFinished(() => clock.mockRestore());
  await send(fixture, 'in', [{ at: now - hourMs - 1 }, { size: 2 }], now);
  const application = await fixture.start(copying({ onError: 'skip' }), { guarantee: 'exactly-once' });
  await Promise.race([application.closed, expect.poll(() => valuesIn(fixture, 'out'), patience).toEqual(['"xx"'])]);
});

test('a serializer that returns no bytes fails its record, and not the producer', long, async () => {
  const fixture = await StreamsFixture.create({ in: 1 });
  const topology = new Topology({ onError: 'skip' });
  source(topology, 'in')
    .mapValues(({ size }) => (size ?? Buffer.from('x')) as Uint8Array)
    .to('out', { value: serdes.bytes });
  await send(fixture, 'in', [{ size: 1 }, {}]);
  const application = await fixture.start(topology);
  await Promise.race([application.closed, expect.poll(() => valuesIn(fixture, 'out'), patience).toEqual(['x'])]);
});

test('a table row is regrouped although its old and new values together exceed the size limit', long, async () => {
  const fixture = await StreamsFixture.create({ in: 1 });
  const topology = new Topology({ onError: 'skip' });
  source(topology, 'in')
    .mapValues(textOf)
    .toTable()
    .groupBy(() => 'all')
    .aggregate(
      () => 0,
      (size, row) => size + row.length,
      (size, row) => size - row.length,
    )
    .toStream()
    .to('out');
  await send(fixture, 'in', [{ size: 600_000 }, { size: 600_001 }, { size: 3 }]);
  const application = await fixture.start(topology);
  await Promise.race([
    application.closed,
    expect.poll(async () => (await valuesIn(fixture, 'out')).at(-1), { timeout: 30_000 }).toBe('3'),
  ]);
});

test('a key that is too long for a state topic goes to the error policy', long, async () => {
  const fixture = await StreamsFixture.create({ in: 1 });
  await fixture.client.admin.createTopic('out', { kind: 'state', partitions: 1 });
  await fixture.send('in', [
    ['k'.repeat(1025), '{"size":1}'],
    ['k'.repeat(1024), '{"size":2}'],
  ]);
  const application = await fixture.start(copying({ onError: 'skip' }));
  await Promise.race([application.closed, expect.poll(() => valuesIn(fixture, 'out'), patience).toEqual(['"xx"'])]);
});
