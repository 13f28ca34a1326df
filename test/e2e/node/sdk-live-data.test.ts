import { type Client, type Consumer, type ConsumerOptions, connect, json, text } from '@millrace/client';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startSlowLink } from '../../../bench/load/slow-link.js';
import { commandsAt, jsonLinesOf } from '../../support/cli/command.js';
import { runInProcess } from '../../support/cli/in-process.js';
import { sharedNode } from '../../support/shared-nodes.js';

let link: Awaited<ReturnType<typeof startSlowLink>>;
let gateway: string;
let cli: ReturnType<typeof commandsAt>;
/** The reader is connected through `link`, which counts its bytes and connections. */
let reader: Client;
let writer: Client;

beforeAll(async () => {
  ({ gateway } = await sharedNode());
  link = await startSlowLink(gateway);
  cli = commandsAt(gateway, [], runInProcess);
  [reader, writer] = await Promise.all([connect(link.address), connect(gateway)]);
});
afterAll(async () => {
  await Promise.all([reader.close(), writer.close()]);
  link.close();
});

type Text = string | null;
const asText = { keyDeserializer: text.deserialize, valueDeserializer: text.deserialize };
const patience = { timeout: 30_000 };

/** Creates a topic, and returns a function that writes "key=value" pairs to it. A key alone is a tombstone. */
async function create(topic: string, partitions = 1) {
  await writer.admin.createTopic(topic, { partitions });
  const producer = writer.producer();
  return (pairs: string, headers: Record<string, string> = {}) =>
    Promise.all(
      pairs.split(' ').map((pair) => {
        const [key = '', value = null] = pair.split('=');
        return producer.send({ topic, key, value, headers });
      }),
    );
}

const consume = (topic: string, options: Partial<ConsumerOptions<Text, Text>> = {}) =>
  reader.consumer({ topics: [topic], from: 'beginning', ...asText, ...options });

async function take(consumer: Consumer<Text, Text>, count: number): Promise<string> {
  const pairs: string[] = [];
  for await (const { key, value } of consumer) if (pairs.push(`${key}=${value}`) === count) break;
  return pairs.join(' ');
}

test('a consumer gets the old and new records that match its keys, prefixes and headers', async () => {
  const write = await create('match');
  await write('a=1 ab=2 user:1=3');
  await write('a=4 user:12=5 other=6', { region: 'eu', tier: 'gold' });
  await write('a=7', { region: 'eu' });
  const byKey = consume('match', { filter: { keys: [new Uint8Array([97])], keyPrefixes: ['user:1'] } });
  const byHeaders = consume('match', { filter: { headers: { region: 'eu', tier: 'gold' } } });
  const byTopic = consume('match', { topics: [{ topic: 'match', filter: { keys: ['ab'] } }], filter: { keys: ['a'] } });
  expect(await take(byKey, 5)).toBe('a=1 user:1=3 a=4 user:12=5 a=7');
  expect(await take(byHeaders, 3)).toBe('a=4 user:12=5 other=6');
  await write('b=8 ab=9 a=10');
  await write('b=11', { region: 'eu', tier: 'gold' });
  expect([await take(byKey, 1), await take(byHeaders, 1), await take(byTopic, 2)]).toEqual(['a=10', 'b=11', 'ab=2 ab=9']);
});

test('an empty list of keys matches nothing, and the position still moves', async () => {
  const write = await create('none');
  await write('a=1 b=2');
  const consumer = consume('none', { filter: { keys: [] } });
  const taken = take(consumer, 1);
  await consumer.ready();
  await write('c=3');
  const offset = () => {
    consumer.requestProgress();
    return consumer.position('none', 0)?.offset;
  };
  await expect.poll(offset, patience).toBe(3);
  await consumer.close();
  expect(await taken).toBe('');
});

test('a new filter applies from the record after the last one returned, also before the first subscription has started', async () => {
  const write = await create('change');
  await write('b=0 a=1 b=2 a=3 c=4 a=5 b=6');
  const consumer = consume('change', { filter: { keys: ['b'] } });
  await Promise.resolve();
  consumer.setFilter({ keys: ['a'] });
  expect(await take(consumer, 1)).toBe('a=1');
  consumer.setFilter({ keys: ['a', 'b'] });
  expect(await take(consumer, 2)).toBe('b=2 a=3');
  consumer.setFilter(undefined);
  expect(await take(consumer, 3)).toBe('c=4 a=5 b=6');
});

test('a malformed filter throws at once, and one that is too large fails with the error of the node', async () => {
  await create('wrong');
  expect(() => consume('wrong', { filter: { keys: 'a' as never } })).toThrow('keys must be an array of strings or bytes');
  expect(() => consume('wrong', { filter: { key: ['a'] } as never })).toThrow("did you mean 'keys'");
  expect(() => reader.consumer({ topics: ['wrong'], group: 'g', filter: { keys: [] } } as never)).toThrow('would commit past');
  expect(() => reader.table('wrong', { filter: { headers: { a: 'b' } } as never })).toThrow('cannot filter by headers');
  const filter = { keys: Array.from({ length: 1001 }, (_, index) => `${index}`) };
  const refused = { retriable: false, message: expect.stringMatching(/1,?000/) };
  await expect(take(consume('wrong', { filter }), 1)).rejects.toMatchObject(refused);
  await expect(reader.table('wrong', { filter }).ready()).rejects.toMatchObject(refused);
});

test('five tables and five consumers of one topic share one connection, also after it was lost', async () => {
  const write = await create('shared', 3);
  await write('k0=old k1=old k2=old k3=old k4=old');
  const keys = ['k0', 'k1', 'k2', 'k3', 'k4'];
  const tables = keys.map((key) => reader.table('shared', { ...asText, filter: { keys: [key] } }));
  const consumers = keys.map(() => consume('shared'));
  const expectAll = async (value: string) => {
    for (const consumer of consumers)
      expect((await take(consumer, 5)).split(' ').sort()).toEqual(keys.map((key) => `${key}=${value}`));
    await Promise.all(tables.map((table) => table.ready()));
    expect(tables.map((table) => [...table])).toEqual(keys.map((key) => [[key, value]]));
  };
  await expectAll('old');
  await write('k0=live k1=live k2=live k3=live k4=live');
  await expectAll('live');
  expect(link.connectionsCount).toBe(1);
  link.dropConnections();
  await write('k0=new k1=new k2=new k3=new k4=new');
  await expectAll('new');
  expect(link.connectionsCount).toBe(2);
});

test('a table downloads the state and not the history', async () => {
  const write = await create('history');
  await write(Array.from({ length: 5_000 }, (_, index) => `k${index % 3}=${'x'.repeat(100)}${index}`).join(' '));
  await write('k0=last k1 k2=last');
  const before = link.deliveredSize;
  const table = reader.table('history', asText);
  await table.ready();
  expect(Object.fromEntries(table)).toEqual({ k0: 'last', k2: 'last' });
  expect(link.deliveredSize - before).toBeLessThan(20_000);
});

test('ready returns a write without waiting for intervalMs, or for a record that matches', async () => {
  const write = await create('interval', 2);
  const table = reader.table('interval', { ...asText, filter: { keys: ['a'] }, intervalMs: 60_000 });
  for (const value of ['1', '2', '3']) {
    await write(`a=${value} b=${value} c=${value} d=${value}`);
    await table.ready();
    expect([...table]).toEqual([['a', value]]);
  }
  expect(table.status).toBe('live');
});

test('a table keeps its rows while its filter changes, and then reports only the differences', async () => {
  const write = await create('rows');
  await write('a=1 b=2 c=3 d=4');
  const table = reader.table('rows', { ...asText, filter: { keys: ['a', 'b'] } });
  await table.ready();
  const events: unknown[] = [];
  table.on('change', ({ key, value }) => events.push([key, value]));
  table.on('status', (status) => events.push(status));
  table.setFilter({ keys: ['a', 'b'] });
  expect(events).toEqual([]);
  table.setFilter({ keys: ['d'] });
  table.setFilter({ keys: ['b', 'c'] });
  expect([...table.keys()]).toEqual(['a', 'b']);
  await table.ready();
  await write('a=5 c=6');
  await table.ready();
  expect(events).toEqual(['stale', ['a', undefined], ['c', '3'], 'live', ['c', '6']]);
});

test('get returns the latest record of a key, and undefined if it is missing or deleted', async () => {
  const write = await create('lookup', 3);
  await write('a=1 b=2 b');
  const [stored] = await write('a=3', { by: 'ann' });
  expect(await reader.get('lookup', 'a', { keyDeserializer: text.deserialize, valueDeserializer: json.deserialize })).toEqual({
    topic: 'lookup',
    partition: stored?.partition,
    offset: stored?.offset,
    timestamp: expect.any(Number),
    key: 'a',
    value: 3,
    headers: [{ name: 'by', value: expect.any(Uint8Array) }],
  });
  expect([await reader.get('lookup', 'b'), await reader.get('lookup', new Uint8Array(0))]).toEqual([undefined, undefined]);
  await expect(reader.get('no-such-topic', 'a')).rejects.toMatchObject({ code: 'unknown-topic' });
});

test('sampled history ends where the isolation level does, and millrace consume --sample prints it', async () => {
  await create('sampled');
  const at = (timestamp: number) => ({ topic: 'sampled', key: 'a', value: String(timestamp), timestamp });
  const producer = writer.producer();
  await Promise.all([1000, 2000, 1500].map((timestamp) => producer.send(at(timestamp))));
  const [committed, uncommitted] = await writer.producer({ transactionalId: 'sampled' }).transaction(async (transaction) => {
    await transaction.send(at(2001));
    const both = [
      consume('sampled', { sampleMs: 1000 }),
      consume('sampled', { sampleMs: 1000, isolation: 'read_uncommitted' }),
    ] as const;
    await Promise.all(both.map((consumer) => consumer.ready()));
    return both;
  });
  await producer.send(at(2002));
  expect(await take(committed, 4)).toBe('a=1000 a=2000 a=2001 a=2002');
  expect(await take(uncommitted, 3)).toBe('a=1000 a=2000 a=2002');
  expect(await cli.out(['consume', 'sampled', '--until', 'end', '--sample', '1s'])).toBe('1000\n2000\n');
  expect(await cli.run(['consume', 'sampled', '--sample', '5'])).toMatchObject({
    status: 2,
    stderr: expect.stringContaining('such as 10s'),
  });
});

test('a sampling consumer that resubscribes within the history gets every live record', async () => {
  await create('resampled');
  const producer = writer.producer();
  const write = (...times: number[]) =>
    Promise.all(times.map((timestamp) => producer.send({ topic: 'resampled', key: 'a', value: String(timestamp), timestamp })));
  await write(10, 11, 20, 21);
  const consumer = consume('resampled', { sampleMs: 10 });
  expect(await take(consumer, 1)).toBe('a=10');
  await write(22, 23, 30);
  consumer.setFilter({ keys: ['a'] });
  expect(await take(consumer, 4)).toBe('a=20 a=22 a=23 a=30');
});

test('millrace consume, table and get select by key, and --idle-exit ends while other records keep coming', async () => {
  const write = await create('cli');
  await write('a=1 user:1=2 b=3');
  await write('a=4 b=5 b', { region: 'eu' });
  const writing = setInterval(() => void write('busy=1'), 5);
  const fromStart = ['consume', 'cli', '--from', 'beginning'];
  const [idle, byHeader, table, value, record, deleted, inGroup] = await Promise.all([
    commandsAt(gateway).out([...fromStart, '--key', 'a', '--key-prefix', 'user:', '--idle-exit', '0.1']),
    cli.out([...fromStart, '--header', 'region=eu', '--max', '2']),
    cli.out(['table', 'cli', '--key', 'a', '--key', 'b']),
    cli.out(['get', 'cli', 'a']),
    cli.out(['get', 'cli', 'a', '--json']),
    cli.run(['get', 'cli', 'b']),
    cli.run([...fromStart, '--key', 'a', '--group', 'g']),
  ]).finally(() => clearInterval(writing));
  expect([idle, byHeader, table, value]).toEqual(['1\n2\n4\n', '4\n5\n', 'a\t4\n', '4\n']);
  expect(jsonLinesOf(record)).toMatchObject([{ offset: 3, key: 'a', value: '4', headers: { region: 'eu' } }]);
  expect(deleted).toMatchObject({ status: 5, stdout: '', stderr: expect.stringContaining('has no value') });
  expect(inGroup).toMatchObject({ status: 2, stderr: expect.stringContaining('cannot be combined with --group') });
});
