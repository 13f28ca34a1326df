import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { apiOf } from '@millrace/protocol/kafka/apis';
import { readRequestHeader } from '@millrace/protocol/kafka/frames';
import { Reader } from '@millrace/protocol/kafka/reader';
import { apiVersions } from '@millrace/protocol/kafka/schema/18-api-versions';
import { createAcls, deleteAcls, describeAcls } from '@millrace/protocol/kafka/schema/acls';
import { heartbeat } from '@millrace/protocol/kafka/schema/classic-groups';
import { saslAuthenticate, saslHandshake } from '@millrace/protocol/kafka/schema/login';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { type Driver, killDrivers } from '../support/driver.mjs';
import { SecuredListener } from '../support/kafka/listener.js';
import { killAll, type RunningNode } from '../support/node-process.mjs';
import { openJava } from './java.js';
import { createTopic, kcat, newNode } from './kafka-clients.js';
import { openNodeClient } from './node-clients.js';
import { Wiretap } from './wiretap.js';

// Captures real client requests as the seed corpus of `npm run fuzz`, in test/fixtures/kafka/requests.jsonl. The file is
// created if it is missing. Otherwise it must contain every API version that the clients use.

removeDirectoriesAfterwards();

const path = new URL('../fixtures/kafka/requests.jsonl', import.meta.url);
const frameSizeMax = 1200;
const saslKeys: readonly number[] = [saslHandshake.key, saslAuthenticate.key];

interface Line {
  readonly client: string;
  readonly api: string;
  readonly version: number;
  readonly frame: string;
}

let tap: Wiretap;
let node: RunningNode;
const lines: Line[] = [];

beforeAll(async () => {
  tap = await Wiretap.open();
  node = await newNode(['--kafka-advertised', tap.address]);
  tap.target = node.kafka;
});

afterAll(async () => {
  await killDrivers();
  tap.close();
  killAll();
});

const apiIn = (frame: Uint8Array) => readRequestHeader(new Reader(frame));

/** Keeps the first and the largest request of each API and version. */
function record(client: string, requests = tap.requests.splice(0)): void {
  const kinds = new Map<string, Line[]>();
  for (const frame of requests.filter(({ length }) => length <= frameSizeMax)) {
    const { key, version } = apiIn(frame);
    // A client begins with its own newest version, and falls back if the node rejects that.
    if (key === apiVersions.key && version > apiVersions.served[1]) continue;
    const line = { client, api: apiOf(key)?.name ?? '', version, frame: Buffer.from(frame).toString('hex') };
    const [first, largest] = kinds.get(`${key}/${version}`) ?? [];
    if (first === undefined) kinds.set(`${key}/${version}`, [line]);
    else if (line.frame.length > (largest ?? first).frame.length) kinds.set(`${key}/${version}`, [first, line]);
  }
  const isNew = ({ api, version }: Line) =>
    !lines.some((line) => line.client === client && line.api === api && line.version === version);
  lines.push(...[...kinds.values()].flat().filter((line) => line.api !== '' && isNew(line)));
}

test('kcat', async () => {
  await createTopic(node.gateway, 'kcat', {}, 2);
  const produce = ['-P', '-t', 'kcat', '-K:', '-H', 'name=value', '-X', 'enable.idempotence=true'];
  await kcat(tap.address, [...produce, '-z', 'gzip'], 'key:value\nother:value\n');
  await kcat(tap.address, ['-P', '-t', 'kcat', '-X', 'acks=0'], 'silent\n');
  await kcat(tap.address, ['-C', '-t', 'kcat', '-e', '-q']);
  await kcat(tap.address, ['-C', '-t', 'kcat', '-o', 's@1000', '-e', '-q']);
  await kcat(tap.address, ['-Q', '-t', 'kcat:0:2000']);
  await kcat(tap.address, ['-L', '-J']);
  await kcat(tap.address, ['-e', '-q', '-X', 'auto.offset.reset=earliest', '-G', 'kcat-group', 'kcat']);
  record('kcat');
});

/** Exercises the operations that most clients support. client-suite.ts describes each command. */
async function exerciseCommonApis(driver: Driver, topic: string, idempotent: boolean): Promise<void> {
  const group = `${topic}-group`;
  const of = { topic, partition: 0 };
  const records = [{ timestamp: 1000, key: 'key', value: 'value', headers: [['name', 'value']] }];
  await driver.call('createTopic', { topic, partitions: 2, configs: { 'retention.ms': '10000000000000' } });
  await driver.call('growTopic', { topic, partitions: 3 });
  await driver.call('produce', { ...of, records, idempotent });
  for (const from of ['beginning', 'offset']) await driver.call('read', { ...of, from, at: 0 });
  await driver.call('offsets', { ...of, time: 500 });
  await driver.call('join', { member: 'one', group, topic, sessionMs: 6000 });
  const values = async () => (await driver.call<{ readonly values: readonly string[] }>('member', { member: 'one' })).values;
  await expect.poll(values, { timeout: 30_000 }).toEqual(['value']);
  await expect.poll(() => tap.requestedApiKeys.has(heartbeat.key), { timeout: 30_000 }).toBe(true);
  await driver.call('leave', { member: 'one' });
  for (const name of ['groups', 'topics', 'nodes']) await driver.call(name);
  await driver.call('describeGroup', { group });
  await driver.call('committed', { group, ...of });
  await driver.call('config', { topic, name: 'retention.ms' });
  await driver.call('alterConfig', { topic, name: 'retention.ms', value: '20000000000000' });
  await driver.call('deleteRecords', { ...of, before: 1 });
  await driver.call('deleteTopic', { topic });
}

/** Exercises the operations that only Kafka's Java client supports. */
async function exerciseJavaOnlyApis(driver: Driver): Promise<void> {
  const of = { topic: 'further', partition: 0 };
  await driver.call('createTopic', { ...of, partitions: 1 });
  const record = { timestamp: 1000, key: 'key', value: 'value', headers: [] };
  await driver.call('produce', { ...of, records: [record], idempotent: true });
  expect(await driver.call('producers', of)).toBe(1);
  expect(await driver.call('read', { ...of, from: 'epoch', at: 0 })).toMatchObject([{ value: 'value' }]);
  for (const name of ['partitions', 'logDirs']) await driver.call(name, of);
  await driver.call('deleteOffsets', { group: 'java-group', ...of });
  expect(await driver.call('configResources')).toContain('further');
  expect(await driver.call('authenticate')).toContain('Unexpected handshake request');
}

const drivers = {
  kafkajs: (kafka: string, ...login: readonly string[]) => openNodeClient('kafkajs', kafka, ...login),
  platformatic: (kafka: string) => openNodeClient('platformatic', kafka),
  java: (kafka: string, ...login: readonly string[]) => openJava('KafkaClient', kafka, ...login),
};

test.each(Object.entries(drivers))('%s', async (name, open) => {
  const driver = await open(tap.address);
  await exerciseCommonApis(driver, name, true);
  if (name === 'java') await exerciseJavaOnlyApis(driver);
  await driver.call('deleteGroup', { group: `${name}-group` });
  record(name);
});

test('captures the SASL requests of each client', async () => {
  const secured = await Wiretap.open();
  const passwords = { name: 'word' };
  const listener = await SecuredListener.open(join(await newDirectory(), 'data'), passwords, secured.address);
  secured.target = listener.address;
  const keep = (client: string) => {
    const saslRequests = secured.requests.splice(0).filter((frame) => saslKeys.includes(apiIn(frame).key));
    expect(new Set(saslRequests.map((frame) => apiIn(frame).key))).toEqual(new Set(saslKeys));
    record(client, saslRequests);
  };
  const login = ['security.protocol=SASL_PLAINTEXT', 'sasl.mechanisms=PLAIN', 'sasl.username=name', 'sasl.password=word'];
  await kcat(secured.address, ['-L', ...login.flatMap((setting) => ['-X', setting])]);
  keep('kcat');
  for (const name of ['kafkajs', 'java'] as const) {
    const driver = await drivers[name](secured.address, 'name', 'word');
    await driver.call('topics');
    keep(name);
  }
  await killDrivers();
  secured.close();
  listener.close();
});

// To capture old versions, the wiretap makes the node appear to support nothing newer, so that the current Java client uses
// them.
test.each([1, 2, 3])('captures version %i of the ACL APIs from the Java client', async (version) => {
  for (const api of [describeAcls, createAcls, deleteAcls]) tap.maxVersions.set(api, version);
  const driver = await openJava('KafkaClient', tap.address);
  expect(await driver.call('acls', { topic: 'any' })).toEqual(Array(4).fill('SecurityDisabledException'));
  await driver.kill();
  record('java');
});

test('the golden file contains every captured API version', () => {
  const texts = lines.map((line) => JSON.stringify(line));
  if (!existsSync(path)) writeFileSync(path, `${texts.join('\n')}\n`);
  const nameOf = (text: string) => {
    const { client, api, version } = JSON.parse(text) as Line;
    return `${client}: ${api} ${version}`;
  };
  const stored = new Set(readFileSync(path, 'utf8').trim().split('\n').map(nameOf));
  expect(texts.map(nameOf).filter((name) => !stored.has(name))).toEqual([]);
});
