// Follows docs/existing-kafka.md with Apache Kafka, Debezium and Chromium, and checks what `live` means on a mirror of Kafka.

import { spawn } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, text } from '@millrace/client';
import { StreamSource } from '@millrace/client/internal/react/stream';
import { Kafka, logLevel, Partitioners } from 'kafkajs';
import Provider from 'oidc-provider';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { freePort, startKafkaCluster, startKafkaFromJars } from '../../bench/peers/kafka.js';
import { isAvailable } from '../../bench/peers/outcome.js';
import { launch } from '../e2e/browser/chromium.js';
import { TestAuthority } from '../support/certificates.js';
import { root } from '../support/cli/command-wrapper.js';
import { blocksOf, runInShell } from '../support/cli/readme.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { freeze } from '../support/freeze.js';
import { endSites, eventually, Site } from '../support/mirror.js';
import { startNode } from '../support/node-process.mjs';
import { useDatabases } from '../support/postgres/database.js';
import { Worker } from './connect-worker.js';
import { installedJars } from './java.js';
import { killFrameworks } from './kafka-frameworks.js';
import { writeTempFile } from './kafka-tools.js';

vi.setConfig({ testTimeout: 900_000 });
removeDirectoriesAfterwards();
afterEach(endSites);
afterEach(killFrameworks);

const newDatabase = useDatabases();
const compacted = [{ name: 'cleanup.policy', value: 'compact' }];

async function startKafka(properties = '', securedPort?: number) {
  const started = await startKafkaFromJars(await installedJars('kafka-server'), await newDirectory(), properties, securedPort);
  if (!isAvailable(started)) throw new Error(started.unavailable);
  onTestFinished(() => started.value.end('SIGKILL'));
  return started.value;
}

async function clientsOf(brokers: string[]) {
  const timeouts = { requestTimeout: 2000, enforceRequestTimeout: true };
  const admin = new Kafka({ brokers, logLevel: logLevel.NOTHING }).admin();
  // KafkaJS does not give up on a frozen broker, so each failure gets a new producer, which starts at another broker.
  let count = 0;
  const newProducer = () =>
    new Kafka({
      brokers: [brokers[count++ % brokers.length] as string],
      logLevel: logLevel.NOTHING,
      ...timeouts,
      retry: { retries: 0 },
    }).producer({
      createPartitioner: Partitioners.DefaultPartitioner,
    });
  let producer = newProducer();
  await admin.connect();
  onTestFinished(async () => void (await Promise.all([admin.disconnect(), producer.disconnect()])));
  const create = (topic: string, settings: object) =>
    admin.createTopics({ topics: [{ topic, ...settings }], waitForLeaders: false });
  const send = (topic: string, messages: { key: string; value: string; timestamp?: string }[]) =>
    eventually(async () => {
      try {
        await producer.connect();
        await producer.send({ topic, messages, timeout: 2000 });
      } catch (error) {
        void producer.disconnect();
        producer = newProducer();
        throw error;
      }
    });
  return { admin, create, send };
}

async function listen(server: ReturnType<typeof createServer>): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close().closeAllConnections());
  return (server.address() as AddressInfo).port;
}

test('the guide shows two users their own rows from Debezium, and says when those are not current', async () => {
  const [broker, directory, browser] = await Promise.all([
    startKafka('offsets.topic.num.partitions=1\n'),
    newDirectory(),
    launch(),
  ]);
  onTestFinished(() => browser.close());
  const database = await newDatabase(
    `CREATE TABLE orders (id int PRIMARY KEY, customer text, item text); INSERT INTO orders VALUES (1, 'ann', 'lamp'), (2, 'ben', 'desk')`,
  );
  const kafka = await clientsOf([broker.address]);
  await kafka.create('balances', { numPartitions: 3, configEntries: compacted });
  await kafka.send('balances', [
    { key: 'ann', value: '10' },
    { key: 'ben', value: '20' },
  ]);
  const debezium = await Worker.start(broker.address, {}, 1, 'debezium');
  const json = 'org.apache.kafka.connect.json.JsonConverter';
  const config = {
    ...database.config,
    ...{
      'connector.class': 'io.debezium.connector.postgresql.PostgresConnector',
      'plugin.name': 'pgoutput',
      'topic.prefix': 'shop',
    },
    ...{ 'key.converter': json, 'value.converter': json, 'topic.creation.default.cleanup.policy': 'compact' },
    ...{ 'topic.creation.default.partitions': '3', 'topic.creation.default.replication.factor': '1' },
  };
  await eventually(async () => expect(await debezium.connect('shop', config)).toBeOneOf([200, 201]));
  await eventually(async () => expect(await kafka.admin.listTopics()).toContain('shop.public.orders'));

  const node = await startNode(await newDirectory(), ['--dev']);
  const block = (heading: string, language: string) =>
    blocksOf(heading, 'docs/existing-kafka.md', language)[0]
      ?.replaceAll('127.0.0.1:9080', node.gateway)
      .replace('kafka-1:9092', broker.address) ?? expect.unreachable();
  symlinkSync(join(root, 'node_modules'), join(directory, 'node_modules'));
  const commands = ['Copy the topics', 'Say who sees what', 'The page'].map((heading) => block(heading, 'sh'));
  const { code, stdout, stderr } = await runInShell(directory, [
    `set -e; export MILLRACE_BOOTSTRAP=${node.gateway}`,
    ...commands,
  ]);
  expect(code, stdout + stderr).toBe(0);
  writeFileSync(join(directory, 'by-customer.mjs'), block('File the orders under their customers', 'js'));
  const startJob = () => {
    const job = spawn(process.execPath, ['by-customer.mjs'], { cwd: directory, stdio: 'inherit' });
    onTestFinished(() => void job.kill('SIGKILL'));
    return job;
  };
  const job = startJob();
  const gateway = `http://dev:development@${node.gateway}`;
  const headers = { authorization: `Basic ${btoa('dev:development')}` };
  await eventually(async () =>
    expect((await fetch(`${new URL(gateway).origin}/api/v1/topics/synced/latest?key=orders`, { headers })).status).toBe(200),
  );
  const port = await listen(
    createServer((_, response) => response.setHeader('content-type', 'text/html').end(block('The page', 'html'))),
  );
  const links = stdout.match(/http:\/\/localhost:8000\S+/g) ?? [];
  const pages = await Promise.all(
    links.map(async (link) => {
      const page = await browser.newPage();
      await page.goto(link.replace('8000', String(port)));
      return page;
    }),
  );
  const textOf = async (page: (typeof pages)[number]) => {
    const [state, balance, list] = await Promise.all(['#state', '#balance', '#list'].map((id) => page.textContent(id)));
    return [state, balance, ...(list?.match(/(?<="item":")\w+/g) ?? [])].join(' ');
  };
  const expectPages = (...texts: string[]) => eventually(async () => expect(await Promise.all(pages.map(textOf))).toEqual(texts));
  await expectPages('live [10] lamp', 'live [20] desk');
  await database.query(`INSERT INTO orders VALUES (3, 'ann', 'rug'); UPDATE orders SET customer = 'ben' WHERE id = 1`);
  await kafka.send('balances', [{ key: 'ann', value: '11' }]);
  await expectPages('live [11] rug', 'live [20] lamp desk');
  job.kill('SIGKILL');
  await database.query('DELETE FROM orders WHERE id = 2');
  await expectPages('not current [11] rug', 'not current [20] lamp desk');
  startJob();
  await expectPages('live [11] rug', 'live [20] lamp');
  await broker.end('SIGKILL');
  await expectPages('not current [11] rug', 'not current [20] lamp');
});

/** A table and a stream of a topic whose keys all get the same rising number. */
function watch(client: Client, topic: string) {
  const valueDeserializer = (bytes: Uint8Array | null) => Number(text.deserialize(bytes, topic));
  const table = client.table(topic, { valueDeserializer, filter: { keyPrefixes: ['beat'] } });
  const stream = new StreamSource(
    client,
    topic,
    { valueDeserializer, filter: { keyPrefixes: ['beat'] }, from: { last: 30 } },
    () => undefined,
  );
  onTestFinished(() => stream.close());
  const read = () => [
    { status: table.status, value: table.size < beatKeys.length ? -1 : Math.min(...table.values()) },
    { status: stream.read().status, value: Math.max(-1, ...stream.read().records.map(({ value }) => value)) },
  ];
  return {
    table,
    read,
    expectStatus: (status: string) => eventually(() => expect(read().map((each) => each.status)).toEqual([status, status])),
  };
}

const beatKeys = Array.from({ length: 12 }, (_, index) => `beat-${index}`);

test('no table or stream of a mirror is live while it is behind: in the first copy, when paused, and across failovers', async () => {
  const [cluster, site] = await Promise.all([
    startKafkaCluster(await installedJars('kafka-server'), await newDirectory()),
    Site.start(3),
  ]);
  onTestFinished(() => cluster.kill());
  const brokers = [...cluster.kafkaAddresses];
  const kafka = await clientsOf(brokers);
  await kafka.create('rows', { numPartitions: 3, replicationFactor: 3, configEntries: compacted });
  for (let batch = 0; batch < 40; batch++)
    await kafka.send(
      'rows',
      Array.from({ length: 500 }, (_, index) => ({ key: `${batch}-${index}`, value: '0'.repeat(1000) })),
    );
  // Each round takes at least 100 ms. A reader that is 30 acknowledged rounds behind is therefore behind by more than 2.9 s.
  let [acknowledged, isWriting] = [-1, true];
  const beat = async () => {
    await Promise.all([
      kafka.send(
        'rows',
        beatKeys.map((key) => ({ key, value: `${acknowledged + 1}` })),
      ),
      sleep(100),
    ]);
    acknowledged += 1;
  };
  const rounds = async (count: number) => {
    for (const end = acknowledged + count; acknowledged < end;) await Promise.race([sleep(50), writing]);
  };
  let readers: ReturnType<typeof watch> | undefined;
  const wrong: string[] = [];
  const writing = (async () => {
    while (isWriting) {
      await beat();
      for (const { status, value } of readers?.read() ?? [])
        if (status === 'live' && value < acknowledged - 30) wrong.push(`${value} at ${acknowledged}`);
    }
  })();
  await rounds(35);
  await site.mirror('rows', { kafka: brokers.join() });
  await vi.waitFor(() => site.admin.describeTopic('rows'), { timeout: 60_000, interval: 5 });
  readers = watch(site.client, 'rows');
  const all = site.client.table('rows');
  await all.ready();
  expect(all.size).toBe(20_000 + beatKeys.length);
  await readers.expectStatus('live');

  await site.admin.pauseMirror({ mirror: 'rows' });
  await rounds(40);
  await readers.expectStatus('stale');
  expect(readers.table.lagMs).toBeGreaterThan(2000);
  const late = watch(site.client, 'rows');
  await late.expectStatus('stale');
  const ready = late.table.ready().then(() => late.read()[0]?.value);
  const before = acknowledged;
  await site.resume('rows');
  expect(await ready).toBeGreaterThanOrEqual(before);

  await site.crash(await site.leaderOf('rows'), () => rounds(40));
  await readers.expectStatus('live');
  // The frozen leader's connection stays open, and the other brokers go on without it.
  const [{ leader = 0 } = {}] = (await kafka.admin.fetchTopicMetadata({ topics: ['rows'] })).topics[0]?.partitions ?? [];
  const { pid } = cluster.server(leader);
  await freeze(pid);
  await rounds(40)
    .then(() => readers?.expectStatus('live'))
    .finally(() => process.kill(pid, 'SIGKILL'));
  await rounds(40);
  isWriting = false;
  await writing;
  expect(wrong).toEqual([]);

  await readers.expectStatus('live');
  const statuses: string[] = [];
  readers.table.on('status', (status) => statuses.push(status));
  await sleep(1000 * Number(process.env['QUIET_SECONDS'] ?? 20));
  expect(statuses).toEqual([]);
});

test('a mirror and a load test log in with OAuth for longer than a token lasts, and the mirror can copy and keep less', async () => {
  const identity = createServer();
  const issuer = `http://127.0.0.1:${await listen(identity)}`;
  const key = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' });
  const server = { scope: 'kafka', audience: 'kafka', accessTokenFormat: 'jwt', accessTokenTTL: 4 } as const;
  const provider = new Provider(issuer, {
    clients: [
      {
        client_id: 'mirror',
        client_secret: 'secret',
        grant_types: ['client_credentials'],
        redirect_uris: [],
        response_types: [],
      },
    ],
    jwks: { keys: [key] },
    features: {
      clientCredentials: { enabled: true },
      resourceIndicators: { enabled: true, defaultResource: () => 'urn:kafka', getResourceServerInfo: () => server },
    },
  });
  let tokensCount = 0;
  provider.on('grant.success', () => tokensCount++);
  identity.on('request', provider.callback());
  const authority = new TestAuthority();
  const issued = authority.issue();
  const [port, ca] = [await freePort(), await writeTempFile(authority.ca)];
  vi.stubEnv('JAVA_TOOL_OPTIONS', `-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=${issuer}/jwks`);
  const oauth = 'listener.name.sasl_ssl.oauthbearer';
  const properties = `ssl.keystore.type=PEM
ssl.keystore.location=${await writeTempFile(issued.key + issued.cert)}
sasl.enabled.mechanisms=OAUTHBEARER
${oauth}.sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;
${oauth}.sasl.server.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler
sasl.oauthbearer.jwks.endpoint.url=${issuer}/jwks
sasl.oauthbearer.expected.audience=kafka
sasl.oauthbearer.expected.issuer=${issuer}
sasl.oauthbearer.clock.skew.seconds=0
connections.max.reauth.ms=3600000
`;
  const [broker, site] = await Promise.all([startKafka(properties, port), Site.start(1)]);
  vi.unstubAllEnvs();
  const kafka = await clientsOf([broker.address]);
  for (const topic of ['from-end', 'from-time', 'whole']) {
    await kafka.create(topic, { numPartitions: 1, configEntries: topic === 'whole' ? compacted : [] });
    for (const ageMs of [7_200_000, 0])
      await kafka.send(topic, [{ key: `${ageMs}`, value: `${ageMs}`, timestamp: `${Date.now() - ageMs}` }]);
  }
  const address = `SASL_SSL://127.0.0.1:${port}`;
  const create = async (name: string, secret: string, ...options: string[]) =>
    site.cli.out([
      ...['mirror', 'create', name, '--from', address, '--from-ssl-ca', ca, '--from-oauth-url', `${issuer}/token`, ...options],
      ...['--from-oauth-scope', 'kafka', '--from-user', 'mirror', '--from-password-file', await writeTempFile(secret)],
    ]);
  await expect(create('end', 'wrong', '--topics', 'x')).rejects.toThrow(/gave no token \(status 401/);
  await create('end', 'secret', '--topics', 'from-end|whole|later', '--start', 'end', '--keep', '15s');
  await create('time', 'secret', '--topics', 'from-time', '--start', '1h');
  await Promise.all([site.caughtUp('end', 2), site.caughtUp('time')]);
  expect(await Promise.all(['from-end', 'from-time', 'whole'].map((topic) => site.values(topic)))).toEqual([
    [],
    ['0'],
    ['7200000', '0'],
  ]);
  await expect(site.admin.alterTopicConfigs('from-time', { 'retention.ms': '1000' })).rejects.toThrow(
    'create it again with --keep',
  );
  expect((await site.status('time')).cutOver?.obstacles.map(({ reason }) => reason)).toContain('partial');

  await kafka.create('later', { numPartitions: 1 });
  await kafka.send('later', [{ key: 'first', value: 'first' }]);
  await eventually(async () => expect(await site.values('later')).toEqual(['first']));

  const table = site.client.table('whole');
  await table.ready();
  const [statuses, tokensBefore] = [[] as string[], tokensCount];
  table.on('status', (status) => statuses.push(status));
  await kafka.send('from-end', [{ key: 'new', value: 'new' }]);
  await eventually(async () => expect(await site.values('from-end')).toEqual(['new']));
  await eventually(async () => expect(await site.values('from-end')).toEqual([]));
  await eventually(() => expect(tokensCount).toBeGreaterThan(tokensBefore + 12));
  await kafka.send('whole', [{ key: 'later', value: 'later' }]);
  await table.ready();
  expect([table.has('later'), statuses, (await site.status('end')).problems]).toEqual([true, [], []]);

  const login = `--ssl-ca ${ca} --user mirror --password-file ${await writeTempFile('secret')} --sasl-oauth-url ${issuer}/token --sasl-oauth-scope kafka`;
  const load = `node ${root}/dist/cli/main.js load --kafka ${address} ${login} --rate 50 --duration 8 --warmup 0 --partitions 1 --threads 1`;
  const { code, stdout, stderr } = await runInShell(root, [load]);
  expect(code, stdout + stderr).toBe(0);
});
