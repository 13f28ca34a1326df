import { type Client, connect, defineTopic } from '@millrace/client';
import { beforeAll, expect, test } from 'vitest';
import { commandsAt, jsonLinesOf, linesOf } from '../../support/cli/command.js';
import { runInProcess } from '../../support/cli/in-process.js';
import { sharedNode } from '../../support/shared-nodes.js';

let cli: ReturnType<typeof commandsAt>;
/** Runs commands as processes, for the tests whose data must pass through real pipes. */
let piped: ReturnType<typeof commandsAt>;
let client: Client;

beforeAll(async () => {
  const node = await sharedNode();
  cli = commandsAt(node.gateway, [], runInProcess);
  piped = commandsAt(node.gateway);
  client = await connect(node.gateway);
  return () => client.close();
});

const numbers = (count: number) => Array.from({ length: count }, (_, index) => `${index}\n`).join('');

async function read(topic: string, count: number, ...options: string[]) {
  return jsonLinesOf(await cli.out(['consume', topic, '--from', 'beginning', '--max', String(count), '--json', ...options]));
}

test('consume returns the produced lines in order, and produce reports the durability', async () => {
  // Vary the line lengths so that some span two pipe chunks. Include an empty line and a last line without a newline.
  const lines = Array.from({ length: 20_000 }, (_, index) => `${index}:${'x'.repeat((index * 37) % 300)}`);
  const input = `${lines.join('\n')}\n\nlast`;
  const result = await piped.run(['produce', 'lines'], input);
  expect({ status: result.status, stdout: result.stdout }).toEqual({ status: 0, stdout: '' });
  expect(result.stderr).toMatch(
    /^millrace: 20002 records written to topic 'lines' and acknowledged in [\d.]+ s, durability fsync: on stable media\n$/,
  );
  expect(await piped.out(['consume', 'lines', '--from', 'beginning', '--max', '20002'])).toBe(`${input}\n`);
});

test('set writes a key only if its condition is met', async () => {
  await client.admin.ensureTopic(defineTopic('settings', { kind: 'state' }));
  const set = (...rest: string[]) => cli.run(['set', 'settings', 'color', ...rest]);
  const offset = (await set('red', '--if-absent')).stdout.trim();
  expect(await set('green', '--if-absent')).toMatchObject({ stdout: '', stderr: expect.stringContaining('to have no value') });
  const statuses = [(await set('blue', '--if-offset', offset)).status, (await set('pink', '--if-offset', offset)).status];
  expect([statuses.map((status) => status === 0), await cli.out(['get', 'settings', 'color'])]).toEqual([
    [true, false],
    'blue\n',
  ]);
  await set('--delete');
  expect(await client.get('settings', 'color')).toBeUndefined();
});

test('the summary reflects a weaker durability or acks setting', async () => {
  await cli.out(['topic', 'create', 'less', '--config', 'durability=buffered']);
  expect((await cli.run(['produce', 'less'], 'x\n')).stderr).toContain('durability buffered');
  expect((await cli.run(['produce', 'less', '--acks', '0'], 'x\n')).stderr).toContain("1 record sent to topic 'less' in");
  expect((await cli.run(['produce', 'less', '--acks', '1'], 'x\n')).stderr).toContain(
    "1 record written to topic 'less' and acknowledged",
  );
});

test('keyless records spread over all partitions and stay ordered within each', async () => {
  await cli.out(['topic', 'create', 'spread', '--partitions', '4']);
  await piped.out(['produce', 'spread'], numbers(200_000));
  const byPartition = new Map<unknown, number[]>();
  for (const { partition, offset, value } of await read('spread', 200_000)) {
    const values = byPartition.get(partition) ?? [];
    byPartition.set(partition, values);
    // Calling `expect` for each of these records would take seconds.
    if (offset !== values.length) expect.fail(`partition ${partition} has offset ${offset} in place of ${values.length}`);
    values.push(Number(value));
  }
  expect([...byPartition.keys()].sort()).toEqual([0, 1, 2, 3]);
  for (const values of byPartition.values())
    expect(values.every((value, at) => at === 0 || value > (values[at - 1] ?? 0))).toBe(true);
  expect([...byPartition.values()].flat().sort((a, b) => a - b)).toEqual(Array.from({ length: 200_000 }, (_, index) => index));
});

// Test vectors from Kafka's org.apache.kafka.common.utils.UtilsTest.
const murmur2OfKafka: readonly (readonly [string, number])[] = [
  ['21', -973932308],
  ['foobar', -790332482],
  ['a-little-bit-long-string', -985981536],
  ['a-little-bit-longer-string', -1486304829],
  ['lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8', -58897971],
  ['abc', 479470107],
];

test("--key and --key-separator choose the same partitions as Kafka's clients", async () => {
  await cli.out(['topic', 'create', 'keyed', '--partitions', '7']);
  const input = murmur2OfKafka.map(([key], at) => `${key}::${at}::rest\n`).join('');
  await cli.out(['produce', 'keyed', '--key-separator', '::'], `${input}no key here\n`);
  await cli.out(['produce', 'keyed', '--key', 'foobar'], 'a::b\n');
  const records = await read('keyed', murmur2OfKafka.length + 2);
  for (const [at, [key, hash]] of murmur2OfKafka.entries()) {
    expect(records).toContainEqual(expect.objectContaining({ key, value: `${at}::rest`, partition: (hash & 0x7fffffff) % 7 }));
  }
  expect(records).toContainEqual(expect.objectContaining({ key: null, value: 'no key here' }));
  expect(records).toContainEqual(
    expect.objectContaining({ key: 'foobar', value: 'a::b', partition: (-790332482 & 0x7fffffff) % 7 }),
  );
});

test('--partition and --header apply to every record', async () => {
  await cli.out(['topic', 'create', 'placed', '--partitions', '3']);
  const options = ['--partition', '2', '--header', 'trace=7', '--header', 'query=a=b', '--header', 'empty='];
  await cli.out(['produce', 'placed', ...options], 'one\ntwo\n');
  const headers = { trace: '7', query: 'a=b', empty: '' };
  expect(await read('placed', 2)).toMatchObject([
    { topic: 'placed', partition: 2, offset: 0, key: null, value: 'one', headers },
    { topic: 'placed', partition: 2, offset: 1, key: null, value: 'two', headers },
  ]);
  await cli.out(['produce', 'placed', '--header', 'twice=1', '--header', 'twice=2', '--partition', '0'], 'x\n');
  const twice = [
    { name: 'twice', value: '1' },
    { name: 'twice', value: '2' },
  ];
  expect(await read('placed', 1, '--partition', '0')).toMatchObject([{ partition: 0, headers: twice }]);
});

test('the output of consume --json round-trips through produce --json without loss', async () => {
  const records = [
    { key: 'k', value: 'text — “€”', headers: { a: 'b', '': 'no name' }, timestamp: 1_700_000_000_000, partition: 1 },
    { key: null, value: null, headers: {}, timestamp: 0, partition: 0 },
    { key: '', value: '', headers: { n: null }, timestamp: 5, partition: 0 },
    { key: { base64: '/wA=' }, value: { base64: 'gIGC' }, headers: { x: { base64: '/w==' } }, timestamp: 6, partition: 1 },
    {
      key: '\ufeffbom',
      value: 'a\nb\t"',
      headers: [
        { name: 'h', value: '1' },
        { name: 'h', value: '2' },
      ],
      timestamp: 7,
      partition: 1,
    },
    {
      key: 'order',
      value: 'x',
      headers: [
        { name: '2', value: 'a' },
        { name: '1', value: 'b' },
      ],
      timestamp: 8,
      partition: 1,
    },
  ];
  const input = records.map((record) => `${JSON.stringify(record)}\n`).join('');
  for (const topic of ['first', 'second']) await cli.out(['topic', 'create', topic, '--partitions', '2']);
  await cli.out(['produce', 'first', '--json'], `${input}\n`);
  const printed = await cli.out(['consume', 'first', '--from', 'beginning', '--max', String(records.length), '--json']);
  await cli.out(['produce', 'second', '--json'], printed);
  const seen = await read('second', records.length);
  const byTime = (a: { timestamp?: unknown }, b: { timestamp?: unknown }) => Number(a.timestamp) - Number(b.timestamp);
  expect([...seen].sort(byTime)).toMatchObject([...records].sort(byTime).map((record) => ({ topic: 'second', ...record })));
  // Partitions arrive in any order. The offsets are compared too, which covers the order within each.
  const copies = jsonLinesOf(printed).map((record): (typeof seen)[number] => ({ ...record, topic: 'second' }));
  expect([...seen].sort(byTime)).toEqual(copies.sort(byTime));
});

test('stores non-string JSON as JSON text, and defaults the timestamp to now', async () => {
  const before = Date.now();
  await cli.out(['produce', 'other', '--json', '--header', 'h=1'], '{"value":{"a":[1,2]}}\n{"value":7,"headers":{"own":true}}\n');
  const [first, second] = await read('other', 2);
  expect(first).toMatchObject({ key: null, value: '{"a":[1,2]}', headers: { h: '1' } });
  expect(second).toMatchObject({ value: '7', headers: { h: '1', own: 'true' } });
  expect(Number(first?.['timestamp'])).toBeGreaterThanOrEqual(before);
});

test.each([
  ['invalid JSON', '{"value":"fine"}\n{value:1}\n', 'line 2: invalid JSON'],
  ['not an object', '[1]\n', 'line 1: a record must be a JSON object'],
  ['an unknown field', '{"vaule":"x"}\n', 'line 1: unknown record field vaule; did you mean value?'],
  ['an unknown partition', '{"value":"x","partition":9}\n', 'line 1: the topic has no partition 9'],
  ['an invalid timestamp', '{"timestamp":"now"}\n', 'line 1: timestamp must be a non-negative integer'],
  ['invalid headers', '{"headers":"h"}\n', 'line 1: headers must be an object'],
  ['invalid base64', '{"value":{"base64":"~~"}}\n', 'line 1: invalid base64'],
  ['a number too large', '{"key":1234567890123456789}\n', 'line 1: a number beyond 2^53'],
])('%s: reports the line number and sends the preceding lines', async (what, input, text) => {
  const topic = `bad-${what.replaceAll(' ', '-')}`;
  const result = await cli.run(['produce', topic, '--json'], input);
  expect(result.status).toBe(1);
  expect(result.stderr).toContain(text);
  expect(result.stderr).toContain(`; ${linesOf(input).length - 1} record`);
});

test('--json rejects invalid UTF-8, and --partition overrides the partition field', async () => {
  const latin1 = await cli.run(['produce', 'coffee', '--json'], Uint8Array.from(Buffer.from('{"value":"caf\xe9"}\n', 'latin1')));
  expect([latin1.status, latin1.stderr]).toEqual([1, expect.stringContaining('line 1: invalid UTF-8')]);
  await cli.out(['topic', 'create', 'copies', '--partitions', '3']);
  await cli.out(['produce', 'copies', '--json', '--partition', '1'], '{"value":"x","partition":2}\n');
  expect(await read('copies', 1)).toMatchObject([{ partition: 1, value: 'x' }]);
});

test('preserves binary data', async () => {
  const bytes = Uint8Array.from({ length: 512 }, (_, index) => (index % 256 === 10 ? 11 : index % 256));
  await piped.out(['produce', 'bytes'], bytes);
  const { value } = (await read('bytes', 1))[0] as { value: { base64: string } };
  expect(Buffer.compare(Buffer.from(value.base64, 'base64'), bytes)).toBe(0);
});

test('keeps batches within max.message.bytes, and rejects a larger record with advice', async () => {
  await cli.out(['topic', 'create', 'small', '--config', 'max.message.bytes=1000']);
  await cli.out(['produce', 'small'], numbers(2000));
  await cli.out(['produce', 'small', '--header', `trace=${'h'.repeat(100)}`], numbers(1000));
  expect(linesOf(await cli.out(['consume', 'small', '--from', 'beginning', '--max', '3000'])).length).toBe(3000);
  const result = await cli.run(['produce', 'small'], `${'x'.repeat(3000)}\n`);
  expect(result.status).toBe(1);
  expect(result.stderr).toContain('millrace topic alter small --config max.message.bytes');
});

const minute = 60_000;

/** Creates a topic of two partitions. Each has the records 0 to 3, written 40, 30, 20 and 10 minutes ago. */
async function createAgedTopic(topic: string): Promise<void> {
  await client.admin.createTopic(topic, { partitions: 2 });
  const producer = client.producer();
  for (const partition of [0, 1])
    for (const index of [0, 1, 2, 3])
      producer.write({ topic, partition, key: `k${index}`, value: 'v', timestamp: Date.now() - (4 - index) * 10 * minute });
  await producer.close();
}

const positionsIn = async (...args: string[]) =>
  linesOf(await cli.out(['consume', ...args, '--format', '%t/%p/%o\\n'])).toSorted();

test('--until ends a read of several topics at a time, an offset or the current end, also if a filter hides the last record', async () => {
  await Promise.all([createAgedTopic('a'), createAgedTopic('b'), client.admin.createTopic('empty')]);
  const [byTime, byOffset, filtered, beyond, none] = await Promise.all([
    positionsIn('a', 'b', '--from', '35m', '--until', '15m'),
    positionsIn('a', '--partition', '1', '--until', '2'),
    positionsIn('a', 'empty', 'b', '--key', 'k0', '--until', 'end'),
    positionsIn('a', '--from', '-2', '--until', '1000'),
    positionsIn('a', '--until', '1h'),
  ]);
  expect(byTime).toEqual(['a/0/1', 'a/0/2', 'a/1/1', 'a/1/2', 'b/0/1', 'b/0/2', 'b/1/1', 'b/1/2']);
  expect(byOffset).toEqual(['a/1/0', 'a/1/1']);
  expect(filtered).toEqual(['a/0/0', 'a/1/0', 'b/0/0', 'b/1/0']);
  expect(beyond).toEqual(['a/0/3', 'a/1/3']);
  expect(none).toEqual([]);
});

test('topic trim deletes nothing without --execute, and reports each partition that fails', async () => {
  await createAgedTopic('trimmed');
  const starts = async () => (await client.admin.listOffsets('trimmed', 'beginning')).map(({ offset }) => offset);
  expect(await cli.out(['topic', 'trim', 'trimmed', '--before', '25m'])).toMatch(/\n +1 +0 +2 +2\n\nnothing was deleted/);
  expect(await starts()).toEqual([0, 0]);
  await cli.out(['topic', 'trim', 'trimmed', '--before', '25m', '--partition', '1', '--execute']);
  expect(await starts()).toEqual([0, 2]);
  await client.producer().send({ topic: 'trimmed', partition: 1, value: 'fifth' });
  const { status, stdout, stderr } = await cli.run(['topic', 'trim', 'trimmed', '--before', '5', '--execute', '--json']);
  expect([status, stderr]).toEqual([1, expect.stringMatching(/trimmed 0: .*beyond the high watermark, 4/)]);
  expect(JSON.parse(stdout).partitions[1]).toEqual({ partition: 1, previousLogStart: 2, logStart: 5 });
  expect(await starts()).toEqual([0, 5]);
});

test('produce --compression stores compressed batches', async () => {
  await cli.out(['produce', 'packed', '--compression', 'zstd'], `${'x'.repeat(100_000)}\n`);
  expect((await client.admin.describeTopic('packed')).usage[0]?.size).toBeLessThan(1000);
  expect(await cli.out(['consume', 'packed', '--until', 'end'])).toBe(`${'x'.repeat(100_000)}\n`);
});
