import { BatchRejectedError, type ConsumerBatch } from '@millrace/client';
import { divideNumbers } from '@millrace/protocol/copartitioning';
import { expect, test } from 'vitest';
import type { DecodedRecord, InputRecord, TopicLimits } from '../contract.js';
import { Topology } from '../dsl/topology.js';
import { recordProblem } from '../graph/limits.js';
import { InputQueue } from './input-queue.js';
import { standbyNumbers } from './instances.js';
import { type ApplicationOptions, settingsOf } from './options.js';
import { QueryServer, sendQuery } from './query-server.js';
import { Rejections } from './rejections.js';
import { partitionCounts } from './topics.js';

function countsOf(build: (topology: Topology) => unknown, existing: Record<string, number>) {
  const topology = new Topology();
  build(topology);
  return Object.fromEntries(partitionCounts(topology.compile('app'), new Map(Object.entries(existing))));
}

test('a repartition topic follows its writer, unless it exists or is joined, and a changelog follows its tasks', () => {
  const count = (topology: Topology) => topology.stream('in').groupBy(String).count({ name: 'n' });
  expect(Object.values(countsOf(count, { in: 4 }))).toEqual([4, 4, 4]);
  expect(countsOf(count, { in: 8, 'app-in-group-repartition': 4 })).toMatchObject({ 'app-n-changelog': 4 });
  const join = (topology: Topology) => count(topology).join(topology.table('names'), String);
  expect(countsOf(join, { in: 4, names: 3 })).toMatchObject({ 'app-in-group-repartition': 3, 'app-n-changelog': 3 });
});

test('each side of a foreign-key join keeps its own partition count, in either order of declaration', () => {
  for (const names of [
    ['left', 'right'],
    ['right', 'left'],
  ]) {
    const join = (topology: Topology) => {
      const { left, right } = Object.fromEntries(names.map((name) => [name, topology.table(name)]));
      if (left && right) left.join(right, String, { foreignKey: String });
    };
    const counts = countsOf(join, { left: 2, right: 5 });
    expect(counts).toMatchObject({ 'app-left-table-changelog': 2, 'app-right-table-changelog': 5 });
    expect(
      Object.keys(counts)
        .filter((topic) => topic.endsWith('repartition'))
        .map((topic) => counts[topic])
        .sort(),
    ).toEqual([2, 5]);
  }
});

test('missing inputs and inputs that are not co-partitioned are named', () => {
  const join = (topology: Topology) => topology.table('a').join(topology.table('b'), String);
  expect(() => countsOf(join, { a: 2 })).toThrow('the input topic b does not exist');
  expect(() => countsOf(join, { a: 2, b: 3 })).toThrow('same number of partitions, but a has 2, b has 3');
});

test.each([0, 1, 2, 5])(
  'each task has %i standbys if there are enough instances, and one is the heir of its owner',
  (replicas) => {
    const empty = [...'abcd'].map((name) => ({ memberId: name, name, address: '', numbers: [] }));
    const owners = divideNumbers(empty, [12]);
    const instances = empty.map((each) => ({
      ...each,
      numbers: owners.flatMap((owner, number) => (owner === each ? number : [])),
    }));
    for (const [number, { memberId }] of owners.entries()) {
      const holders = instances.filter((each) => standbyNumbers(instances, each.memberId, [12], replicas).includes(number));
      expect(holders.map((each) => each.memberId)).not.toContain(memberId);
      expect(holders).toHaveLength(Math.min(replicas, 3));
      const survivors = instances.filter((each) => each.memberId !== memberId);
      if (replicas > 0) expect(holders).toContain(divideNumbers(survivors, [12])[number]);
    }
  },
);

test('an input queue pauses its partition while it is full, and its position never passes an unprocessed record', () => {
  const pauses: boolean[] = [];
  const queue = new InputQueue(0, (isPaused) => pauses.push(isPaused));
  const task = { decode: (input: InputRecord) => ({ input }) as DecodedRecord };
  const value = new Uint8Array(1024 * 1024);
  for (const offset of [2, 4, 6, 8, 10])
    queue.add({ records: [{ offset, value }], nextOffset: offset + 2 } as unknown as ConsumerBatch);
  expect(pauses).toEqual([true]);
  const positions = [];
  for (; queue.peek(task); queue.take()) positions.push(queue.position);
  expect([...positions, queue.position]).toEqual([2, 4, 6, 8, 10, 12]);
  expect(pauses).toEqual([true, false]);
});

test.each([
  [{ applicationId: 'a@b' }, 'applicationId must be'],
  [{ guarantee: 'exactly_once_v2' }, "guarantee must be 'at-least-once' or 'exactly-once'"],
  [{ stateDir: '.' }, "unknown option 'stateDir'"],
  [{ commitIntervalMs: 0 }, 'commitIntervalMs must be an integer of at least 1'],
  [{ transactionTimeoutMs: 500 }, 'must exceed commitIntervalMs'],
  [{ listen: '0.0.0.0:0' }, 'set the same querySecret'],
  [{ listen: '0.0.0.0:0', querySecret: 's' }, 'set advertised'],
])('the options %j are rejected', async (options, message) => {
  const listen = async () => QueryServer.listen(settingsOf({ applicationId: 'app', ...options } as ApplicationOptions));
  await expect(listen()).rejects.toThrow(message);
});

test('an instance answers only queries that are signed with its secret', async () => {
  const settings = settingsOf({ applicationId: 'app', querySecret: 'right' });
  const server = await QueryServer.listen(settings);
  server.handlers = { query: (request) => [request], metrics: () => '' };
  const ask = (changes: object) =>
    sendQuery({ ...settings, ...changes }, server.address, { key: 1n }, new AbortController().signal);
  const post = async (headers: Record<string, string>) =>
    (await fetch(`http://${server.address}/query`, { method: 'POST', body: 'x', headers })).status;
  expect(await ask({})).toEqual({ status: 200, result: [{ key: 1n }] });
  expect(await ask({ querySecret: 'wrong' })).toMatchObject({ status: 401 });
  expect(await ask({ applicationId: 'other' })).toMatchObject({ status: 401 });
  expect([await post({}), await post({ origin: 'http://example.com' })]).toEqual([401, 403]);
  server.close();
});

const limits: TopicLimits = {
  batchSizeMax: 100_000,
  needsKeys: false,
  isStateTopic: false,
  timestampBeforeMaxMs: Infinity,
  timestampAfterMaxMs: Infinity,
  validatedParts: ['value'],
};
const rejected = (code: BatchRejectedError['code']) => ({
  topic: 'out',
  partition: 0,
  count: 1,
  error: new BatchRejectedError(code, 'rejected'),
});

test('a rejected schema ID fails only the records that carry it, and only for a minute', () => {
  const recordOf = (id: number, headers: InputRecord['headers'] = []) => ({
    topic: 'out',
    key: null,
    value: Uint8Array.of(0, 0, 0, 0, id),
    timestamp: 0,
    headers,
  });
  const rejections = new Rejections();
  const failure = { ...rejected('invalid-batch'), record: recordOf(7) };
  expect([rejections.add(failure, limits, 0), rejections.add(failure, limits, 0)]).toEqual([true, false]);
  const records = [recordOf(7), recordOf(8), recordOf(7, [{ name: '__value_schema_id', value: recordOf(8).value }])];
  const accepted = () => records.map((record) => recordProblem(record, rejections.tighten('out', limits), 0) === undefined);
  rejections.expire(59_999);
  expect(accepted()).toEqual([false, true, true]);
  rejections.expire(60_000);
  expect(accepted()).toEqual([true, true, true]);
});

test.each(['invalid-timestamp', 'batch-too-large'] as const)(
  'the margins after %s are bounded, and spare ordinary records',
  (code) => {
    const rejections = new Rejections();
    const results = Array.from({ length: 8 }, () => rejections.add(rejected(code), limits, 0));
    expect(results.indexOf(false)).toBe(7);
    const small = { ...limits, batchSizeMax: 1000, timestampBeforeMaxMs: 500, timestampAfterMaxMs: 0 };
    const current = { key: null, value: Buffer.from('small'), timestamp: 0, headers: [] };
    expect(recordProblem(current, rejections.tighten('out', small), 0)).toBeUndefined();
  },
);
