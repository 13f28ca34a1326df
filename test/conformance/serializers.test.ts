import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type Client, connect } from '@millrace/client';
import { schemaTypes } from '@millrace/client/internal/registry/schema';
import { fetch } from '@millrace/client/low-level';
import { type Schema, type SchemaRegistry, type SchemaType, schemaRegistry } from '@millrace/client/registry';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { installed, installPython } from '../../bench/peers/installed.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { Driver, killDrivers } from '../support/driver.mjs';
import { killAll, startNode } from '../support/node-process.mjs';
import { order, orderSchema, schemaFolder } from '../support/order-schemas.js';
import { installedPackages } from './node-clients.js';

// Confluent's Python and JavaScript serializers and ours read each other's records, through a node's registry and broker.

type Writing = {
  topic: string;
  definition: Schema;
  value: object;
  message?: string;
  mode?: 'register' | 'lookup' | 'latest' | 'header';
};
type Reading = { topic: string; type: SchemaType; offset: number; message?: string };
type Serialized = { bytes: number[]; headers: [string, number[]][] };

interface Library {
  produce(writing: Writing): Promise<unknown>;
  consume(reading: Reading): Promise<unknown>;
}

const at = (path: string) => fileURLToPath(new URL(path, import.meta.url));
let client: Client;
let registry: SchemaRegistry;
let python: Driver;
let javascript: Driver;
let topicsCount = 0;

removeDirectoriesAfterwards();
beforeAll(async () => {
  const requirements = at('serializers/requirements.txt');
  const [home, packages] = await Promise.all([
    installed('confluent-python', [requirements], async (draft) => void (await installPython(draft, requirements))),
    installedPackages('serializers'),
  ]);
  const [interpreter, classes] = [join(home, 'venv/bin/python'), await newDirectory()];
  const descriptors = join(classes, 'descriptors');
  const outputs = [`--python_out=${classes}`, `--descriptor_set_out=${descriptors}`, '--include_imports'];
  execFileSync(interpreter, ['-m', 'protoc', `--proto_path=${schemaFolder}`, ...outputs, 'order.proto', 'money.proto']);
  const node = await startNode(await newDirectory());
  const url = new URL('/registry', node.url).href;
  client = await connect(node.gateway);
  registry = schemaRegistry(url);
  const environment = { PYTHONPATH: `${classes}:${at('python-kafka')}`, PYTHONDONTWRITEBYTECODE: '1' };
  python = new Driver(interpreter, [at('serializers/driver.py'), node.kafka, url], environment);
  javascript = new Driver(process.execPath, [at('clients/confluent-serializers.mjs'), packages, url, descriptors]);
}, 600_000);
afterAll(async () => {
  await client?.close();
  await killDrivers();
  killAll();
});

const libraries = {
  Python: { produce: (writing) => python.call('produce', writing), consume: (reading) => python.call('consume', reading) },
  JavaScript: {
    async produce(writing) {
      const serialized = (await javascript.call('serialize', writing)) as Serialized;
      const headers = serialized.headers.map(([name, bytes]) => [name, Uint8Array.from(bytes)] as const);
      await client.producer().send({ topic: writing.topic, value: Uint8Array.from(serialized.bytes), headers });
    },
    async consume({ topic, type, offset }) {
      const [record] = (await fetch(client, { topic, partition: 0, offset })).records;
      const headers = record?.headers.map(({ name, value }) => [name, [...(value ?? [])]]);
      return javascript.call('deserialize', { topic, type, bytes: [...(record?.value ?? [])], headers });
    },
  },
  Millrace: {
    async produce({ topic, definition, value, message: messageName, mode }) {
      const schema = mode === 'latest' ? undefined : definition;
      const valueSerializer = await registry.serializer({
        topic,
        schema,
        messageName,
        autoRegister: mode !== 'lookup',
        json: true,
      });
      await client.producer({ valueSerializer }).send({ topic, value });
    },
    async consume({ topic, offset }) {
      const [record] = (
        await fetch(client, { topic, partition: 0, offset, valueDeserializer: registry.deserializer({ json: true }) })
      ).records;
      return record?.value;
    },
  },
} satisfies Record<string, Library>;
const all: [string, Library][] = Object.entries(libraries);

async function newTopic(type: SchemaType) {
  const topic = `orders-${++topicsCount}`;
  await client.admin.createTopic(topic, { partitions: 1 });
  return { topic, definition: await orderSchema(registry, type) };
}

async function expectAllToRead(reading: Reading, value: object): Promise<void> {
  for (const [name, library] of all) expect.soft(await library.consume(reading).catch(String), `read by ${name}`).toEqual(value);
}

describe.each(schemaTypes)('%s with a reference', (type) => {
  test.each(all)('%s registers it, and all libraries write and read it under the same version', async (_, first) => {
    const { topic, definition } = await newTopic(type);
    await first.produce({ topic, definition, value: order });
    await first.produce({ topic, definition, value: order, mode: 'lookup' });
    for (const [, library] of all) await library.produce({ topic, definition, value: order, mode: 'latest' });
    for (let offset = 0; offset < 2 + all.length; offset++) await expectAllToRead({ topic, type, offset }, order);
    expect(await registry.getVersion(`${topic}-value`)).toMatchObject({ version: 1, references: definition.references });
  });

  test.each(['Python', 'JavaScript'] as const)(
    '%s puts the GUID in a header, and all libraries read the record',
    async (name) => {
      const { topic, definition } = await newTopic(type);
      await libraries[name].produce({ topic, definition, value: order, mode: 'header' });
      const [record] = (await fetch(client, { topic, partition: 0, offset: 0 })).records;
      expect(record?.headers).toMatchObject([{ name: '__value_schema_id' }]);
      await expectAllToRead({ topic, type, offset: 0 }, order);
    },
  );
});

describe.each([
  ['Shipment', { labels: { to: 'Ada' } }],
  ['Shipment.Address', { city: 'Oslo' }],
])('the Protobuf message %s', (message, value) => {
  test.each(all)('%s writes its indexes, and all libraries find it', async (_, library) => {
    const { topic, definition } = await newTopic('PROTOBUF');
    await library.produce({ topic, definition, value, message });
    await expectAllToRead({ topic, type: 'PROTOBUF', offset: 0, message }, value);
  });
});

// Confluent's two libraries number such a message differently, and the JavaScript one cannot read what the Python one writes.
test.each(all)('%s writes a nested message that follows a map, and Python and Millrace read it', async (_, library) => {
  const { topic, definition } = await newTopic('PROTOBUF');
  const [message, value] = ['Shipment.Parcel', { carrier: 'post' }];
  await library.produce({ topic, definition, value, message });
  for (const reader of [libraries.Python, libraries.Millrace])
    expect(await reader.consume({ topic, type: 'PROTOBUF', offset: 0, message })).toEqual(value);
});

test.each(['AVRO', 'PROTOBUF'] as const)('%s: Python and Millrace write the same bytes for a long beyond 2^53', async (type) => {
  const { topic, definition } = await newTopic(type);
  const value = { ...order, price: { cents: '-9223372036854775807' } };
  await libraries.Python.produce({ topic, definition, value });
  await libraries.Millrace.produce({ topic, definition, value, mode: 'latest' });
  expect(await libraries.Millrace.consume({ topic, type, offset: 0 })).toEqual(value);
  const [theirs, ours] = (await fetch(client, { topic, partition: 0, offset: 0 })).records;
  expect(ours?.value).toEqual(theirs?.value);
});

test.each(all)('%s reports the field of an incompatible schema', async (_, library) => {
  const { topic, definition } = await newTopic('AVRO');
  await library.produce({ topic, definition, value: order });
  const changed = { ...definition, schema: definition.schema.replace('"item"', '"product"') };
  await expect(library.produce({ topic, definition: changed, value: order })).rejects.toThrow(/compatible.*product/s);
});
