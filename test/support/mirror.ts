import { createHash } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Client, connect, text } from '@millrace/client';
import { read } from '@millrace/client/low-level';
import type { CutOverReason, MirrorStatus, NewMirror } from '@millrace/protocol/admin/mirror';
import { layout } from '@millrace/protocol/records/header';
import { expect, vi } from 'vitest';
import { commandsAt } from './cli/command.js';
import { ProcessCluster } from './cluster-process.mjs';
import { newDirectory } from './directory.js';
import { killAll } from './node-process.mjs';
import { password, securityOptions } from './security/secured-node.js';
import { smallInternalTopics } from './transactions.js';

/** Repeats the checks until they pass. The limit only ends a hang. */
export const eventually = <T>(check: () => Promise<T> | T) => vi.waitFor(check, { timeout: 100_000, interval: 200 });

const siteOptions = [...smallInternalTopics, '--group-initial-rebalance-delay-ms', '0', '--memory', '256MiB'];
const clients = new Set<Client>();

export async function endSites(): Promise<void> {
  await Promise.all([...clients].map((client) => client.destroy()));
  clients.clear();
  killAll();
}

/** A cluster at either end of a mirror, with a client. `endSites` ends them. */
export class Site {
  readonly cluster: ProcessCluster;
  readonly client: Client;
  readonly cli: ReturnType<typeof commandsAt>;
  readonly kafka: string;
  /** A file with the password that all users of a secured site have. Undefined if security is off. */
  readonly passwordFile: string | undefined;

  static async start(size = 1, more: readonly string[] = []): Promise<Site> {
    const cluster = await ProcessCluster.start(join(await newDirectory(), 'site'), { size, options: [...siteOptions, ...more] });
    return new Site(cluster, await connect(cluster.gateways));
  }

  /** Starts a site with security on and SASL on its Kafka listeners. Its client and its commands log in as the super user. */
  static async startSecured(size = 1): Promise<Site> {
    const directory = await newDirectory();
    const cluster: ProcessCluster = await ProcessCluster.plan(join(directory, 'site'), {
      size,
      votersCount: Math.min(size, 3),
      options: [...siteOptions, ...(await securityOptions())],
      optionsOf: (nodeId) => ['--kafka', `SASL_PLAINTEXT://${cluster.addressesOf(nodeId).kafka}`],
    });
    await Promise.all(cluster.nodeIds.map((nodeId) => cluster.start(nodeId)));
    await writeFile(join(directory, 'password'), password);
    return new Site(
      cluster,
      await connect(cluster.gateways, { auth: { username: 'admin', password } }),
      join(directory, 'password'),
    );
  }

  private constructor(cluster: ProcessCluster, client: Client, passwordFile?: string) {
    this.cluster = cluster;
    this.client = client;
    this.passwordFile = passwordFile;
    this.cli = commandsAt(cluster.gateways.join(), passwordFile ? ['--user', 'admin', '--password-file', passwordFile] : []);
    this.kafka = cluster.kafkaAddresses.join();
    clients.add(client);
  }

  get admin() {
    return this.client.admin;
  }

  get #headers(): Record<string, string> {
    const login = this.passwordFile && { authorization: `Basic ${btoa(`admin:${password}`)}` };
    return { 'content-type': 'application/json', ...login };
  }

  /** Calls the schema registry, as in `registry('GET /subjects')`. Returns the JSON of a success or of an error. */
  async registry(route: string, body?: object): Promise<unknown> {
    const [method = '', path] = route.split(' ');
    const init = { method, headers: this.#headers, body: JSON.stringify(body) };
    return (await fetch(`${this.cluster.node(1).url}/registry${path}`, init)).json();
  }

  /** Calls a route below /api/v1/mirrors on the first node that responds. */
  async request<T>(method: string, path: string, body?: object): Promise<T> {
    const init = { method, headers: this.#headers, body: JSON.stringify(body) };
    for (const gateway of this.cluster.gateways) {
      const response = await fetch(`http://${gateway}/api/v1/mirrors${path}`, init).catch(() => undefined);
      if (response?.ok) return (await response.json()) as T;
      if (response !== undefined) throw new Error(`HTTP ${response.status}: ${await response.text()}`);
    }
    throw new Error('no node is running');
  }

  /** Creates a mirror, by default a link of the topic that has its name. */
  async mirror(name: string, from: { readonly kafka: string }, settings: Partial<NewMirror> = {}): Promise<void> {
    await this.request('POST', '', { name, topics: name, source: { bootstrap: from.kafka.split(',') }, ...settings });
  }

  status(name: string): Promise<MirrorStatus> {
    return this.request('GET', `/${name}`);
  }

  caughtUp(name: string, partitionsCount = 1): Promise<void> {
    return eventually(async () => expect(await this.status(name)).toMatchObject({ lag: 0, partitionsCount, problems: [] }));
  }

  /** Resolves once every partition of the mirror has copied more. */
  async advances(name: string): Promise<void> {
    const beyond = (before: readonly number[]) =>
      eventually(async () => {
        const { partitions, problems } = await this.status(name);
        const positions = partitions.map(({ position = 0 }) => position);
        const hasAdvanced = positions.length > 0 && positions.every((position, index) => position > (before[index] ?? 0));
        expect(hasAdvanced, JSON.stringify({ partitions, problems })).toBe(true);
        return positions;
      });
    await beyond(await beyond([]));
  }

  reports(name: string, kind: string, message: RegExp): Promise<void> {
    const problem = expect.objectContaining({ kind, message: expect.stringMatching(message) });
    return eventually(async () => expect((await this.status(name)).problems).toContainEqual(problem));
  }

  /** Resolves once exactly these reasons stand against a cut-over. */
  hasObstacles(name: string, reasons: readonly CutOverReason[]): Promise<void> {
    return eventually(async () => {
      const { cutOver } = await this.status(name);
      expect(
        cutOver?.obstacles.map(({ reason }) => reason),
        JSON.stringify(cutOver),
      ).toEqual(reasons);
    });
  }

  /** Resolves once the mirror's only node has ended its copiers, and so no longer reports their lag. */
  async pause(name: string): Promise<void> {
    const series = `millrace_mirror_lag_records{mirror="${name}"`;
    await eventually(async () => expect(await this.metrics()).toContain(series));
    await this.request('POST', `/${name}/pause`);
    await eventually(async () => expect(await this.metrics()).not.toContain(series));
  }

  async resume(name: string, acceptLoss = false): Promise<void> {
    await this.request('POST', `/${name}/resume`, { acceptLoss });
  }

  async metrics(): Promise<string> {
    return (await fetch(`${this.cluster.node(1).url}/metrics`)).text();
  }

  /** Writes each value as a batch of its own, with itself as the key. */
  async write(topic: string, values: readonly string[], partition = 0): Promise<void> {
    const producer = this.client.producer({ compression: 'gzip' });
    for (const value of values) await producer.send({ topic, partition, key: value, value });
    await producer.close();
  }

  /** The committed records. */
  async records(topic: string, partition = 0) {
    const records = [];
    for await (const { offset, value, headers } of read(this.client, { topic, partition, valueDeserializer: text.deserialize }))
      records.push({ offset, value, headers: headers.map((each) => `${each.name}=${text.deserialize(each.value, topic)}`) });
    return records;
  }

  async values(topic: string, partition = 0) {
    return (await this.records(topic, partition)).map(({ value }) => value);
  }

  async batches(topic: string, partition = 0): Promise<readonly string[]> {
    const parts: Uint8Array[] = [];
    const [start] = await this.admin.listOffsets(topic, 'beginning', [partition]);
    for (let offset = start?.offset ?? 0; ;) {
      const { batches, nextOffset, highWatermark } = await this.admin.fetchBatches({ topic, partition, offset });
      parts.push(batches);
      if (nextOffset >= highWatermark) return digestsOf(Buffer.concat(parts));
      offset = nextOffset;
    }
  }

  async committed(groupId: string, topic: string, partition = 0) {
    return (await this.admin.fetchOffsets(groupId)).get(topic)?.get(partition);
  }

  async leaderOf(topic: string): Promise<number> {
    return (await this.admin.describeTopic(topic)).partitions[0]?.leaderId ?? 0;
  }

  /** Kills a node, and starts it again after `meanwhile`. */
  async crash(nodeId = 1, meanwhile?: () => unknown): Promise<void> {
    await this.cluster.node(nodeId).kill('SIGKILL');
    await meanwhile?.();
    await this.cluster.start(nodeId);
    await eventually(async () => expect((await this.admin.describeCluster()).unhealthy).toEqual([]));
  }
}

/** The offset of each batch that has records, and a hash of all its bytes after the leader epoch. */
export function digestsOf(log: Buffer): readonly string[] {
  const digests: string[] = [];
  for (let at = 0; at < log.length;) {
    const batch = log.subarray(at, at + layout.prefixSize + log.readInt32BE(at + layout.length));
    const hash = createHash('sha1').update(batch.subarray(layout.magic)).digest('hex');
    if (batch.readInt32BE(layout.recordsCount) > 0) digests.push(`${batch.readBigInt64BE(0)} ${hash}`);
    at += batch.length;
  }
  return digests;
}

/** Writes `value` in a transaction that aborts after `meanwhile`. */
export async function writeAborted(site: Site, topic: string, value: string, meanwhile?: () => Promise<unknown>): Promise<void> {
  const reason = new Error('aborted on purpose');
  const transaction = site.client.producer({ transactionalId: topic, transactionTimeoutMs: 300_000 }).transaction(async (tx) => {
    await tx.send({ topic, partition: 0, key: value, value });
    await meanwhile?.();
    throw reason;
  });
  await transaction.catch((error) => (error === reason ? undefined : Promise.reject(error)));
}
