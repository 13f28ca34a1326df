import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, connect, type ProducerRecord, type Table, text } from '@millrace/client';
import { afterEach, expect, test } from 'vitest';
import { flipBit, segmentBatches, segmentFiles } from '../support/bit-rot.mjs';
import { ProcessCluster } from '../support/cluster-process.mjs';
import { eagerCleaner, eagerCompaction } from '../support/compacted-topic.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll } from '../support/node-process.mjs';
import { securityOptions } from '../support/security/secured-node.js';
import { type StaticAuth, userAuth } from '../support/security/web-clients.js';
import { smallInternalTopics } from '../support/transactions.js';
import { type KcatRecord, kcatRead } from './kafka-clients.js';

// Filtered consumers, tables and lookups on four nodes with two shards each, compared with what librdkafka reads without a
// filter. Each partition has three replicas, so the clients read from leaders, from followers and through other nodes. Node 4 has
// room for less than a tenth of the rows. Security is on, and each node also has a visitor whose token is limited to keys. After each
// restart, one stored batch of each of the node's replicas is damaged.

removeDirectoriesAfterwards();
afterEach(killAll);

const patience = { timeout: 60_000, interval: 100 };
const codecs = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const;
const deserializers = { keyDeserializer: text.deserialize, valueDeserializer: text.deserialize };

interface Filter {
  readonly keys?: readonly string[];
  readonly keyPrefixes?: readonly string[];
  readonly headers?: Readonly<Record<string, string>>;
}

const keyFilters: readonly Filter[] = [{}, { keys: ['u1/3', 'u2/7', 'never'] }, { keys: ['u0/1'], keyPrefixes: ['u3/', 'u4/1'] }];
const filters: readonly Filter[] = [
  ...keyFilters.slice(1),
  { headers: { side: 'buy' } },
  { keyPrefixes: ['u1/'], headers: { side: 'sell' } },
];
const visitorKeys = { keys: ['u0/1'], keyPrefixes: ['u2/'] };

function matches(
  { keys, keyPrefixes, headers }: Filter,
  { key, headers: stored = [] }: Pick<KcatRecord, 'key' | 'headers'>,
): boolean {
  const hasKey = keys?.includes(key ?? '') || keyPrefixes?.some((prefix) => key?.startsWith(prefix));
  return (hasKey || (keys ?? keyPrefixes) === undefined) && (headers === undefined || stored[1] === headers['side']);
}

const lineOf = (partition: number, offset: number, key: string | null, value: string | null, timestamp: number) =>
  `${String(partition).padStart(2)} ${String(offset).padStart(9)} ${key} ${value} ${timestamp}`;

/** Reads with a filter, and starts again from a resume token on the next client every so often. */
class FilteredReader {
  readonly lines: string[] = [];
  readonly filter: Filter;
  readonly done: Promise<void>;
  readonly #stop = new AbortController();

  /** `tokenKeys` are the keys to which the clients' token is limited. */
  constructor(clients: readonly Client[], filter: Filter, isSlow: boolean, tokenKeys: Filter = {}) {
    this.filter = { ...tokenKeys, ...filter };
    this.done = this.#read(clients, filter, isSlow);
  }

  async #read(clients: readonly Client[], filter: Filter, isSlow: boolean): Promise<void> {
    const { signal } = this.#stop;
    let resumed = {};
    for (let round = 0; !signal.aborted; round++) {
      const options = { topics: ['events'], from: 'beginning', filter, signal, ...deserializers } as const;
      const consumer = (clients[round % clients.length] as Client).consumer({ ...options, ...resumed, maxBufferedBytes: 1 });
      for await (const { partition, offset, key, value, timestamp } of consumer) {
        if (this.lines.push(lineOf(partition, offset, key, value, timestamp)) % 211 === 0) break;
        if (isSlow && this.lines.length % 50 === 0) await sleep(100);
      }
      resumed = { resumeToken: consumer.resumeToken() };
      await consumer.close();
    }
  }

  stop(): Promise<void> {
    this.#stop.abort();
    return this.done;
  }
}

/** Writes the same updates to both topics, with every codec, and with committed and aborted transactions. */
class Writer {
  readonly #plain;
  readonly #transactional;
  #count = 0;
  #timestamp = 0;

  constructor(client: Client) {
    this.#plain = codecs.map((compression) => client.producer({ compression }));
    this.#transactional = client.producer({ transactionalId: 'writer', compression: 'lz4' });
  }

  #records(label: string): readonly ProducerRecord[] {
    return Array.from({ length: 40 }, () => {
      const number = Math.imul(++this.#count, 2_654_435_761) >>> 8;
      // A table compares the records of different partitions by their timestamps.
      this.#timestamp = Math.max(this.#timestamp + 1, Date.now() - 60_000);
      const value = number % 7 === 0 ? null : `${label}-${this.#count}`.padEnd(60, '.');
      const headers = { side: number % 3 === 0 ? 'buy' : 'sell' };
      const record = { key: `u${number % 5}/${(number >> 4) % 40}`, value, headers, timestamp: this.#timestamp };
      return ['events', 'state'].map((topic) => ({ topic, ...record }));
    }).flat();
  }

  async writeRound(): Promise<void> {
    for (const producer of this.#plain) await Promise.all(this.#records('plain').map((record) => producer.send(record)));
    for (const outcome of ['aborted', 'committed']) {
      const transaction = this.#transactional.transaction(async (tx) => {
        await Promise.all(this.#records(outcome).map((record) => tx.send(record)));
        if (outcome === 'aborted') throw new Error('abort');
      });
      // librdkafka tells whether a transaction that failed was committed.
      await transaction.catch(() => undefined);
    }
  }
}

/** Flips a bit in each segment of the topic on one node. Each node damages another batch, so that intact copies remain. */
function damageSegments(cluster: ProcessCluster, nodeId: number, topicId: string): number {
  const files = segmentFiles(cluster.dataOf(nodeId)).filter((file) => file.includes(topicId.replaceAll('-', '')));
  const batches = files.flatMap((file) => segmentBatches(file)[nodeId] ?? []);
  for (const batch of batches) flipBit(batch);
  return batches.length;
}

test('filters, tables and lookups agree with an unfiltered Kafka consumer under kills, damage, compaction, aborts and new partitions', {
  timeout: 400_000,
}, async () => {
  const cluster = await ProcessCluster.start(await newDirectory(), {
    size: 4,
    votersCount: 3,
    options: [...eagerCleaner, ...smallInternalTopics, ...(await securityOptions())],
    optionsOf: (nodeId) => (nodeId === 4 ? ['--latest-values-memory', '4KiB'] : []),
  });
  const { gateways } = cluster;
  const rotations = gateways.map((_, at) => [...gateways.slice(at), ...gateways.slice(0, at)]);
  const connectAll = (addresses: readonly (string | string[])[], auth: StaticAuth = userAuth('admin')) =>
    Promise.all(addresses.map((each) => connect(each, { auth })));
  const clients = await connectAll(rotations);
  const [first] = clients as [Client];
  // kcat does not log in.
  await first.admin.createAcls([{ principal: 'User:ANONYMOUS', resourceType: 'topic', resourceName: '*', operation: 'read' }]);
  const readTopics = ['events', 'state'].map((topic) => ({ topic, ...visitorKeys }));
  const { token } = await first.admin.issueToken({ subject: 'ann', readTopics });
  await first.admin.createTopic('events', { partitions: 24 });
  const { topicId } = await first.admin.describeTopic('events');
  await first.admin.createTopic('state', { partitions: 24, configs: { ...eagerCompaction, 'segment.ms': '500' } });
  const writer = new Writer(first);
  await writer.writeRound();

  const visitors = await connectAll(rotations, { token });
  const readers = filters.map((filter, index) => new FilteredReader(clients, filter, index % 2 === 0));
  readers.push(new FilteredReader(visitors, { headers: { side: 'buy' } }, false, visitorKeys));
  const tables: { readonly filter: Filter; readonly table: Table<string, string | null> }[] = [];
  const seen = new Set<string | null | undefined>();
  const openTables = () => {
    for (const [index, client] of clients.entries()) {
      const filter = keyFilters[(index + tables.length) % keyFilters.length] as Filter;
      for (const topic of ['events', 'state']) {
        const table = client.table(topic, { filter, intervalMs: (tables.length % 3) * 200, valueDeserializer: text.deserialize });
        table.on('change', ({ value }) => seen.add(value?.split('-')[0]));
        tables.push({ filter, table });
      }
    }
    for (const [index, visitor] of visitors.entries()) {
      const table = visitor.table(index % 2 === 0 ? 'events' : 'state', { valueDeserializer: text.deserialize });
      tables.push({ filter: visitorKeys, table });
    }
  };

  let isWriting = true;
  const writing = (async () => {
    for (let round = 0; isWriting && round < 1000; round++) await writer.writeRound().then(() => sleep(200));
  })();
  let damagedCount = 0;
  for (const nodeId of cluster.nodeIds) {
    openTables();
    if (nodeId === 3) for (const topic of ['events', 'state']) await first.admin.createPartitions(topic, 48, { force: true });
    await sleep(1000);
    await cluster.node(nodeId).kill('SIGKILL');
    await sleep(2000);
    await cluster.start(nodeId);
    await expect.poll(async () => (await first.admin.describeCluster()).unhealthy, patience).toEqual([]);
    damagedCount += damageSegments(cluster, nodeId, topicId);
  }
  expect(damagedCount).toBeGreaterThan(0);
  isWriting = false;
  await writing;
  await expect.poll(() => first.admin.listTransactions(), patience).toEqual([]);
  // These connect to the nodes that have just restarted, where nothing is in memory.
  const earlier = clients.splice(0, clients.length, ...(await connectAll(gateways)));
  openTables();

  const kafka = cluster.kafkaAddresses.join(',');
  const logs = { events: await kcatRead(kafka, 'events'), state: await kcatRead(kafka, 'state') };
  expect(new Set(logs.events.map(({ partition }) => partition)).size).toBeGreaterThan(40);
  expect(logs.state.length).toBeLessThan(logs.events.length);
  for (const reader of readers) {
    const expected = logs.events.filter((record) => matches(reader.filter, record));
    await expect.poll(() => reader.lines.length, patience).toBeGreaterThanOrEqual(expected.length);
    await reader.stop();
    const byPartition = reader.lines.toSorted((a, b) => Number(a.slice(0, 2)) - Number(b.slice(0, 2)));
    expect(byPartition).toEqual(
      expected.map(({ partition, offset, key, payload, ts }) => lineOf(partition, offset, key, payload, ts)).sort(),
    );
  }
  const latestOf = (records: readonly KcatRecord[]) =>
    new Map(records.toSorted((a, b) => a.ts - b.ts).map(({ key, payload }) => [key, payload]));
  for (const { filter, table } of tables) {
    await table.ready();
    const latest = latestOf(logs[table.topic as keyof typeof logs].filter((record) => matches(filter, record)));
    expect(new Map(table)).toEqual(new Map([...latest].filter(([, value]) => value !== null)));
  }
  expect(seen).toEqual(new Set(['plain', 'committed', undefined]));
  for (const [topic, records] of Object.entries(logs)) {
    for (const [index, [key, value]] of [...latestOf(records), ['never', null] as const].entries()) {
      const found = await (clients[index % clients.length] as Client).get(topic, key ?? '', deserializers);
      expect(found?.value ?? null, `${topic} ${key}`).toBe(value);
      const asVisitor = (visitors[index % visitors.length] as Client).get(topic, key ?? '', deserializers);
      if (matches(visitorKeys, { key })) expect(await asVisitor).toEqual(found);
      else await expect(asVisitor).rejects.toMatchObject({ code: 'topic-authorization-failed' });
    }
  }
  await Promise.all([...earlier, ...clients, ...visitors].map((client) => client.destroy()));
});
