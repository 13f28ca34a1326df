// The load and the faults of the linearizability tests. Clients of every kind contend for a few keys of a state topic:
// - on each node, a client that knows no other, and whose reads overlap so that some begin while its node is cut off;
// - a client with direct connections and all addresses;
// - clients behind links that lose responses and delay requests;
// - kafkajs, with plain writes and its own partitioner.

import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, type ConnectOptions, connect } from '@millrace/client';
import { adminClient } from '@millrace/client/admin';
import { expect, onTestFinished } from 'vitest';
import { installedPackages } from '../../conformance/node-clients.js';
import { Random } from '../../fault/crash/kill/random.mjs';
import type { ProcessCluster } from '../cluster-process.mjs';
import { freeze } from '../freeze.js';
import { testSeed } from '../random-runs.js';
import { absent, findLogViolations, type Operation, StateHistory, stateConfigs, type Version } from './history.js';
import { type LinkFault, linkFaults, startLossyLink } from './lossy-link.js';
import { findNonlinearizable } from './porcupine.js';

const topic = 'state';
const keys = ['a', 'b', 'c', 'd', 'e'] as const;
const patience = { timeout: 90_000, interval: 100 };
/** It is shorter than a failover, so that clients resend requests that may have applied. */
const requestTimeoutMs = 1500;
/** It is longer than any fault, so that few outcomes stay uncertain. */
const timeoutMs = 60_000;

type Link = Awaited<ReturnType<typeof startLossyLink>>;
type Heal = () => Promise<unknown> | unknown;

export class StateLoad {
  readonly history = new StateHistory(topic);
  readonly #cluster: ProcessCluster;
  readonly #admin: ReturnType<typeof adminClient>;
  readonly #random = new Random(testSeed);
  readonly #links: Link[] = [];
  readonly #loops: Promise<unknown>[] = [];
  readonly #errors: unknown[] = [];
  #isRunning = true;

  private constructor(cluster: ProcessCluster) {
    this.#cluster = cluster;
    this.#admin = adminClient(cluster.gateways, { requestTimeoutMs: 4000 });
  }

  static async start(cluster: ProcessCluster): Promise<StateLoad> {
    const load = new StateLoad(cluster);
    onTestFinished(() => {
      load.#isRunning = false;
    });
    await load.#start();
    await load.progress();
    return load;
  }

  async #start(): Promise<void> {
    const { gateways } = this.#cluster;
    const direct = await this.#connect(gateways, {});
    await direct.admin.createTopic(topic, { partitions: 2, replicationFactor: 3, configs: stateConfigs });
    await this.#startKafkaWriter();
    this.#startWriter(direct);
    for (const [index, gateway] of gateways.entries()) {
      const client = await this.#connect(gateway, { directConnections: false });
      this.#startWriter(client);
      this.#repeat(300, () => this.#watch(this.history.get(client, this.#random.pick(keys))));
      if (index % 2 === 1) continue;
      const link = await startLossyLink([...gateways.slice(index), ...gateways.slice(0, index)]);
      onTestFinished(link.close);
      this.#links.push(link);
      this.#startWriter(await this.#connect(link.address, { directConnections: false }), link);
    }
  }

  async #connect(addresses: string | readonly string[], options: ConnectOptions): Promise<Client> {
    const client = await connect(addresses, { requestTimeoutMs, reconnect: { initialMs: 10, maxMs: 300 }, ...options });
    onTestFinished(() => client.destroy());
    return client;
  }

  #watch(task: Promise<unknown>): void {
    this.#loops.push(task.catch((error) => this.#errors.push(error)));
  }

  #repeat(pauseMs: number, work: () => unknown): void {
    const loop = async () => {
      for (; this.#isRunning; await sleep(2 * pauseMs * this.#random.next())) await work();
    };
    this.#watch(loop());
  }

  #startWriter(client: Client, link?: Link): void {
    const [random, history] = [this.#random, this.history];
    const producer = client.producer({ deliveryTimeoutMs: timeoutMs, requestTimeoutMs });
    const seen = new Map<string, Version>();
    this.#repeat(30, async () => {
      // A third of the writes delete, so that keys are often absent again when a late creation arrives.
      const [key, deletes] = [random.pick(keys), random.chance(1 / 3)];
      let fault: LinkFault | undefined = link && random.chance(0.5) ? random.pick(linkFaults) : undefined;
      const beforeWrite = () => {
        link?.arm(fault);
        // The client's timeout passes first in some cases.
        if (fault === 'late response') setTimeout(() => link?.release(), random.pick([100, 100, 100, requestTimeoutMs + 200]));
        fault = undefined;
      };
      let write: Operation;
      if (random.chance(0.5)) write = await history.update(client, key, { deletes, beforeWrite, timeoutMs });
      else {
        const version = random.chance(0.7) ? await history.get(client, key) : seen.get(key);
        if (version === 'failed') return;
        beforeWrite();
        write = await history.sendIf(producer, key, version, deletes && version !== undefined);
      }
      const { outcome, value, offset } = write;
      if (outcome === 'ok') seen.set(key, value === absent || offset === undefined ? undefined : { value, offset });
      link?.arm(undefined);
      if (link) await sleep(random.pick([0, 20, 200])).then(link.release);
    });
  }

  /** Writes 4,000 other keys again and again, so that leaders with little memory keep forgetting the contended ones. */
  async startCrowd(): Promise<void> {
    const client = await this.#connect(this.#cluster.gateways, { requestTimeoutMs: timeoutMs });
    await client.admin.createTopic('crowd', { partitions: 16, replicationFactor: 3, configs: stateConfigs });
    const producer = client.producer({ deliveryTimeoutMs: timeoutMs, requestTimeoutMs });
    this.#repeat(100, () => {
      const some = Array.from({ length: 200 }, () => `${this.#random.between(0, 3999)}`);
      // A leader keeps the keys only of a partition that it is asked about.
      const reads = some.slice(0, 16).map((key) => client.get('crowd', key));
      return Promise.allSettled([...reads, ...some.map((key) => producer.send({ topic: 'crowd', key, value: key }))]);
    });
  }

  /** Without retries, kafkajs writes each record at most once. */
  async #startKafkaWriter(): Promise<void> {
    const { Kafka, logLevel, Partitioners } = createRequire(join(await installedPackages('clients'), 'package.json'))('kafkajs');
    const settings = { logLevel: logLevel.NOTHING, retry: { retries: 0 }, requestTimeout: 8000, enforceRequestTimeout: true };
    const kafka = new Kafka({ brokers: this.#cluster.kafkaAddresses, ...settings });
    const newProducer = () => kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner, retry: { retries: 0 } });
    let producer = newProducer();
    onTestFinished(() => producer.disconnect());
    this.#repeat(50, async () => {
      const key = this.#random.pick(keys);
      try {
        await producer.connect();
      } catch {
        return;
      }
      const { outcome } = await this.history.writePlain(key, this.#random.chance(0.2), async (value, id) => {
        const [{ baseOffset }] = await producer.send({ topic, acks: -1, messages: [{ key, value, headers: { id } }] });
        return Number(baseOffset);
      });
      if (outcome === 'ok') return;
      producer.disconnect().catch(() => undefined);
      producer = newProducer();
      // Each uncertain write can double the checker's work, so this client waits until the others are served again.
      await this.progress(['update', 'conditional'], 1);
    });
  }

  /** Waits until each key has had `count` new successful writes of these kinds. */
  async progress(kinds: readonly Operation['kind'][] = ['update', 'conditional'], count = 10): Promise<void> {
    const sinceMs = performance.now();
    const waitingKeys = () => {
      const served = this.history.operations.filter(
        ({ kind, outcome, startMs }) => startMs > sinceMs && outcome === 'ok' && kinds.includes(kind),
      );
      const isWaiting = (key: string) => served.filter((each) => each.key === key).length < count;
      return this.#isRunning && this.#errors.length === 0 ? keys.filter(isWaiting) : [];
    };
    while (waitingKeys().length > 0 && performance.now() < sinceMs + patience.timeout) await sleep(patience.interval);
    if (this.#errors.length > 0) throw this.#errors[0];
    expect(waitingKeys(), 'the keys whose writers make no progress').toEqual([]);
  }

  async #partitions() {
    return (await this.#admin.describeTopic(topic)).partitions;
  }

  async #untilInSync(): Promise<void> {
    const sizes = async () => (await this.#partitions()).flatMap((each) => [each.replicas.length, each.inSyncReplicas.length]);
    await expect.poll(sizes, patience).toEqual([3, 3, 3, 3]);
  }

  /**
   * Applies a fault to a leader, to the controller, or to a node that leads nothing and so only serves its clients. The fault lasts
   * until the other nodes have served writes to every key.
   */
  async endure(role: 'leader' | 'controller' | 'gateway', inject: (nodeId: number) => Promise<Heal>): Promise<void> {
    const leaders = (await this.#partitions()).map(({ leaderId }) => leaderId);
    const candidates = this.#cluster.nodeIds.filter((nodeId) => leaders.includes(nodeId) === (role === 'leader'));
    const { controllerId } = await this.#admin.describeCluster();
    const heal = await inject(role === 'controller' ? (controllerId as number) : this.#random.pick(candidates as [number]));
    await this.progress();
    await heal();
    await this.#untilInSync();
    await this.progress(['plain'], 1);
  }

  readonly kill = async (nodeId: number): Promise<Heal> => {
    await this.#cluster.node(nodeId).kill('SIGKILL');
    return () => this.#cluster.start(nodeId);
  };

  readonly freeze = async (nodeId: number): Promise<Heal> => {
    const { pid } = this.#cluster.node(nodeId);
    await freeze(pid);
    return () => process.kill(pid, 'SIGCONT');
  };

  /** Replaces the leader of each partition with the node that has no replica of it. */
  async reassign(): Promise<void> {
    const partitions = (await this.#partitions()).map(({ partition, replicas, leaderId }) => {
      const others = this.#cluster.nodeIds.filter((nodeId) => !replicas.includes(nodeId));
      return { topic, partition, replicas: [...others, ...replicas.filter((nodeId) => nodeId !== leaderId)] };
    });
    await this.#admin.startReassignments({ partitions });
    await expect.poll(() => this.#partitions(), patience).toMatchObject(partitions.map(({ replicas }) => ({ replicas })));
    await this.#untilInSync();
    await this.progress();
  }

  /** Moves every replica to the other shard of its node. */
  async moveShards(): Promise<void> {
    const shards = async () => (await this.#admin.describeShards({ topic })).replicas;
    const moves = (await shards()).map((replica) => ({ ...replica, shard: 1 - replica.shard }));
    await this.#admin.moveToShards({ moves });
    await expect.poll(shards, patience).toEqual(moves);
    await this.progress();
  }

  /** Stops the clients, reads every key once more, and returns what each of the two checks has found. */
  async finish(name: string) {
    this.#isRunning = false;
    await Promise.all(this.#loops);
    if (this.#errors.length > 0) throw this.#errors[0];
    const client = await this.#connect(this.#cluster.gateways, { requestTimeoutMs: timeoutMs });
    for (const key of keys) expect(await this.history.get(client, key)).not.toBe('failed');
    const { operations } = this.history;
    const logViolations = findLogViolations(operations, await this.history.readLog(client));
    return { porcupine: await findNonlinearizable(operations, name), log: logViolations.slice(0, 5) };
  }

  /** The counts of the operations, their errors and the links' faults. */
  counts(): Readonly<Record<string, number>> {
    const hits = linkFaults.map((fault) => [fault, this.#links.reduce((sum, { counts }) => sum + counts[fault], 0)]);
    const uncertain = this.history.operations.filter(({ outcome }) => outcome === 'uncertain').length;
    return { ...this.history.counts(), ...this.history.errors, ...Object.fromEntries(hits), uncertain };
  }

  /** Waits until each kind of event has occurred `count` times. A history without them would prove little. */
  async untilEachOccurred(count: number): Promise<void> {
    const writes = ['plain', 'conditional', 'update'].flatMap((kind) => [`${kind} ok`, `${kind} deletion ok`]);
    const others = ['read ok', 'conditional creation ok', 'conditional conflict', 'conditional creation conflict'];
    const rareIn = (counts: Readonly<Record<string, number>>) =>
      [...writes, ...others, ...linkFaults].filter((name) => (counts[name] ?? 0) < count);
    await expect.poll(() => rareIn(this.counts()), patience).toEqual([]);
  }
}
