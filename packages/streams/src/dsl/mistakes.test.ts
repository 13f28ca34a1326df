import { expect, test } from 'vitest';
import { type Stream, serdes, TestDriver, Topology, tumbling } from '../index.js';

// Mistakes that would otherwise give wrong results without an error. Some compile only in JavaScript, hence `as never`.

const slow = (async () => true) as never;

test.each<[string, (stream: Stream<string, unknown>, topology: Topology) => unknown]>([
  ['filter', (stream) => stream.filter(slow)],
  ['mapValues', (stream) => stream.mapValues(slow)],
  ['map', (stream) => stream.map(slow)],
  ['peek', (stream) => stream.peek(slow)],
  ['branch', (stream) => stream.branch({ all: slow })],
  ['aggregate', (stream) => stream.groupByKey().aggregate(() => 0, slow)],
  ['reduce', (stream) => stream.groupByKey().reduce(slow)],
  ['join', (stream, topology) => stream.join(topology.table('table'), slow)],
  ['filter', (stream) => stream.toTable().filter(slow)],
])('%s rejects an async function', (kind, build) => {
  const topology = new Topology();
  expect(() => build(topology.stream('in'), topology)).toThrow(`${kind} cannot wait for an async function; use mapAsync`);
});

test.each([new Set([1]), new Map([[1, 2]]), Promise.resolve(1)])('%s is not written as an empty JSON object', (value) => {
  expect(() => serdes.json().serialize(value, 'topic')).toThrow(`a ${value.constructor.name} cannot be stored as JSON`);
});

test('a record that is not JSON fails with advice on serdes', () => {
  const topology = new Topology();
  topology.stream('in').to('out');
  const input = new TestDriver(topology).input('in', { value: serdes.string });
  expect(() => input.send('k', 'text')).toThrow(
    'in-0 at offset 0: cannot read the record: not valid JSON; if the topic has another format, pass a serde',
  );
});

test('a join rejects a side or an option that it cannot use', () => {
  const topology = new Topology();
  const [stream, table] = [topology.stream('stream'), topology.table('table')];
  const joiner = () => 1;
  expect(() => stream.join(table, joiner, { foreignKey: String } as never)).toThrow('call selectKey() first');
  expect(() => stream.join(stream.groupByKey() as never, joiner)).toThrow('a stream can be joined only with');
  expect(() => table.join(stream as never, joiner)).toThrow('a table can be joined only with a table');
});

function counted(): TestDriver {
  const topology = new Topology();
  const groups = topology.stream('in').groupByKey();
  groups.count({ name: 'counts' });
  groups.windowedBy(tumbling({ sizeMs: 10, graceMs: 100 })).count({ name: 'windows' });
  const driver = new TestDriver(topology, { partitions: 4 });
  for (const timestamp of [0, 10]) for (const key of 'fedcba') driver.input('in').send(key, 1, { timestamp });
  return driver;
}

test.each([
  ['a', "a query must be an object such as { key: 'a' }"],
  [{ keys: 'a' }, "unknown query option 'keys'"],
  [{ key: undefined }, 'the key of a query is undefined'],
  [{ limit: -1 }, 'limit must be an integer of at least 0'],
])('the query %j is rejected and does not return the whole store', (query, message) => {
  expect(() => counted().query('counts', query as never)).toThrow(message);
});

test('the test driver orders the rows of all partitions as an application does', () => {
  const driver = counted();
  expect(driver.query('counts', { limit: 4 }).map(({ key }) => key)).toEqual(['a', 'b', 'c', 'd']);
  expect(driver.query('windows', { to: 'b' }).map(({ key, window }) => `${key}${window?.start}`)).toEqual([
    'a0',
    'a10',
    'b0',
    'b10',
  ]);
});
