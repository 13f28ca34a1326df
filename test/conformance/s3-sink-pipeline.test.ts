// The S3 sink in real workers, with a real node and a real S3 server. DuckDB reads what they have written.

import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, connect } from '@millrace/client';
import { schemaRegistry } from '@millrace/client/registry';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from 'vitest';
import { committedRecords, killWorkers, type RunningWorker, startWorker, testPlugin } from '../support/connect.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { freeze } from '../support/freeze.js';
import { killAll, startNode } from '../support/node-process.mjs';
import { dataKeysOf, installedDuckDb, queryBucket } from '../support/s3/duckdb.js';
import { noFaults } from '../support/s3/fault-proxy.js';
import { startS3, type TestS3 } from '../support/s3/server.js';
import { smallInternalTopics } from '../support/transactions.js';

const shortSessions = ['', 'min-'].flatMap((bound) => [
  `--group-consumer-${bound}session-timeout-ms=8000`,
  `--group-consumer-${bound}heartbeat-interval-ms=1000`,
]);

let s3: TestS3;
let gateway: string;
let client: Client;
const started: RunningWorker[] = [];

removeDirectoriesAfterwards();
beforeAll(async () => {
  await installedDuckDb();
  s3 = await startS3();
  ({ gateway } = await startNode(await newDirectory(), [...shortSessions, ...smallInternalTopics]));
  client = await connect(gateway);
});
afterEach(({ task }) => {
  s3.proxy.rule = noFaults;
  killWorkers();
  const logs = started.splice(0).map(({ log }) => log.slice(-15).join('\n'));
  if (task.result?.state === 'fail') console.log(logs.join('\n\n'));
});
afterAll(async () => {
  await client.destroy();
  killAll();
  await s3.stop();
});

const eventually = <T>(read: () => T) => expect.poll(read, { timeout: 120_000, interval: 500 });
const parquet = "read_parquet('**/*.parquet')";

async function start(group: string): Promise<RunningWorker> {
  const worker = await startWorker(gateway, { args: ['--group', group, '--plugin', testPlugin], env: s3.env });
  started.push(worker);
  return worker;
}

const sinkOf = (topic: string) => ({
  'connector.class': 's3-sink',
  topics: topic,
  'topics.dir': topic,
  'store.url': s3.proxy.endpoint,
  's3.bucket.name': s3.bucket,
  'aws.access.key.id': `\${env:AWS_ACCESS_KEY_ID}`,
  'aws.secret.access.key': `\${env:AWS_SECRET_ACCESS_KEY}`,
  'rotate.schedule.interval.ms': 500,
  'errors.retry.delay.max.ms': 1_000,
});

async function untilCommitted(group: string, partitionCount: number): Promise<void> {
  const lags = async () => (await client.admin.describeGroup(group)).partitions.map(({ lag }) => lag);
  await eventually(lags).toEqual(Array(partitionCount).fill(0));
}

test("columns come from the registry's Avro, Protobuf and JSON schemas", async () => {
  const worker = await start('formats');
  const price = { name: 'org.apache.kafka.connect.data.Decimal', parameters: { scale: '2' } };
  const fields = [
    { field: 'id', type: 'int64' },
    { field: 'price', type: 'bytes', ...price },
    { field: 'created', type: 'int64', name: 'io.debezium.time.MicroTimestamp' },
    { field: 'buyer', type: 'struct', fields: [{ field: 'tags', type: 'array', items: { type: 'string' } }] },
  ];
  const value = '{"id":9007199254740993,"price":"B88=","created":1700000000000001,"buyer":{"tags":["a","b"]}}';
  for (const format of ['avro', 'protobuf', 'json-schema']) {
    const converter = { 'value.converter': format };
    const source = { topic: format, schema: JSON.stringify({ type: 'struct', fields }), values: JSON.stringify([value]) };
    await worker.put(`to-${format}`, { 'connector.class': 'list-source', ...source, ...converter });
    await worker.put(format, { ...sinkOf(format), ...converter });
    const sql = `SELECT concat_ws(' ', id, price, created, buyer.tags[2]) AS row FROM ${parquet}`;
    await eventually(() => queryBucket(s3.clientOf(format), sql)).toEqual([
      { row: '9007199254740993 19.99 2023-11-14 22:13:20.000001 b' },
    ]);
  }
  expect(await (await fetch(`${worker.url}/metrics`)).text()).toContain('millrace_connect_task_s3_buffered_bytes{');
});

const avroRecord = (name: string, field: string, type: string) => ({ type: 'record', name, fields: [{ name: field, type }] });
const jsonObject = (field: string, type: object) => ({ type: 'object', properties: { [field]: type } });

test.each([
  [
    'avro',
    'AVRO',
    {
      'a.City': avroRecord('a.City', 'zip', 'long'),
      'b.Buyer': avroRecord('b.Buyer', 'city', 'a.City'),
      order: avroRecord('b.Order', 'buyer', 'Buyer'),
    },
  ],
  [
    'protobuf',
    'PROTOBUF',
    {
      'city.proto': 'syntax = "proto3"; package a; message City { int64 zip = 1; }',
      'buyer.proto': 'syntax = "proto3"; package b; import "city.proto"; message Buyer { a.City city = 1; }',
      order: 'syntax = "proto3"; package b; import "buyer.proto"; message Order { Buyer buyer = 1; }',
    },
  ],
  [
    'json-schema',
    'JSON',
    {
      'city.json': { definitions: { zip: { type: 'integer' }, city: jsonObject('zip', { $ref: '#/definitions/zip' }) } },
      'buyer.json': jsonObject('city', { $ref: 'city.json#/definitions/city' }),
      order: jsonObject('buyer', { anyOf: [{ type: 'null' }, { $ref: 'buyer.json' }] }),
    },
  ],
] as const)('a schema in %s that refers to others, directly or not, gives typed columns', async (format, type, schemas) => {
  const [topic, registry] = [`referring-${format}`, schemaRegistry(gateway)];
  let references: { name: string; subject: string; version: number }[] = [];
  for (const [name, schema] of Object.entries(schemas)) {
    await registry.register(name === 'order' ? `${topic}-value` : name, { type, schema, references });
    references = [{ name, subject: name, version: 1 }];
  }
  await client.admin.createTopic(topic);
  await client.producer().send({ topic, value: (await registry.serializer({ topic }))({ buyer: { city: { zip: 7 } } }) });
  await (await start(topic)).put('lake', { ...sinkOf(topic), 'value.converter': format });
  await eventually(() => dataKeysOf(s3.clientOf(topic))).toHaveLength(1);
  expect(await queryBucket(s3.clientOf(topic), `SELECT typeof(buyer) AS type, buyer.city.zip FROM ${parquet}`)).toEqual([
    { type: 'STRUCT(city STRUCT(zip BIGINT))', zip: 7 },
  ]);
});

test('a recreated topic fails the task, and is written from its beginning once the old objects are gone', async () => {
  const [worker, topic] = [await start('recreated'), 'recreated'];
  const bucket = s3.clientOf(topic);
  const producer = client.producer();
  const fill = async (count: number) => {
    await client.admin.createTopic(topic);
    for (let id = 0; id < count; id++) await producer.write({ topic, value: String(id) });
    await producer.flush();
  };
  await fill(3);
  await worker.put('lake', sinkOf(topic));
  await untilCommitted('recreated-lake', 1);
  await client.admin.deleteTopic(topic);
  await fill(5);
  await eventually(async () => (await worker.tasks('lake'))[0]?.trace).toContain('was recreated');
  // None of these restarts may commit the old topic's offset to the group.
  await eventually(async () => (await worker.tasks('lake'))[0]?.failures).toBeGreaterThan(2);

  for (const key of await dataKeysOf(bucket)) await bucket.delete(key);
  await bucket.delete(`_commits/${topic}/0`);
  await untilCommitted('recreated-lake', 1);
  expect(await queryBucket(bucket, `SELECT count(*) AS rows FROM ${parquet}`)).toEqual([{ rows: 5 }]);
});

test('each record is in the bucket once after workers are killed and frozen in the middle of commits', {
  timeout: 600_000,
}, async () => {
  const [topic, partitionCount] = ['events', 4];
  await client.admin.createTopic(topic, { partitions: partitionCount });
  let [first, second] = await Promise.all([start('kills'), start('kills')]);
  const config = { ...sinkOf(topic), 'tasks.max': 2, 'errors.tolerance': 'all', 'partition.field.name': 'region' };
  await first.put('lake', config);

  const producer = client.producer();
  const writing = new AbortController();
  onTestFinished(() => writing.abort());
  let count = 0;
  const load = (async () => {
    for (let round = 0; round < 5_000 && !writing.signal.aborted; round++) {
      for (const end = count + 20; count < end; count++) {
        const value = JSON.stringify({ id: count, region: count % 3 });
        await producer.write({ topic, partition: count % partitionCount, value });
      }
      if (round % 50 === 0) await producer.write({ topic, partition: 0, value: `bad ${round}` });
      await Promise.all([producer.flush(), sleep(100)]);
    }
  })();

  /** Stops the workers when a matching upload has left one of them, and then lets the upload reach the store. */
  const interrupt = (isWanted: (path: string, size: number) => boolean, stop: () => Promise<unknown>) =>
    new Promise<void>((resolve) => {
      s3.proxy.rule = async ({ method, path, bodySize }) => {
        if (method !== 'PUT' || !isWanted(path, bodySize)) return undefined;
        s3.proxy.rule = noFaults;
        await stop().then(() => resolve());
        return undefined;
      };
    });
  const isFile = (path: string) => path.endsWith('.parquet');
  const isCommit = (path: string, size: number) => path.includes('/_commits/') && size > 1_000;
  const untilAllAdvance = async () => {
    const from = s3.proxy.requests.length;
    const commits = () => s3.proxy.requests.slice(from).filter(({ path, bodySize }) => isCommit(path, bodySize));
    await eventually(() => new Set(commits().map(({ path }) => path)).size).toBe(partitionCount);
  };
  const untilOwners = (expected: number) =>
    eventually(
      async () => new Set((await first.tasks('lake')).map((task) => task.state === 'RUNNING' && task.worker_id)),
    ).toEqual(new Set([first, second].slice(0, expected).map(({ url }) => new URL(url).host)));

  for (const isWanted of [isCommit, isFile]) {
    await untilOwners(2);
    await untilAllAdvance();
    await interrupt(isWanted, () => Promise.all([first.kill('SIGKILL'), second.kill('SIGKILL')]));
    [first, second] = await Promise.all([start('kills'), start('kills')]);
  }

  // The frozen worker wakes up with full buffers after its partitions have moved.
  await untilOwners(2);
  await untilAllAdvance();
  await interrupt(isFile, () => freeze(second.pid));
  await untilOwners(1);
  await untilAllAdvance();
  process.kill(second.pid, 'SIGCONT');
  await untilOwners(2);
  await first.put('lake', { ...config, 'tasks.max': 3, 'flush.size': 17 });
  await untilAllAdvance();

  writing.abort();
  await load;
  await untilCommitted('kills-lake', partitionCount);
  const sql = `SELECT count(*) AS rows, count(DISTINCT value->>'id') AS ids, count(*) FILTER ((value->>'id')::INT % 3 <> region) AS misplaced`;
  expect(await queryBucket(s3.clientOf(topic), `${sql} FROM ${parquet}`)).toEqual([{ rows: count, ids: count, misplaced: 0 }]);
  const letters = new Set((await committedRecords(client, 'lake-dead-letters')).map(({ value }) => value));
  expect(letters.size).toBe(Math.ceil(count / 20 / 50));
});
