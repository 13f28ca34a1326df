import { type Client, connect, type Isolation, ProducerFencedError, text } from '@millrace/client';
import { read } from '@millrace/client/low-level';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { commandsAt, jsonLinesOf } from '../../support/cli/command.js';
import { runInProcess } from '../../support/cli/in-process.js';
import type { ProcessCluster } from '../../support/cluster-process.mjs';
import { sharedCluster } from '../../support/shared-nodes.js';
import { holdOpen } from '../../support/transactions.js';

// Transactions and tables through the SDK, REST and the CLI, on three nodes. sdk-transactions.long.test.ts kills nodes.

let cluster: ProcessCluster;
let client: Client;
let cli: ReturnType<typeof commandsAt>;

beforeAll(async () => {
  cluster = await sharedCluster();
  client = await connect(cluster.gateways);
  cli = commandsAt(cluster.gateways.join(','), [], runInProcess);
}, 60_000);

afterAll(() => client?.destroy());

/** The values of all three partitions, sorted. */
async function valuesOf(topic: string, isolation?: Isolation): Promise<readonly (string | null)[]> {
  const values = [];
  for (const partition of [0, 1, 2]) {
    for await (const { value } of read(client, { topic, partition, isolation, valueDeserializer: text.deserialize }))
      values.push(value);
  }
  return values.sort();
}

async function rest(path: string, body?: object): Promise<{ status: number; body: unknown }> {
  const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
  const response = await fetch(`${cluster.node(2).url}/api/v1/${path}`, body && post);
  return { status: response.status, body: await response.json() };
}

test('records and offsets commit together or not at all, and readers and tables see only what is committed', async () => {
  await client.admin.createTopic('a', { partitions: 3 });
  const table = client.table<string, string | null>('a', { valueDeserializer: text.deserialize });
  await table.ready();
  const seen: unknown[] = [];
  table.on('change', ({ value }) => seen.push(value));
  const producer = client.producer({ transactionalId: 'a' });
  const write = (value: string, offset: number, thrown?: Error) =>
    producer.transaction(async (tx) => {
      tx.sendOffsets({ groupId: 'g', offsets: [{ topic: 'a', partition: 1, offset }] });
      await Promise.all([0, 1, 2].map((partition) => tx.send({ topic: 'a', partition, key: `k${partition}`, value })));
      if (thrown !== undefined) throw thrown;
    });
  await write('yes', 1);
  await expect(write('no', 2, new Error('stop'))).rejects.toThrow('stop');
  const tooLate = { topic: 'a', key: 'late', value: 'rejected', timestamp: Date.now() + 86_400_000 };
  const failing = producer.transaction((tx) => {
    tx.sendOffsets({ groupId: 'g', offsets: [{ topic: 'a', partition: 1, offset: 3 }] });
    void tx.send(tooLate);
  });
  await expect(failing).rejects.toMatchObject({ code: 'transaction-aborted', cause: { code: 'invalid-timestamp' } });

  expect(await valuesOf('a')).toEqual(['yes', 'yes', 'yes']);
  expect(await valuesOf('a', 'read_uncommitted')).toEqual(['no', 'no', 'no', 'yes', 'yes', 'yes']);
  expect((await client.admin.fetchOffsets('g')).get('a')?.get(1)?.offset).toBe(1);
  await table.ready();
  expect(seen).toEqual(['yes', 'yes', 'yes']);
  await table.close();
  const consume = ['consume', 'a', '--from', 'beginning', '--partition', '0', '--idle-exit', '0.01'];
  const outputs = [['table', 'a'], consume, [...consume, '--isolation', 'read_uncommitted']].map((args) => cli.out(args));
  expect(await Promise.all(outputs)).toEqual(['k0\tyes\nk1\tyes\nk2\tyes\n', 'yes\n', 'yes\nno\n']);
});

test('a new producer aborts the open transaction of the old one, which gets a ProducerFencedError', async () => {
  await client.admin.createTopic('b', { partitions: 3 });
  const old = client.producer({ transactionalId: 'b' });
  const held = await holdOpen(old, [{ topic: 'b', value: 'old' }]);
  const successor = client.producer({ transactionalId: 'b' });
  await successor.transaction((tx) => tx.send({ topic: 'b', value: 'new' }));
  await expect(held.commit()).rejects.toBeInstanceOf(ProducerFencedError);
  await expect(old.transaction(() => 0)).rejects.toBeInstanceOf(ProducerFencedError);
  await successor.transaction((tx) => tx.send({ topic: 'b', value: 'newer' }));
  expect(await valuesOf('b')).toEqual(['new', 'newer']);
});

test('the commands and REST show what an open transaction holds back, and abort it', async () => {
  await client.admin.createTopic('c', { partitions: 3 });
  const plain = client.producer();
  await plain.send({ topic: 'c', partition: 1, value: 'before' });
  const held = await holdOpen(client.producer({ transactionalId: 'slow' }), [{ topic: 'c', partition: 1, value: 'open' }]);
  await plain.send({ topic: 'c', partition: 1, value: 'behind' });
  expect(await valuesOf('c')).toEqual(['before']);

  const status = {
    transactionalId: 'slow',
    state: 'Ongoing',
    partitions: [{ topic: 'c', partition: 1, firstOffset: 1, heldBack: 2 }],
  };
  const [list, described, topic, refused] = await Promise.all([
    cli.out(['txn', 'list']),
    cli.out(['txn', 'describe', 'slow', '--json']),
    cli.out(['topic', 'describe', 'c', '--json']),
    cli.run(['txn', 'abort', '--topic', 'c', '--partition', '1', '--offset', '1']),
  ]);
  expect(list).toMatch(/^transactional id .* held back\nslow +Ongoing +\d+ +0 +\d+ s +1 +2\n$/);
  expect(jsonLinesOf(described)).toMatchObject([status]);
  expect(JSON.parse(topic).partitions[1]).toMatchObject({ lastStableOffset: 1, highWatermark: 3 });
  expect(refused).toMatchObject({
    status: 1,
    stderr: expect.stringContaining("not hanging; abort it by its transactional id, 'slow'"),
  });
  expect(await rest('transactions')).toMatchObject({ body: { transactions: [status] } });
  expect(await rest('transactions/slow')).toMatchObject({ body: status });
  expect(await rest('transactions/nope')).toMatchObject({ status: 404 });
  for (const method of ['describeTransaction', 'abortTransaction'] as const)
    await expect(client.admin[method]('nope')).rejects.toThrow("the transactional ID 'nope' does not exist");
  expect(await rest('topics/c/partitions/1/records')).toMatchObject({ body: { records: [{ offset: 0 }] } });

  expect(await cli.out(['txn', 'abort', 'slow'])).toBe('aborted the transaction of slow, and fenced its producer\n');
  expect(await valuesOf('c')).toEqual(['before', 'behind']);
  const fenced = held.commit();
  await expect(fenced).rejects.toBeInstanceOf(ProducerFencedError);
  await expect(fenced).rejects.toThrow('or an operator aborted its transaction');
  expect(await rest('transactions/abort', { transactionalId: 'slow' })).toMatchObject({ body: { isAborted: false } });
  expect(await client.admin.listTransactions()).toEqual([]);
  expect((await client.admin.listTransactions({ includeIdle: true })).map(({ transactionalId }) => transactionalId)).toContain(
    'slow',
  );
});

test('a REST transaction commits all of its records, or none if one is rejected', async () => {
  await Promise.all(['d', 'e'].map((name) => client.admin.createTopic(name, { partitions: 3 })));
  const write = (value: string, partition: number) =>
    rest('transactions', {
      transactionalId: 'rest',
      records: [
        { topic: 'd', partition: 2, value },
        { topic: 'e', partition, value },
      ],
    });
  const results = [
    { topic: 'd', partition: 2, offset: 0 },
    { topic: 'e', partition: 1, offset: 0 },
  ];
  expect(await write('yes', 1)).toEqual({ status: 200, body: { results } });
  expect(await write('no', 7)).toMatchObject({ status: 404, body: { error: { name: 'unknown-partition' } } });
  expect(await rest('transactions', { transactionalId: 'rest', records: [{ value: 'no topic' }] })).toMatchObject({
    status: 400,
  });
  expect([await valuesOf('d'), await valuesOf('e')]).toEqual([['yes'], ['yes']]);
  expect(await client.admin.listTransactions()).toEqual([]);
});
