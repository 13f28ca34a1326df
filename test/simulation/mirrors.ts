// Mirrors between the simulated cluster and a second one, the remote node. One link or one aggregate runs throughout. Further links
// are created and promoted one after another, so that faults hit every step of a promotion.

import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, connect, MillraceError, text } from '@millrace/client';
import * as lowLevel from '@millrace/client/low-level';
import { type MirrorMode, mirrorModes } from '@millrace/protocol/admin/mirror';
import { wholeBatchesOf } from '@millrace/protocol/records/batches';
import type { SafetyChecker } from '../support/control-plane/safety.js';
import { openCheckedStream, type Write } from './live-tables.js';
import type { SimulatedNode } from './nodes.js';
import { Progress, patienceMs, type Workload, type WorkloadContext } from './workload.js';

const partitions = [0, 1];
const valueDeserializer = text.deserialize;
const requestTimeoutMs = 4000;
const uncommitted = { isolation: 'read_uncommitted' } as const;

interface Sites extends WorkloadContext {
  readonly source: Client;
  readonly destination: Client;
  /** A client of the destination with the default timeout. A status takes 5 s or more while the source does not respond. */
  readonly operator: Client;
  readonly bootstrap: readonly string[];
  /** Has the destination's latest metadata. */
  readonly controlPlane: SafetyChecker;
}

/** With `in`, the cluster under test is the destination, and with `out` the source. */
export async function startMirrors(direction: 'in' | 'out', context: WorkloadContext): Promise<Workload> {
  const { nodes, remote, random, report, isProducing, watch } = context;
  remote.start();
  const near = await context.connect({ clientId: 'mirror client', requestTimeoutMs });
  const far = await connect(remote.address('gateway'), { connectTimeoutMs: patienceMs, requestTimeoutMs });
  const operator = await (direction === 'in' ? context.connect() : connect(remote.address('gateway')));
  const kafkaOf = (brokers: readonly SimulatedNode[]) => brokers.map((node) => node.address('kafka'));
  const sites: Sites =
    direction === 'in'
      ? { ...context, operator, source: far, destination: near, bootstrap: kafkaOf([remote]), controlPlane: report.controlPlane }
      : { ...context, operator, source: near, destination: far, bootstrap: kafkaOf(nodes), controlPlane: remote.controlPlane };
  const progress = new Progress();
  const counts = { 'mirrored records': 0, 'planned promotions': 0, 'forced promotions': 0 };
  const unfinished = new Set<Mirror>();

  const runThroughout = async (mirror: Mirror) => {
    unfinished.add(mirror);
    await mirror.start();
    const consumed = mirror.consume(progress);
    // A source leader that is cut off from its cluster makes a copy look current for longer, as docs/operating/mirroring.md says.
    if (direction === 'in') mirror.checkLiveStream();
    const finish = async () => {
      while (isProducing()) await sleep(500);
      await mirror.stopWriting();
      await mirror.awaitNoLag();
      await mirror.checkComplete(consumed);
      counts['mirrored records'] += consumed.flat().length;
      unfinished.delete(mirror);
    };
    watch(mirror.name, finish());
  };

  const promoteInTurn = async () => {
    for (let count = 0; isProducing(); count++) {
      const [mirror, isForced] = [new Mirror(`promoted-${count}`, 'link', sites), random.chance(0.6)];
      unfinished.add(mirror);
      await mirror.start();
      await sleep(random.between(1000, 8000));
      if (random.chance(0.5)) await mirror.interrupt();
      await (isForced ? mirror.promoteByForce() : mirror.promoteAsPlanned());
      counts[isForced ? 'forced promotions' : 'planned promotions'] += 1;
      unfinished.delete(mirror);
      await sleep(random.between(0, 8000));
    }
  };

  const lasting = new Mirror('mirrored', random.pick(mirrorModes), sites);
  await runThroughout(lasting);
  watch('mirror operator', promoteInTurn());
  const findUnfinished = () => [...unfinished].map(({ name, obstacle }) => `the mirror ${name}: ${obstacle}`)[0];
  return { progress, topics: [lasting.name], hasTransactions: true, counts: () => counts, findUnfinished };
}

/** One mirror, with the clients that write at its source. Its topic, group and transactional ID have its name. */
class Mirror {
  readonly name: string;
  /** What the mirror's operator has last waited for. */
  obstacle = 'its writers have not stopped';
  readonly #mode: MirrorMode;
  readonly #sites: Sites;
  /** When each value was sent. */
  readonly #sentMs = new Map<string | null, number>();
  /** The acknowledged records outside of transactions, by partition. */
  readonly #writes = new Map(partitions.map((partition) => [`${partition}`, [] as Write[]]));
  #isWriting = true;
  #writers: Promise<unknown> | undefined;

  constructor(name: string, mode: MirrorMode, sites: Sites) {
    [this.name, this.#mode, this.#sites] = [name, mode, sites];
  }

  /** Resolves once both partitions are being copied. */
  async start(): Promise<void> {
    const { source, destination, watch } = this.#sites;
    await this.#retry(() => source.admin.ensureTopic(this.name, { partitions: partitions.length }));
    this.#writers = Promise.all([this.#produce(), this.#transact()]);
    watch(`writer of ${this.name}`, this.#writers);
    await this.#until(async () => {
      await this.#keepRunning();
      return (await this.#endsAt(destination)).includes(0) ? 'a partition is still empty' : undefined;
    });
    if (this.#mode === 'link') watch(`group of ${this.name}`, this.#watchGroup());
  }

  async stopWriting(): Promise<void> {
    this.#isWriting = false;
    await this.#writers;
  }

  /** Starts a `read_committed` consumer of the copy, and returns the growing lists of its records. */
  consume(progress: Progress): readonly string[][] {
    const consumed = partitions.map((): string[] => []);
    const nameOf = (partition: number) => `record copied to ${this.name}-${partition}`;
    for (const partition of partitions) progress.expect(nameOf(partition));
    const read = async () => {
      for await (const record of this.#sites.destination.consumer({
        topics: [this.name],
        from: 'beginning',
        valueDeserializer,
      })) {
        if (record.value?.startsWith('aborted')) this.#fail(`a consumer of the copy got "${record.value}"`);
        consumed[record.partition]?.push(this.#describe(record));
        progress.complete(nameOf(record.partition), this.#sentMs.get(record.value) ?? -1);
      }
    };
    this.#sites.watch(`consumer of ${this.name}`, read());
    return consumed;
  }

  /** A stream of a link's copy is live only while it has the source's writes. */
  checkLiveStream(): void {
    const { destination, report } = this.#sites;
    if (this.#mode !== 'link') return;
    openCheckedStream(
      destination,
      { topic: this.name, limit: 100, isWhole: true },
      ({ partition, offset }) => [`${partition}`, offset],
      { name: `the reader of ${this.name}`, intervalMs: 0, writes: this.#writes, report },
    );
  }

  /** Pauses or deletes the mirror for a while. The request may fail, or take effect late. */
  async interrupt(): Promise<void> {
    const { destination, random } = this.#sites;
    const change = random.pick([destination.admin.pauseMirror, destination.admin.deleteMirror]);
    await change({ mirror: this.name }).catch(() => undefined);
    await sleep(random.between(0, 2000));
  }

  awaitNoLag(): Promise<void> {
    return this.#until(async () => {
      const [open] = (
        await Promise.all(partitions.map((each) => this.#sites.source.admin.listOpenTransactions(this.name, each)))
      ).flat();
      if (open !== undefined) return 'a transaction is open at the source';
      const status = await this.#sites.operator.admin.describeMirror({ mirror: this.name });
      const isBehind = status.cutOver?.obstacles.some(({ reason }) => reason === 'group-offsets');
      return status.lag === 0 && !isBehind ? undefined : JSON.stringify(status);
    });
  }

  /** The copy must have all that the source has. `consumed` is what a consumer got while it was being written. */
  async checkComplete(consumed?: readonly string[][]): Promise<void> {
    const { source, destination } = this.#sites;
    for (const partition of partitions) {
      const records = await this.#records(source, partition);
      this.#compare(`the records of partition ${partition}`, await this.#records(destination, partition), records);
      const seen = consumed?.[partition] ?? records;
      await this.#until(async () => (seen.length < records.length ? 'its consumer is behind' : undefined));
      this.#compare(`the consumed records of partition ${partition}`, seen, records);
      if (this.#mode !== 'link') continue;
      const batches = await this.#batches(source, partition);
      this.#compare(`the batches of partition ${partition}`, await this.#batches(destination, partition), batches);
    }
    if (this.#mode === 'link')
      this.#compare("the group's offsets", await this.#offsets(destination), await this.#offsets(source));
  }

  /** The promotion is requested while the copy may be far behind, and must lose nothing. */
  async promoteAsPlanned(): Promise<void> {
    await this.stopWriting();
    const ends = await this.#promote(false);
    await this.checkComplete();
    await this.#checkWritable(ends);
  }

  /** The source goes on. The copy must be a prefix of it, followed only by the markers that abort its open transactions. */
  async promoteByForce(): Promise<void> {
    const { source, destination } = this.#sites;
    const ends = await this.#promote(true);
    await this.stopWriting();
    for (const partition of partitions) {
      const [copied, batches] = [await this.#batches(destination, partition), await this.#batches(source, partition)];
      const prefix = copied.slice(0, copied.findLastIndex((batch) => !batch.includes('marker')) + 1);
      this.#compare(`the batches of partition ${partition}`, prefix, batches.slice(0, prefix.length));
      const records = await this.#records(destination, partition);
      const committed = await this.#records(source, partition);
      const invented = records.find((record) => !committed.includes(record));
      if (invented !== undefined) this.#fail(`the copy has "${invented}", which the source has not committed`);
    }
    await this.#checkWritable(ends);
  }

  /** Returns the cut-over offsets. */
  async #promote(force: boolean): Promise<readonly number[]> {
    const [{ admin }, mirror] = [this.#sites.operator, this.name];
    this.#sites.report.note('clients', `the mirror ${mirror} is promoted${force ? ' by force' : ''}`);
    await this.#until(async () => {
      const { state, cutOver, problems } = await this.#keepRunning();
      if (state === 'running') await admin.promoteMirror({ mirror, force });
      return state === 'promoted' ? undefined : JSON.stringify({ state, cutOver, problems });
    });
    const topic = [...this.#sites.controlPlane.latestImage.topics.values()].find(({ name }) => name === mirror);
    if (topic?.configs['read.only'] === 'true') this.#fail('it is promoted, but its topic is read-only');
    const failback = await this.#retry(() => admin.planMirrorFailback({ mirror }));
    return failback.partitions.map(({ offset }) => offset);
  }

  /** Creates or resumes the mirror if necessary, and returns its status. */
  async #keepRunning() {
    const [{ operator, bootstrap }, { name }] = [this.#sites, this];
    const status = await operator.admin.describeMirror({ mirror: name }).catch(async (error) => {
      if (error.code !== 'unknown-mirror') throw error;
      const groups = this.#mode === 'link' ? name : undefined;
      await operator.admin.createMirror({ name, mode: this.#mode, topics: name, groups, source: { bootstrap } });
      throw error;
    });
    if (status.state === 'paused') await operator.admin.resumeMirror({ mirror: name });
    return status;
  }

  /** A promoted topic has no open transaction, and takes new records at its cut-over offsets. */
  async #checkWritable(ends: readonly number[]): Promise<void> {
    const [{ destination }, topic] = [this.#sites, this.name];
    await this.#checkGroup();
    const producer = destination.producer({ deliveryTimeoutMs: patienceMs, requestTimeoutMs });
    for (const partition of partitions) {
      const [open] = await this.#retry(() => destination.admin.listOpenTransactions(topic, partition));
      if (open !== undefined) this.#fail(`a transaction at offset ${open.firstOffset} is open after the promotion`);
      // A node that is cut off from the controller learns late that the topic is writable.
      const { offset } = await this.#retry(() => producer.send({ topic, partition, value: 'after the promotion' }));
      if (offset !== ends[partition])
        this.#fail(`partition ${partition} was cut over at ${ends[partition]}, and continues at ${offset}`);
    }
    await producer.close();
  }

  // The clients at the source.

  #newRecord(kind: string, partition: number) {
    const value = `${kind} ${this.#sentMs.size}`;
    this.#sentMs.set(value, performance.now());
    return { topic: this.name, partition, value };
  }

  /** Also commits each record's offset for the group, as a consumer without lag would. */
  async #produce(): Promise<void> {
    const { source, random } = this.#sites;
    const producer = source.producer({ deliveryTimeoutMs: patienceMs, requestTimeoutMs });
    const send = async (partition: number) => {
      const sentWallMs = Date.now();
      const { offset = 0 } = await producer.send(this.#newRecord('plain', partition));
      this.#writes.get(`${partition}`)?.push({ value: offset, ackedMs: performance.now(), sentWallMs });
      return { topic: this.name, partition, offset: offset + 1 };
    };
    for (; this.#isWriting; await sleep(random.between(100, 2000))) {
      const offsets = await Promise.all(partitions.map(send));
      if (this.#mode === 'link') await this.#retry(() => source.admin.commitOffsets(this.name, offsets));
    }
    await producer.close();
  }

  async #transact(): Promise<void> {
    const { source, random } = this.#sites;
    const abort = new Error('aborted on purpose');
    const open = () => source.producer({ transactionalId: this.name, transactionTimeoutMs: 4000, requestTimeoutMs });
    let producer = open();
    for (; this.#isWriting; await sleep(random.between(100, 1200))) {
      const kind = random.pick(['committed', 'aborted']);
      try {
        await producer.transaction(async (tx) => {
          await Promise.all(partitions.map((partition) => tx.send(this.#newRecord(kind, partition))));
          await sleep(random.between(0, 2000));
          if (kind === 'aborted') throw abort;
        });
      } catch (error) {
        if (error === abort) continue;
        if (!(error instanceof MillraceError)) throw error;
        producer.destroy();
        producer = open();
      }
    }
    producer.destroy();
  }

  // Reading both sides.

  async #watchGroup(): Promise<void> {
    for (; this.#isWriting; await sleep(2000)) await this.#checkGroup();
  }

  /** The offsets are read first, and a log's end only grows. */
  async #checkGroup(): Promise<void> {
    const offsets = await this.#offsets(this.#sites.destination);
    const ends = await this.#retry(() => this.#endsAt(this.#sites.destination));
    if (offsets.some((offset, partition) => offset > (ends[partition] as number)))
      this.#fail(`the group is at offsets ${offsets}, but the copy ends at ${ends}`);
  }

  async #offsets({ admin }: Client): Promise<readonly number[]> {
    const offsets = (await this.#retry(() => admin.fetchOffsets(this.name))).get(this.name);
    return partitions.map((partition) => offsets?.get(partition)?.offset ?? -1);
  }

  async #endsAt({ admin }: Client): Promise<readonly number[]> {
    const ends = await admin.listOffsets(this.name, 'end', partitions, uncommitted);
    return Promise.all(ends.map(({ offset, error }) => (error === undefined ? offset : Promise.reject(error))));
  }

  /** The committed records. */
  #records(client: Client, partition: number): Promise<readonly string[]> {
    return this.#retry(async () => {
      const records = [];
      for await (const record of lowLevel.read(client, { topic: this.name, partition, from: 'beginning', valueDeserializer }))
        records.push(this.#describe(record));
      return records;
    });
  }

  /** Only a link keeps the offsets. */
  #describe({ offset, value }: { readonly offset: number; readonly value: string | null }): string {
    return this.#mode === 'link' ? `${value} at ${offset}` : `${value}`;
  }

  /** The offset and the checksum of each batch. The checksum covers all bytes after the leader epoch. */
  #batches(client: Client, partition: number): Promise<readonly string[]> {
    return this.#retry(async () => {
      const [found, end] = [[] as string[], (await this.#endsAt(client))[partition] as number];
      for (let offset = 0; offset < end;) {
        const { batches, nextOffset } = await client.admin.fetchBatches({ topic: this.name, partition, offset });
        for (const { header } of wholeBatchesOf(batches))
          found.push(`${header.isControl ? 'marker' : 'batch'} ${header.crc} at ${header.baseOffset}`);
        if (nextOffset === offset) await sleep(100);
        offset = nextOffset;
      }
      return found;
    });
  }

  #compare<T>(subject: string, copy: readonly T[], source: readonly T[]): void {
    const at = (copy.length > source.length ? copy : source).findIndex((_, index) => copy[index] !== source[index]);
    if (at >= 0) this.#fail(`${subject} differ at index ${at}: the copy has "${copy[at]}", and the source "${source[at]}"`);
  }

  #fail(problem: string): void {
    this.#sites.report.onViolation('wrong-copy', `the mirror ${this.name}: ${problem}`);
  }

  /** Repeats a call until it succeeds. One that never does is reported at the end of the run, with its last error. */
  async #retry<T>(call: () => Promise<T>): Promise<T> {
    for (; ; await sleep(1000)) {
      try {
        return await call();
      } catch (error) {
        if (!(error instanceof MillraceError)) throw error;
        this.obstacle = String(error);
      }
    }
  }

  async #until(findObstacle: () => Promise<string | undefined>): Promise<void> {
    for (; ; await sleep(1000)) {
      const obstacle = await this.#retry(findObstacle);
      if (obstacle === undefined) return;
      this.obstacle = obstacle;
    }
  }
}
