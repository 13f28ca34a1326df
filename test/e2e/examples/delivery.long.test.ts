import { setTimeout } from 'node:timers/promises';
import { type Client, connect, text } from '@millrace/client';
import { read } from '@millrace/client/low-level';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { type ExampleFolder, prepareExamples } from './example-folder.js';

// Interrupts and kills the programs in examples/ that use groups, queues and transactions, and checks what they deliver.

removeDirectoriesAfterwards();
afterAll(killAll);

let folder: ExampleFolder;

beforeAll(async () => {
  folder = await prepareExamples();
  // A reader has run this first. It creates the topic of the orders.
  expect(await folder.start(process.execPath, 'produce.mjs', '0').ended).toMatchObject({ status: 0 });
});

/** Replaces the orders with `count` new ones, numbered from 0, in one partition and one batch each. */
async function placeOrders(client: Client, count: number): Promise<readonly number[]> {
  await client.admin.deleteTopic('shop-orders');
  await client.admin.createTopic('shop-orders', { partitions: 1 });
  const producer = client.producer({ maxBatchSize: 256 });
  const numbers = Array.from({ length: count }, (_, number) => number);
  await Promise.all(
    numbers.map((number) => producer.send({ topic: 'shop-orders', value: JSON.stringify({ number, sum: 1 }).padEnd(256) })),
  );
  return numbers;
}

/** The first number in each record of a topic, sorted. */
async function orderNumbersIn(client: Client, topic: string): Promise<readonly number[]> {
  const numbers = [];
  for (const partition of [0, 1]) {
    for await (const { value } of read(client, { topic, partition, valueDeserializer: text.deserialize }))
      numbers.push(Number(/\d+/.exec(value ?? '')));
  }
  return numbers.sort((a, b) => a - b);
}

async function runUntil(file: string, pattern: RegExp, signal: NodeJS.Signals): Promise<void> {
  const { child, ended, waitForOutput } = folder.start(process.execPath, file);
  await waitForOutput(pattern);
  child.kill(signal);
  await ended;
}

test('across kill -9, the at-most-once example repeats no order and the at-least-once example loses none', async () => {
  const client = await connect(folder.gateway);
  const orders = await placeOrders(client, 60);
  const files = ['at-most-once.mjs', 'at-least-once.mjs'];
  await Promise.all(files.map((file) => runUntil(file, /order 5$/m, 'SIGKILL')));
  await client.producer().send({ topic: 'shop-orders', value: '{"number":60}' });
  await Promise.all(files.map((file) => runUntil(file, /order 60$/m, 'SIGINT')));
  const notified = await orderNumbersIn(client, 'shop-notifications');
  expect(notified).toEqual([...new Set(notified)]);
  expect(notified.length).toBeGreaterThanOrEqual(60);
  const shipped = await orderNumbersIn(client, 'shop-shipments');
  expect([...new Set(shipped)]).toEqual([...orders, 60]);
  expect(shipped.length).toBeLessThanOrEqual(62);
  await client.close();
});

test('the exactly-once example writes one invoice per order, although it is killed inside a transaction', async () => {
  const client = await connect(folder.gateway);
  const orders = [...(await placeOrders(client, 10))];
  const producer = client.producer();
  const order = () =>
    producer.send({ topic: 'shop-orders', value: JSON.stringify({ number: orders.push(orders.length) - 1, sum: 1 }) });
  const isOpen = async () => (await client.admin.describeTransaction('billing')).state === 'Ongoing';
  for (let openCount = 0; openCount < 2;) {
    await order();
    const { child, ended, waitForOutput } = folder.start(process.execPath, 'exactly-once.mjs');
    await waitForOutput(/invoiced/);
    // Freeze the program again and again, each time with work to do, until it is caught with a transaction open.
    do {
      child.kill('SIGCONT');
      await order();
      await setTimeout(orders.length % 3);
      child.kill('SIGSTOP');
    } while (!(await isOpen()));
    child.kill('SIGKILL');
    await ended;
    if (await isOpen()) openCount++;
  }
  await order();
  await runUntil('exactly-once.mjs', new RegExp(`up to ${orders.at(-1)}$`, 'm'), 'SIGINT');
  expect(await orderNumbersIn(client, 'shop-invoices')).toEqual(orders);
  await client.close();
});

test('a second copy of the group example continues where the first stopped', async () => {
  const client = await connect(folder.gateway);
  await placeOrders(client, 3);
  await runUntil('group.mjs', /packed order 2$/m, 'SIGINT');
  await client.producer().send({ topic: 'shop-orders', value: '{"number":3}' });
  const { child, ended, waitForOutput } = folder.start(process.execPath, 'group.mjs');
  await waitForOutput(/packed order 3$/m);
  child.kill('SIGINT');
  expect(await ended).toEqual({ status: 0, output: 'took over partitions 0\npacked order 3\ngave up partitions 0\n' });
  await client.close();
});

test('the queue example retries the order that fails, and a second copy repeats nothing', async () => {
  const client = await connect(folder.gateway);
  await placeOrders(client, 2);
  await runUntil('queue.mjs', /(labelled.*\n){2}/, 'SIGINT');
  await client.producer().send({ topic: 'shop-orders', value: '{"number":2}' });
  const { child, ended, waitForOutput } = folder.start(process.execPath, 'queue.mjs');
  await waitForOutput(/labelled order 2/);
  child.kill('SIGINT');
  expect(await ended).toEqual({
    status: 0,
    output:
      'RecordError: shop-orders-0 at offset 2: the handler failed: the printer jammed on order 2\nlabelled order 2, attempt 2\n',
  });
  await client.close();
});
