import { schemaRegistry } from '@millrace/client/registry';
import { expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import {
  checkConverter,
  client,
  eventually,
  gateway,
  produce,
  shareWorker,
  taskOf,
  valuesOf,
  worker,
  writesOf,
} from './connect-worker.js';

// Tests the Connect converters and the schema registry cases that connect.test.ts leaves out.

removeDirectoriesAfterwards();
shareWorker();

test.each(['protobuf', 'json-schema', 'json'])(
  'the %s converter carries values and their schemas from a source to a sink',
  checkConverter,
);

test('a sink reads a record whose schema ID is in a header', async () => {
  const serialize = await schemaRegistry(gateway).serializer({ topic: 'headed', schema: { type: 'AVRO', schema: '"string"' } });
  const bytes = serialize('hello') as Uint8Array;
  await client
    .producer()
    .send({ topic: 'headed', value: bytes.subarray(5), headers: [['__value_schema_id', bytes.subarray(0, 5)]] });
  await worker.put('headed', { 'connector.class': 'log-sink', topics: 'headed', 'value.converter': 'avro' });
  await eventually(() => writesOf('headed')).toMatchObject([{ json: '"hello"' }]);
});

test("schema.registry.url is used as it is given, because Confluent's registry has no path", async () => {
  const source = { 'connector.class': 'list-source', topic: 'elsewhere', values: '["1"]', schema: '{"type":"int32"}' };
  const useRegistry = (url: string) =>
    worker.put('elsewhere', { ...source, 'value.converter': 'avro', 'value.converter.schema.registry.url': url });
  await useRegistry(`http://${gateway}`);
  await eventually(() => taskOf('elsewhere')).toMatchObject({ trace: expect.stringContaining('is under /registry') });
  await useRegistry(`http://${gateway}/registry`);
  await eventually(() => valuesOf('elsewhere')).toHaveLength(1);
});

test('a source that keeps failing on a record stays FAILED despite its heartbeats, until the record is written', async () => {
  const source = { 'connector.class': 'list-source', topic: 'unregistered', values: '["1"]', 'value.converter': 'avro' };
  await worker.put('retrying', { ...source, 'errors.retry.delay.max.ms': 100 });
  const logged = (text: string) => worker.log.filter((line) => line.includes(`retrying task 0: ${text}`)).length;
  await eventually(() => logged('failed and will restart')).toBeGreaterThan(2);
  expect(logged('running')).toBe(1);
  await schemaRegistry(gateway).register('unregistered-value', { type: 'AVRO', schema: '"int"' });
  await eventually(() => taskOf('retrying')).toMatchObject({ state: 'RUNNING', records: 1 });
});

test('a JSON sink that meets a schema ID names the converters that can read it', async () => {
  await produce('binary', ['\x00\x00\x00\x00\x01\x02']);
  await worker.put('mistaken', { 'connector.class': 'log-sink', topics: 'binary' });
  await eventually(() => taskOf('mistaken')).toMatchObject({ trace: expect.stringContaining('set the converter to avro') });
  await worker.request('DELETE', '/connectors/mistaken');
});
