// The node and the worker that the tests of Connect share.

import { type Client, connect } from '@millrace/client';
import { afterAll, afterEach, beforeAll, expect } from 'vitest';
import { committedRecords, killWorkers, type RunningWorker, startWorker, testPlugin } from '../../support/connect.js';
import { newDirectory } from '../../support/directory.js';
import { sharedNode } from '../../support/shared-nodes.js';

export const secret = 'correct-horse-battery';

export let gateway: string;
export let client: Client;
export let worker: RunningWorker;
export let directory: string;

/** Starts one Connect worker for the test file, on the shared node. */
export function shareWorker(): void {
  beforeAll(async () => {
    directory = await newDirectory();
    ({ gateway } = await sharedNode());
    client = await connect(gateway);
    const args = ['--plugin', testPlugin, '--allow-path', directory, '--allow-env', 'DB_*', '--allow-host', '127.0.0.1'];
    worker = await startWorker(gateway, { args, env: { DB_PASSWORD: secret } });
  });
  afterEach(({ task }) => {
    if (task.result?.state === 'fail') console.log(worker.log.slice(-8).join('\n'));
  });
  afterAll(async () => {
    await client.destroy();
    killWorkers();
  });
}

export const eventually = <T>(read: () => T) => expect.poll(read, { timeout: 25_000 });
export const valuesOf = async (topic: string) => (await committedRecords(client, topic)).map(({ value }) => value);
export const taskOf = async (name: string) => (await worker.tasks(name))[0];
export const writesOf = (name: string) =>
  worker.log
    .filter((line) => line.includes(`${name} task 0: wrote`))
    .map((line) => JSON.parse(JSON.parse(line).msg.split('wrote ')[1]));

export async function produce(topic: string, values: readonly string[]): Promise<void> {
  await client.admin.ensureTopic(topic, { partitions: 1 });
  const producer = client.producer();
  await Promise.all(values.map((value) => producer.send({ topic, value })));
}

const rowFields = [
  { field: 'id', type: 'int64' },
  { field: 'rank', type: 'int16' },
  { field: 'note', type: 'string', optional: true },
  { field: 'price', type: 'bytes', name: 'org.apache.kafka.connect.data.Decimal', version: 1, parameters: { scale: '2' } },
  { field: 'tags', type: 'array', items: { type: 'string' } },
  { field: 'sizes', type: 'map', keys: { type: 'string' }, values: { type: 'double' } },
];

const eventFields = ['before', 'after'].map((field) => ({
  field,
  type: 'struct',
  name: 'my-shop.items.Value',
  optional: true,
  fields: rowFields,
}));

const eventJson =
  '{"before":null,"after":{"id":9007199254740993,"rank":0,"note":null,"price":"BNI=","tags":["a"],"sizes":{"x":1.5}}}';

/** Sends a change event and an undecodable record through a source and a sink that use the named converter. */
export async function checkConverter(name: string): Promise<void> {
  const converter = { 'value.converter': name, 'value.converter.schemas.enable': true };
  const schema = JSON.stringify({ type: 'struct', name: 'my-shop.items.Envelope', fields: eventFields });
  await produce(name, ['\0\0\0zz has an unknown schema ID']);
  await worker.put(`to-${name}`, {
    ...converter,
    'connector.class': 'list-source',
    topic: name,
    schema,
    values: JSON.stringify([eventJson]),
  });
  await worker.put(`from-${name}`, { ...converter, 'connector.class': 'log-sink', topics: name, 'errors.tolerance': 'all' });
  await eventually(() => writesOf(`from-${name}`)).toMatchObject([{ json: eventJson, valueSchema: { fields: eventFields } }]);
  expect(await valuesOf(`from-${name}-dead-letters`)).toHaveLength(1);
}
