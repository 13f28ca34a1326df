import { once } from 'node:events';
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, get } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { adminClient } from '@millrace/client/admin';
import { ConnectorAdmin, ConnectorRequestError } from '@millrace/connect/admin';
import { expect, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { runInProcess } from '../../support/cli/in-process.js';
import { committedRecords, type RunningWorker, testPlugin } from '../../support/connect.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import {
  checkConverter,
  client,
  directory,
  eventually,
  gateway,
  produce,
  secret,
  shareWorker,
  taskOf,
  valuesOf,
  worker,
  writesOf,
} from './connect-worker.js';

removeDirectoriesAfterwards();
shareWorker();

const pathOf = (name: string) => join(directory, name);
const linesOf = (name: string) => readFileSync(pathOf(name), 'utf8').split('\n').slice(0, -1);
const statusCodeOf = async (...request: Parameters<RunningWorker['request']>) => (await worker.request(...request)).status;
const bodyOf = async (path: string) => (await worker.request('GET', path)).body;
test('lines flow from a file to a sink that was created first, and pause, offsets and deletion work', async () => {
  await worker.put('copy', { 'connector.class': 'FileStreamSinkConnector', topics: 'lines', file: pathOf('copy.txt') });
  await eventually(() => taskOf('copy')).toMatchObject({
    state: 'RUNNING',
    activity: expect.stringContaining('topics are missing'),
  });
  writeFileSync(pathOf('app.log'), 'one\ntwo\n');
  const request = { name: 'tail', config: { 'connector.class': 'file-source', file: pathOf('*.log'), topic: 'lines' } };
  expect(await worker.request('POST', '/connectors', request)).toMatchObject({
    status: 201,
    body: { ...request, type: 'source', tasks: [{ connector: 'tail', task: 0 }] },
  });
  expect(await statusCodeOf('POST', '/connectors', request)).toBe(409);
  await eventually(() => linesOf('copy.txt')).toEqual(['one', 'two']);
  await eventually(() => bodyOf('/connectors/tail/topics')).toEqual({ tail: { topics: ['lines'] } });

  expect(await statusCodeOf('PUT', '/connectors/tail/pause')).toBe(202);
  await eventually(() => bodyOf('/connectors?expand=status&expand=info')).toMatchObject({
    tail: { info: request, status: { connector: { state: 'PAUSED' }, tasks: [{ id: 0, state: 'PAUSED' }] } },
  });
  appendFileSync(pathOf('app.log'), 'three\n');
  expect(await statusCodeOf('DELETE', '/connectors/tail/offsets')).toBe(400);
  expect(await bodyOf('/connectors/tail/offsets')).toMatchObject({ offsets: [{ offset: { name: 'app.log', position: 8 } }] });
  await worker.request('PUT', '/connectors/tail/resume');
  await eventually(() => linesOf('copy.txt')).toEqual(['one', 'two', 'three']);

  expect(await statusCodeOf('PUT', '/connectors/tail/stop')).toBe(204);
  expect(await statusCodeOf('DELETE', '/connectors/tail/offsets')).toBe(200);
  await worker.request('PUT', '/connectors/tail/resume');
  await eventually(() => valuesOf('lines')).toEqual(['one', 'two', 'three', 'one', 'two', 'three']);
  await eventually(() => client.admin.describeGroup('millrace-connect-copy')).toMatchObject({ partitions: [{ lag: 0 }] });

  expect(await statusCodeOf('DELETE', '/connectors/tail')).toBe(204);
  expect(await bodyOf('/connectors/tail')).toEqual({ error_code: 404, message: 'Connector tail not found' });
});

test('a program creates, changes, stops and deletes a connector with ConnectorAdmin', async () => {
  const admin = new ConnectorAdmin(client, adminClient(gateway));
  const managed = async () => (await admin.overview()).connectors.find(({ name }) => name === 'managed');
  const config = { 'connector.class': 'file-source', file: pathOf('managed.txt'), topic: 'managed' };
  const error = await admin.create('managed', { ...config, topci: 'x' }).catch((thrown: unknown) => thrown);
  expect(error).toBeInstanceOf(ConnectorRequestError);
  expect(error).toMatchObject({ code: 'invalid-config', errors: [{ name: 'topci' }] });

  await admin.create('managed', config);
  await admin.alter('managed', { topic: 'renamed' });
  await eventually(managed).toMatchObject({ state: 'RUNNING', config: { topic: 'renamed' } });
  await admin.stop('managed');
  await eventually(managed).toMatchObject({ state: 'STOPPED', tasks: [] });
  await admin.delete('managed');
  await eventually(managed).toBeUndefined();
  admin.close();
});

test('a wrong configuration is rejected field by field, and nothing is stored', async () => {
  const config = {
    'connector.class': 'http-sink',
    url: 'ftp://example',
    'batch.size': 0,
    hedaers: secret,
    headers: `\${env:HOME}`,
    'value.converter': 'jsno',
    transforms: 'route',
    'transforms.route.type': 'RegexRouter',
    'transforms.route.regex': `(\${env:DB_PASSWORD}`,
  };
  const { status, body } = await worker.request('PUT', '/connectors/wrong/config', config);
  expect(status).toBe(400);
  expect(body.errors).toEqual([
    { name: 'url', message: 'must be an http:// or https:// URL' },
    { name: 'headers', message: expect.stringContaining('--allow-env') },
    { name: 'batch.size', message: 'must be at least 1' },
    { name: 'topics', message: 'is required, unless topics.regex is set' },
    { name: 'value.converter', message: expect.stringContaining('no converter named jsno') },
    { name: 'transforms.route.regex', message: expect.stringContaining('([hidden]') },
    { name: 'transforms.route.replacement', message: 'is required' },
    { name: 'hedaers', message: expect.stringContaining('did you mean headers') },
  ]);
  const validation = await worker.request('PUT', '/connector-plugins/http-sink/config/validate', config);
  expect(validation.body.error_count).toBe(8);
  expect(JSON.stringify([body, validation])).not.toContain(secret);
  await expect(worker.put('wrong', { 'connector.class': 'file-source', topic: 't', file: '/etc/*' })).rejects.toThrow(
    '--allow-path',
  );
  await expect(worker.put('wrong', { 'connector.class': 'http-sink', topics: 't', url: 'http://10.0.0.1' })).rejects.toThrow(
    '--allow-host',
  );
  await expect(worker.put('wrong', { 'connector.class': testPlugin })).rejects.toThrow('no source or sink named');
  expect(await bodyOf('/connectors')).not.toContain('wrong');
});

test('a failing source restarts at its committed offset, hides its password, and is stalled once it hangs', async () => {
  await worker.put('flaky', {
    'connector.class': 'list-source',
    topic: 'flaky',
    values: '["1", "2"]',
    password: secret,
    'fail.without': pathOf('repaired'),
    'errors.retry.delay.max.ms': 100,
    'stall.timeout.ms': 200,
  });
  await eventually(() => taskOf('flaky')).toMatchObject({
    state: 'FAILED',
    trace: expect.stringContaining('login with [hidden] failed'),
  });
  const shown = await bodyOf('/connectors/flaky/config');
  expect(shown.password).toBe('[hidden]');
  await worker.put('flaky', shown);

  writeFileSync(pathOf('repaired'), '');
  await eventually(() => taskOf('flaky')).toMatchObject({ state: 'STALLED', records: 2, gauges: { confirmed: 2 } });
  await eventually(() => valuesOf('flaky')).toEqual(['1', '2']);
  const metrics = await (await fetch(`${worker.url}/metrics`)).text();
  expect(metrics).toContain('millrace_connect_task_state{connector="flaky",task="0",state="stalled"} 1');
  expect(metrics).toContain('millrace_connect_task_confirmed{connector="flaky",task="0"} 2');
  expect(JSON.stringify([worker.log, await valuesOf('millrace-connect-status')])).not.toContain(secret);

  expect(await statusCodeOf('POST', '/connectors/flaky/restart?includeTasks=true&onlyFailed=true')).toBe(202);
  await eventually(() => taskOf('flaky')).toMatchObject({ records: 0, failures: 0, worker_id: new URL(worker.url).host });
});

test('a bad record fails a sink, until the sink may dead-letter it with the reason', async () => {
  await produce('orders', ['{"id":9007199254740993}', 'not json', '{"id":3}']);
  await worker.put('orders', {
    'connector.class': 'file-sink',
    topics: 'orders',
    file: pathOf('orders.txt'),
    'value.converter': 'json',
  });
  await eventually(() => taskOf('orders')).toMatchObject({
    state: 'FAILED',
    trace: expect.stringContaining('offset 1 of orders-0'),
  });
  await worker.request('PATCH', '/connectors/orders/config', { 'errors.tolerance': 'all' });
  await eventually(() => linesOf('orders.txt')).toEqual(['{"id":9007199254740993}', '{"id":3}']);
  const headers = {
    '__connect.errors.offset': '1',
    '__connect.errors.stage': 'VALUE_CONVERTER',
    '__connect.errors.exception.message': expect.stringContaining('JSON'),
  };
  expect(await committedRecords(client, 'orders-dead-letters')).toMatchObject([{ value: 'not json', headers }]);

  await worker.request('PUT', '/connectors/orders/stop');
  const offsets = [{ partition: { kafka_topic: 'orders', kafka_partition: 0 }, offset: { kafka_offset: 2 } }];
  expect(await statusCodeOf('PATCH', '/connectors/orders/offsets', { offsets })).toBe(200);
  expect(await bodyOf('/connectors/orders/offsets')).toEqual({ offsets });
  expect(await statusCodeOf('DELETE', '/connectors/orders/offsets')).toBe(200);
  expect(await bodyOf('/connectors/orders/offsets')).toEqual({ offsets: [] });
});

test('a source dead-letters what it cannot transform and what is too large for its topic', async () => {
  await client.admin.createTopic('small', { configs: { 'max.message.bytes': '1024' } });
  const fitting = Array.from({ length: 5 }, () => 'y'.repeat(600));
  await worker.put('picky', {
    'connector.class': 'list-source',
    topic: 'small',
    values: JSON.stringify(
      [{ b: 1 }, { a: 'x'.repeat(2_000) }, ...fitting.map((a) => ({ a }))].map((value) => JSON.stringify(value)),
    ),
    'value.converter': 'string',
    transforms: 'pick',
    'transforms.pick.type': 'org.apache.kafka.connect.transforms.ExtractField$Value',
    'transforms.pick.field': 'a',
    'errors.deadletterqueue.topic.name': 'rejects',
  });
  await eventually(() => valuesOf('small')).toEqual(fitting);
  await eventually(() => committedRecords(client, 'rejects')).toMatchObject([
    { value: '{"b":1}', headers: { '__connect.errors.exception.message': 'transform pick: the record has no field a' } },
    { value: 'x'.repeat(2_000), headers: { '__connect.errors.stage': 'KAFKA_PRODUCE' } },
  ]);
});

test('a sink resumes at the offset that it has stored, and is stalled while it is stuck but not while it is idle', async () => {
  await produce('numbers', ['0', '1', '2', '3']);
  await client.admin.createTopic('quiet');
  const config = { 'connector.class': 'log-sink', 'stall.timeout.ms': 400 };
  await worker.put('idle', { ...config, topics: 'quiet' });
  await eventually(() => taskOf('idle')).toMatchObject({ state: 'RUNNING' });
  await worker.put('stuck', { ...config, topics: 'numbers', 'stored.offset': 2, 'wait.for': pathOf('unstuck') });
  await eventually(() => Promise.all([taskOf('idle'), taskOf('stuck')])).toMatchObject([
    { state: 'RUNNING' },
    { state: 'STALLED' },
  ]);
  writeFileSync(pathOf('unstuck'), '');
  await eventually(() => writesOf('stuck')).toMatchObject([{ offset: 2 }, { offset: 3 }]);
});

test('a sink whose offsets have expired fails if records have left its topic, until its offsets are reset', async () => {
  const group = 'millrace-connect-expiring';
  await produce('expiring', ['0']);
  const config = { 'connector.class': 'file-sink', topics: 'expiring', file: pathOf('expiring.txt') };
  await worker.put('expiring', config);
  await eventually(() => client.admin.describeGroup(group)).toMatchObject({ partitions: [{ lag: 0 }] });
  await worker.request('PUT', '/connectors/expiring/stop');
  await eventually(() => client.admin.describeGroup(group)).toMatchObject({ members: [] });
  // Expiry deletes an empty group with its offsets in the same way.
  await client.admin.deleteGroup(group);
  await produce('expiring', ['1', '2']);
  await client.admin.deleteRecords('expiring', 0, 2);
  await worker.request('PUT', '/connectors/expiring/resume');
  await eventually(async () => (await taskOf('expiring'))?.failures).toBeGreaterThan(1);
  expect(await taskOf('expiring')).toMatchObject({
    state: 'FAILED',
    trace: expect.stringMatching(/expiring-0 has expired.*=earliest/),
  });
  expect(linesOf('expiring.txt')).toEqual(['0']);

  await worker.request('PUT', '/connectors/expiring/stop');
  await worker.request('DELETE', '/connectors/expiring/offsets');
  await worker.request('PUT', '/connectors/expiring/resume');
  await eventually(() => linesOf('expiring.txt')).toEqual(['0', '2']);
});

test('the worker commits only the offsets that a buffering sink reports, from preCommit and when a partition is revoked', async () => {
  await client.admin.createTopic('held', { partitions: 2 });
  const producer = client.producer();
  await Promise.all([0, 0, 0, 1, 1, 1].map((partition) => producer.send({ topic: 'held', partition, value: '1' })));
  const group = 'millrace-connect-holding';
  const lags = async () => (await client.admin.describeGroup(group)).partitions.map(({ lag }) => lag).sort();
  await worker.put('holding', { 'connector.class': 'holding-sink', topics: 'held' });
  await eventually(lags).toEqual([1, 1]);
  const rival = client.consumer({ group, topics: ['held'], autoCommit: false });
  await rival.ready();
  await eventually(lags).toEqual([0, 1]);
  await rival.close();
});

test('the avro converter carries values and their schemas from a source to a sink', () => checkConverter('avro'));

test('a registry that does not work fails the task, and no record is dead-lettered', async () => {
  await produce('framed', ['\0\0\0\0z']);
  const converter = { 'value.converter': 'avro', 'value.converter.schema.registry.url': worker.url };
  await worker.put('framed', { ...converter, 'connector.class': 'log-sink', topics: 'framed', 'errors.tolerance': 'all' });
  await eventually(() => taskOf('framed')).toMatchObject({
    state: 'FAILED',
    trace: expect.stringContaining('cannot fetch schema 122'),
  });
  expect(await valuesOf('framed-dead-letters')).toEqual([]);
});

test("connectors can neither read nor write the workers' own topics", async () => {
  const topic = 'millrace-connect-configs';
  const sink = { 'connector.class': 'log-sink', 'key.converter': 'string' };
  for (const named of [{ topics: topic }, { topics: 'a', 'errors.deadletterqueue.topic.name': topic }])
    await expect(worker.put('spy', { ...sink, ...named })).rejects.toThrow('belongs to the workers');
  await worker.put('spy', { ...sink, 'topics.regex': '.*-configs' });
  await worker.put('forger', { 'connector.class': 'list-source', topic, values: '["1"]' });
  await eventually(() => taskOf('forger')).toMatchObject({ trace: expect.stringContaining('belongs to the workers') });
  await eventually(() => client.admin.describeGroup('millrace-connect-spy')).toMatchObject({ partitions: [{ lag: 0 }] });
  expect(writesOf('spy')).toEqual([]);
});

test('the CLI creates and lists connectors through the topics', async () => {
  const { out } = commandsAt(gateway, [], runInProcess);
  await out(['connector', 'create', 'from-cli', '--class', 'list-source', '-c', 'topic=t']);
  expect(await out(['connector', 'list'])).toMatch(/^from-cli +list-source /m);
});

test('requests from web pages, under foreign host names or with bad bodies are rejected', async () => {
  expect(await statusCodeOf('POST', '/connectors', {}, { origin: 'https://evil.example' })).toBe(403);
  expect(await statusCodeOf('GET', '/connectors', undefined, { 'sec-fetch-site': 'cross-site' })).toBe(403);
  const rebound = new Promise((resolve) =>
    get(worker.url, { headers: { host: 'evil.example' } }, (response) => resolve(response.resume().statusCode)),
  );
  expect(await rebound).toBe(403);
  expect(await statusCodeOf('POST', '/connectors', { name: 'x'.repeat(300_000) })).toBe(413);
  expect(await statusCodeOf('POST', '/connectors', [])).toBe(400);
  expect(await statusCodeOf('GET', '/connectors/%E0')).toBe(400);
  expect(await statusCodeOf('GET', '/health')).toBe(200);
});

test('SIGTERM stops the tasks, even those that wait for a registry, and leaves the group', async () => {
  let requestsCount = 0;
  const silent = createServer(() => requestsCount++).unref();
  await once(silent.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(silent.address() as AddressInfo).port}`;
  const converter = { 'value.converter': 'avro', 'value.converter.schema.registry.url': url };
  const source = { 'connector.class': 'list-source', topic: 'unanswered', values: '["1"]', schema: '{"type":"int32"}' };
  await produce('waiting', ['\0\0\0\0z']);
  await worker.put('waiting-sink', { ...converter, 'connector.class': 'log-sink', topics: 'waiting' });
  await worker.put('waiting-source', { ...converter, ...source });
  await eventually(() => requestsCount).toBeGreaterThanOrEqual(2);
  expect(await worker.kill('SIGTERM')).toBe(0);
  expect((await client.admin.describeGroup('millrace-connect')).members).toEqual([]);
  expect(worker.log.filter((line) => line.includes('did not stop') || !line.startsWith('{'))).toEqual([]);
});
