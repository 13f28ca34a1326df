// The simulated load. Unchanged SDK clients produce, consume, read by key, share a group and run transactions, and the Kafka
// client of `millrace load` produces, consumes and runs classic transactions. The real campaign's checkers receive what they see.

import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, connect, text } from '@millrace/client';
import { read } from '@millrace/client/low-level';
import type { Writer } from '../../ts/load/driver.js';
import { KafkaDriver } from '../../ts/load/kafka-driver.js';
import { requestTimeoutMs as kafkaTimeoutMs } from '../../ts/load/kafka-session.js';
import { History } from '../fault/cluster/history.mjs';
import { Random } from '../fault/crash/kill/random.mjs';
import { TransactionLoad } from '../support/transactions/load.mjs';
import { connectSdkTransactor } from '../support/transactions/sdk-commands.mjs';
import type { Transactor } from '../support/transactions/workload.mjs';
import { startAccess } from './access.js';
import { Backups } from './backups.js';
import { startChanges } from './changes.js';
import { connectClassicTransactor } from './classic-transactor.js';
import { KeyReaders } from './key-readers.js';
import { kafkaSettings, sdkLogin } from './logins.js';
import { LossyTopic } from './lossy-topics.js';
import { startMirrors } from './mirrors.js';
import type { SimulatedNode } from './nodes.js';
import { oneOf, type Plan } from './plan.mjs';
import type { Report } from './report.js';
import { startRoundTrips } from './round-trips.js';
import { network } from './runtime/network.js';
import { Process, scheduler } from './runtime/scheduler.js';
import { startSchedule } from './scheduled-jobs.js';
import { startSchemas } from './schemas.js';
import { startQueue, startRequests } from './services.js';
import { TieredTopic } from './tiered-topic.js';
import { startUpdates } from './updates.js';
import { patienceMs, type Workload, type WorkloadContext } from './workload.js';

const workloadStarters = {
  tiering: (context: WorkloadContext) => new TieredTopic(context).start(),
  backups: (context: WorkloadContext) => new Backups(context).start(),
  access: startAccess,
  queue: startQueue,
  requests: startRequests,
  schemas: startSchemas,
  'mirror-in': (context: WorkloadContext) => startMirrors('in', context),
  'mirror-out': (context: WorkloadContext) => startMirrors('out', context),
  updates: startUpdates,
  schedule: startSchedule,
  changes: startChanges,
  'round-trips': startRoundTrips,
  'acks-1': (context: WorkloadContext) => new LossyTopic('acks-1', context).start(),
  unclean: (context: WorkloadContext) => new LossyTopic('unclean', context).start(),
};

/** A client with direct connections talks to each leader. One without them makes its node proxy. */
const clientOptions = { direct: { directConnections: true }, proxied: { directConnections: false } } as const;
const clientNames = Object.keys(clientOptions) as (keyof typeof clientOptions)[];

/** Every record has this key, so a consumer that filters by it must get them all. */
const key = 'key';
const consumerNames = [...clientNames, ...clientNames.map((name) => `${name}-filtered`), 'kafka'];

interface Partition {
  readonly topic: string;
  readonly partition: number;
}

interface ProgressCheck {
  /** The time that this kind of client needs for its own pauses and timeouts, once the cluster serves it again. */
  readonly ownSeconds: number;
  findWaiting(): string | undefined;
}

/** Sends a record, and resolves with its offset, or with -1 if the client does not report it. */
type Send = (target: Partition, value: string) => Promise<number>;

const nameOf = ({ topic, partition }: Partition) => `${topic}-${partition}`;

/** A transactional client in a process of its own, so that it can be killed. */
class SimulatedTransactor implements Transactor {
  readonly #process: Process;
  readonly #connect: () => ReturnType<typeof connectSdkTransactor>;
  readonly #pauseMs: number;
  readonly #onEnding: () => void;
  #commands: ReturnType<typeof connectSdkTransactor> | undefined;
  #rejectCall: (error: unknown) => void = () => undefined;

  constructor(connect: () => ReturnType<typeof connectSdkTransactor>, seed: number, pauseMs: number, onEnding: () => void) {
    this.#process = new Process('transactor', scheduler.main.host, seed);
    this.#connect = connect;
    this.#pauseMs = pauseMs;
    this.#onEnding = onEnding;
  }

  get hasExited(): boolean {
    return !this.#process.isAlive;
  }

  call(name: string, args: object = {}): Promise<never> {
    return new Promise((resolve, reject) => {
      this.#rejectCall = reject;
      if (this.hasExited) return reject(new Error('the client has been killed'));
      if (name === 'commit' || name === 'abort') this.#onEnding();
      this.#process.after(name === 'begin' ? this.#pauseMs : 0, () => {
        this.#commands ??= this.#connect();
        this.#commands
          .then((commands) => commands[name]?.(args))
          .then(
            (result) => scheduler.main.after(0, () => resolve(result as never)),
            (error) => scheduler.main.after(0, () => reject(error)),
          );
      });
    });
  }

  async kill(): Promise<void> {
    this.#process.end();
    this.#rejectCall(new Error('the client has been killed'));
  }
}

export class Clients {
  readonly history: History;
  readonly transactions: TransactionLoad | undefined;
  readonly partitions: readonly Partition[];
  readonly keyReaders: KeyReaders;
  readonly workloads: Workload[] = [];
  readonly #plan: Plan;
  readonly #nodes: readonly SimulatedNode[];
  readonly #report: Report;
  readonly #random: Random;
  /** When each producer sent its last acknowledged record, for each partition. */
  readonly #servedMs = new Map<string, number>();
  /** The offset of each producer's last acknowledged record in each partition. */
  readonly #ackedOffsets = new Map<Send, Map<string, number>>();
  /** The values of each partition whose deletion has been requested. */
  readonly #deleted = new Map<string, readonly string[]>();
  readonly #riskyRequestWaiters: (() => void)[] = [];
  #deleter: Promise<Client> | undefined;
  #unacknowledgedCount = 0;
  #isProducing = true;
  /** When the latest progress checks began. */
  #checkedSinceMs = 0;
  /** The producer of `streamLargeRecords`, and the number of its next record. */
  #stream: { readonly send: Send; sequence: number } | undefined;

  constructor(plan: Plan, nodes: readonly SimulatedNode[], report: Report) {
    [this.#plan, this.#nodes, this.#report, this.#random] = [plan, nodes, report, new Random(plan.seed + 1)];
    this.partitions = plan.topics.flatMap(({ topic, partitions: length }) =>
      Array.from({ length }, (_, partition) => ({ topic, partition })),
    );
    this.keyReaders = new KeyReaders(new Random(plan.seed + 2), report);
    this.history = new History(this.partitions.map(nameOf), report.onViolation);
    // Only failures are worth a line of the timeline.
    const log = (line: string) => line.includes('failed') && report.note('clients', line);
    this.transactions = plan.load.transactorsCount === 0 ? undefined : new TransactionLoad(report.onViolation, log);
  }

  /** The gateways, starting with a random one. */
  get #addresses(): readonly string[] {
    const addresses = this.#nodes.map((node) => node.address('gateway'));
    return [...addresses.splice(this.#random.between(0, addresses.length - 1)), ...addresses];
  }

  connect(options: object = {}): Promise<Client> {
    return connect(this.#addresses, { connectTimeoutMs: patienceMs, ...sdkLogin(this.#plan), ...options });
  }

  async start(remote: SimulatedNode): Promise<void> {
    const { topics, load, seed } = this.#plan;
    const admin = await this.connect();
    const replicationFactor = Math.min(3, this.#nodes.length);
    for (const { topic, ...rest } of topics) await admin.admin.createTopic(topic, { ...rest, replicationFactor });
    await this.keyReaders.createTopic(admin, replicationFactor, seed % 4 < 2);
    const [login, kafka] = [sdkLogin(this.#plan), kafkaSettings(this.#plan, this.#nodes)];
    const onRiskyRequest = () => this.#riskyRequestWaiters.splice(0).forEach((resolve) => void resolve());
    const transactors = Array.from({ length: load.transactorsCount }, (_, index) => {
      const isClassic = (seed + index) % 2 === 1;
      const connect = () =>
        isClassic ? connectClassicTransactor(this.#addresses, login, kafka) : connectSdkTransactor(this.#addresses, login);
      const open = () =>
        new SimulatedTransactor(connect, this.#random.between(0, 2 ** 31), load.transactionPauseMs, onRiskyRequest);
      return [isClassic ? 'classic-transactor' : 'sdk-transactor', open];
    });
    await this.transactions?.start(admin, Object.fromEntries(transactors), seed);
    await admin.close();
    const watch = (name: string, task: Promise<unknown>) =>
      task.catch((error) => this.#report.onViolation('client-error', `${name}: ${error?.stack ?? error}`));
    const clients: Client[] = [];
    for (const name of clientNames) {
      const client = await this.connect({ clientId: name, ...clientOptions[name] });
      clients.push(client);
      // A short timeout makes the producer resend what may have been stored.
      const producer = client.producer({ deliveryTimeoutMs: patienceMs, requestTimeoutMs: 4000 });
      const send: Send = async (target, value) => (await producer.send({ ...target, key, value })).offset ?? -1;
      this.#stream ??= { send, sequence: 0 };
      for (const task of [this.#produce(name, send), this.#consume(name, client), this.#joinGroup(`${name}-member`, client)])
        void watch(name, task);
      void watch(name, this.#consume(`${name}-filtered`, client, { filter: { keys: [key] } }));
      void watch(name, this.keyReaders.read(name, client));
      if (name === 'direct')
        void watch(
          name,
          this.keyReaders.produce(client, patienceMs, () => this.#isProducing),
        );
    }
    void watch('kafka', this.#produce('kafka', await this.#startKafkaClient()));
    if (load.hasSingleNodeReaders)
      for (const node of this.#nodes) void watch(`reader of node ${node.id}`, this.keyReaders.readFrom(node, login));
    const context: WorkloadContext = {
      plan: this.#plan,
      nodes: this.#nodes,
      remote,
      login,
      kafka,
      random: new Random(seed + 3),
      report: this.#report,
      clients: clients as [Client, Client],
      connect: (options) => this.connect(options),
      isProducing: () => this.#isProducing,
      watch,
      onRiskyRequest,
    };
    for (const name of load.workloads) this.workloads.push(await workloadStarters[name](context));
  }

  /** Returns a check for each kind of client, which passes once it has completed work that began after this call. */
  progressChecks(healthyNodes: readonly SimulatedNode[]): ProgressCheck[] {
    const sinceMs = performance.now();
    this.#checkedSinceMs = sinceMs;
    let ends: ReadonlyMap<string, number> | undefined;
    const findWaitingConsumer = () => {
      const producer = this.#findWaitingProducer(sinceMs);
      if (producer === undefined) ends ??= this.history.ends();
      return ends === undefined ? producer : this.findLaggingConsumer(ends);
    };
    // Only its request timeout tells the Kafka client that it cannot reach a node.
    const kafkaSeconds = this.#nodes.every(({ host }) => network.isIntact(host, scheduler.main.host)) ? 0 : kafkaTimeoutMs / 1000;
    return [
      // A request timeout of 4 s, and a pause of 2 s.
      { ownSeconds: 6 + kafkaSeconds, findWaiting: () => this.#findWaitingProducer(sinceMs) },
      // The producers' time, a session timeout of 6 s, a heartbeat and a commit.
      { ownSeconds: 14 + kafkaSeconds, findWaiting: findWaitingConsumer },
      // A transaction timeout of 8 s, and several transactions with pauses of 1.5 s, because a quarter of them abort.
      { ownSeconds: 20, findWaiting: () => this.transactions?.findStuck(sinceMs) },
      // A request timeout of up to 5 s, a session timeout of 4 s, and a pause of 2 s.
      { ownSeconds: 11, findWaiting: () => this.keyReaders.findWaiting(sinceMs, healthyNodes) },
      ...this.workloads.map(({ progress }) => ({ ownSeconds: 11, findWaiting: () => progress.findWaiting(sinceMs) })),
    ];
  }

  /** Starts a consumer on the Kafka protocol, and returns its producer. */
  async #startKafkaClient(): Promise<Send> {
    const onFailure = (message: string) => this.history.record({ kind: 'error', client: 'kafka', message });
    const driver = new KafkaDriver(kafkaSettings(this.#plan, this.#nodes), { onFailure, onNote: () => undefined });
    const writers = new Map<string, Writer>();
    for (const { topic, partitions: length } of this.#plan.topics) {
      writers.set(topic, await driver.openWriter(topic, length));
      await driver.openReader(
        { topic, partitions: Array.from({ length }, (_, index) => index) },
        (bytes, from, end, partition, offset) =>
          this.#onRead('kafka', { topic, partition, offset, value: Buffer.from(bytes.subarray(from, end)).toString() }),
      );
    }
    return ({ topic, partition }, value) => {
      const writer = writers.get(topic) as Writer;
      const batch = writer.newBatch(value.length);
      batch.append(Date.now(), Buffer.from(key), Buffer.from(value));
      return new Promise((resolve) => writer.send(partition, batch, (baseOffset) => resolve(baseOffset ?? -1)));
    };
  }

  /** Describes a producer that has not been served by every partition since a time. */
  #findWaitingProducer(sinceMs: number): string | undefined {
    const waiting = [...this.#servedMs].find(([, sentMs]) => sentMs < sinceMs);
    return waiting && `no recent acknowledgement for ${waiting[0]}`;
  }

  findLaggingConsumer(ends: ReadonlyMap<string, number>): string | undefined {
    return this.history.findLagging(ends, consumerNames, true);
  }

  /**
   * Resolves when a client next sends an EndTxn, a config change or an admin's offset commit, before the node has received it.
   * The `late-bytes` fault then delays that request, to check that it cannot end a later transaction or overwrite a newer value.
   */
  untilRiskyRequest(): Promise<void> {
    return new Promise((resolve) => this.#riskyRequestWaiters.push(resolve));
  }

  /** Starts a new group, and describes it until it has read and committed a record. It needs no producer to be served. */
  startNewGroup(): () => string | undefined {
    const group = `drain-${Math.floor(performance.now())}`;
    let obstacle: string | undefined = `the new group ${group} has not read and committed`;
    // If DeleteRecords has emptied the usual topic, the group reads one whose records are never deleted.
    const hasRecords = [...this.history.ends()].some(([name, end]) => name.startsWith('plain-') && end > this.deletedBelow(name));
    const drain = async () => {
      const client = await this.connect();
      const member = client.consumer({ group, topics: [hasRecords ? 'plain' : 'keyed'], from: 'beginning', autoCommit: false });
      try {
        for await (const { topic, partition, offset } of member) {
          await member.commit([{ topic, partition, offset: offset + 1 }]);
          obstacle = undefined;
          break;
        }
      } finally {
        await client.close();
      }
    };
    drain().catch((error) => {
      obstacle &&= `the new group ${group} has failed: ${error}`;
    });
    return () => obstacle;
  }

  /**
   * Sends large records to the last partition until the returned function is called. Only such a stream causes direct appends.
   */
  streamLargeRecords(): () => void {
    const [stream, target] = [this.#stream, this.partitions.at(-1) as Partition];
    const timer = setInterval(() => stream && this.#send('stream', stream.send, target, stream.sequence++, 400_000), 50);
    return () => clearInterval(timer);
  }

  /** Asks each partition to delete the records that no client needs any more. The requests may fail. */
  async deleteConsumedRecords(): Promise<void> {
    this.#deleter ??= this.connect();
    const { admin } = await this.#deleter;
    for (const target of this.partitions) {
      const values = this.history.consumedValues(nameOf(target), consumerNames);
      if (values.length <= (this.#deleted.get(nameOf(target))?.length ?? 0)) continue;
      this.#deleted.set(nameOf(target), values);
      admin.deleteRecords(target.topic, target.partition, values.length).catch(() => undefined);
    }
  }

  /** The offset below which a client has asked to delete the partition's records. */
  deletedBelow(name: string): number {
    return this.#deleted.get(name)?.length ?? 0;
  }

  /** Stops the producers. Describes them until all their records are acknowledged. */
  stopProducing(): string | undefined {
    this.#isProducing = false;
    return this.#unacknowledgedCount === 0 ? undefined : `${this.#unacknowledgedCount} records are not acknowledged`;
  }

  /** Reads every partition with a new client, and checks the history against that. */
  async checkLogs(): Promise<void> {
    const client = await this.connect();
    for (const partition of this.partitions) {
      const log = [...(this.#deleted.get(nameOf(partition)) ?? [])];
      let next: number | undefined;
      for await (const { offset, value } of read(client, { ...partition, from: 'beginning' })) {
        const expected = next ?? Math.min(offset, log.length);
        if (offset !== expected) this.#report.onViolation('log-gap', `${nameOf(partition)} has ${offset} instead of ${expected}`);
        next = offset + 1;
        log[offset] = Buffer.from(value?.subarray(0, value.indexOf(0x20)) ?? []).toString();
      }
      this.history.checkAgainst(nameOf(partition), log);
    }
    await client.close();
  }

  async #produce(name: string, send: Send): Promise<void> {
    const { pauseMs, largeShare } = this.#plan.load;
    const random = new Random(this.#random.between(0, 2 ** 31));
    for (const partition of this.partitions) this.#servedMs.set(`${name} in ${nameOf(partition)}`, -1);
    let checkedSinceMs = 0;
    for (let sequence = 0; this.#isProducing; await sleep(2 * pauseMs * random.next())) {
      // A progress check must not wait until chance has picked every partition.
      if (checkedSinceMs < this.#checkedSinceMs)
        for (const target of this.partitions) void this.#send(name, send, target, sequence++, 100);
      checkedSinceMs = this.#checkedSinceMs;
      for (let count = random.pick([1, 1, 2, 8]); count > 0; count--) {
        const size = random.chance(largeShare) ? random.pick([5000, 70_000]) : 100;
        void this.#send(name, send, oneOf(random, this.partitions), sequence++, size);
      }
    }
  }

  async #send(client: string, send: Send, target: Partition, sequence: number, size: number): Promise<void> {
    const [partition, value, sentMs] = [nameOf(target), `${client}:${sequence}`, performance.now()];
    const ackedOffsets = this.#ackedOffsets.get(send) ?? new Map<string, number>();
    this.#ackedOffsets.set(send, ackedOffsets);
    this.#unacknowledgedCount += 1;
    try {
      const offset = await send(target, value.padEnd(size));
      ackedOffsets.set(partition, Math.max(offset, ackedOffsets.get(partition) ?? -1));
      if (this.#servedMs.has(`${client} in ${partition}`)) this.#servedMs.set(`${client} in ${partition}`, sentMs);
      this.history.record({ kind: 'ack', client, partition, offset, value, sentMs, ackedMs: performance.now() });
    } catch (error) {
      const { unknownProducers, controlPlane } = this.#report;
      if (unknownProducers.explains(error, target, ackedOffsets.get(partition) ?? -1, controlPlane.latestImage))
        this.#report.note('clients', `${value} is uncertain, because the leader of ${partition} has never seen its producer`);
      else this.history.record({ kind: 'fail', client, message: String(error) });
    }
    this.#unacknowledgedCount -= 1;
  }

  #consumerOptions(name: string) {
    return {
      topics: this.#plan.topics.map(({ topic }) => topic),
      from: 'beginning',
      valueDeserializer: text.deserialize,
      onEvent: (event: { readonly type: string }) => {
        // The consumer subscribes to a failed partition again by itself.
        if (event.type !== 'partition-failed')
          this.history.record({ kind: 'error', client: name, message: JSON.stringify(event) });
      },
    } as const;
  }

  #onRead(client: string, record: Partition & { readonly offset: number; readonly value: string | null }): void {
    const value = record.value?.slice(0, record.value.indexOf(' ')) ?? '';
    this.history.record({ kind: 'read', client, partition: nameOf(record), offset: record.offset, value });
  }

  async #consume(name: string, client: Client, options = {}): Promise<void> {
    for await (const record of client.consumer({ ...this.#consumerOptions(name), ...options })) this.#onRead(name, record);
  }

  /** Reads and commits as a member of the group, and regularly leaves and rejoins it. */
  async #joinGroup(name: string, client: Client): Promise<never> {
    const random = new Random(this.#random.between(0, 2 ** 31));
    // A commit that failed may have been stored. The partition's next owner then has nothing to commit.
    let hasFailedCommit = false;
    const fetchOffsets = async () => {
      for (const [topic, positions] of await client.admin.fetchOffsets('readers'))
        for (const [partition, { offset }] of positions) this.history.onFetchedOffset(nameOf({ topic, partition }), offset);
      hasFailedCommit = false;
    };
    for (;;) {
      const uncommitted = new Map<string, Partition & { readonly offset: number }>();
      const member = client.consumer({
        ...this.#consumerOptions(name),
        group: 'readers',
        autoCommit: false,
        onPartitionsAssigned: (partitions) => {
          for (const partition of partitions.map(nameOf))
            this.history.record({ kind: 'assign', client: name, partition, atMs: performance.now() });
        },
        onPartitionsRevoked: (partitions) => {
          for (const partition of partitions) uncommitted.delete(nameOf(partition));
        },
      });
      const reading = (async () => {
        for await (const record of member) {
          this.#onRead(name, record);
          uncommitted.set(nameOf(record), { topic: record.topic, partition: record.partition, offset: record.offset + 1 });
        }
      })();
      const commit = async () => {
        const [offsets, sentMs] = [[...uncommitted.values()], performance.now()];
        const ackedMs = await member.commit(offsets).then(
          () => performance.now(),
          () => -1,
        );
        hasFailedCommit ||= ackedMs < 0;
        for (const committed of offsets) {
          const partition = nameOf(committed);
          this.history.record({ kind: 'commit', client: name, partition, offset: committed.offset, sentMs, ackedMs });
          if (ackedMs >= 0 && uncommitted.get(partition) === committed) uncommitted.delete(partition);
        }
      };
      for (let count = random.between(5, 60); count > 0; count--) {
        await Promise.race([sleep(500), reading]);
        if (uncommitted.size > 0) await commit();
        else if (hasFailedCommit) void fetchOffsets().catch(() => undefined);
      }
      await member.close();
      await reading;
    }
  }
}
