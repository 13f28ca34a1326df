// A tiered topic whose records leave the disks within seconds. One client writes plain records, one runs transactions, and one
// deletes old records. A reader goes through the partitions again and again. docs/operating/tiered-storage.md promises:
//
// 1. Every acknowledged record that no client has deleted is readable at its offset, whichever node leads.
// 2. No record of an aborted or open transaction is read, and every transaction is whole.
// 3. Producers never wait for the bucket.
// 4. Once the records or their topic are deleted, the bucket has no object left.

import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, MillraceError, TransactionOutcomeUnknownError, text } from '@millrace/client';
import { read } from '@millrace/client/low-level';
import { clockSkewMsMax } from '@millrace/common/clock';
import { batchesOf } from '@millrace/protocol/records/batches';
import { until } from '../../bench/load/cluster/until.js';
import { bucket, lateMsMax, tierPrefix } from './bucket.js';
import { oneOf } from './plan.mjs';
import { scheduler } from './runtime/scheduler.js';
import { Progress, patienceMs, type Workload, type WorkloadContext } from './workload.js';

export const topic = 'archive';
const partitions = [0, 1];
/** Each transaction commits, for this group, the offset after its record in partition 0. */
export const group = 'archivist';

const configs = { 'remote.storage.enable': 'true', 'local.retention.ms': '5000', 'segment.bytes': '20000' };
const catalogTopic = '__remote_segments';
const abortion = new Error('aborted on purpose');
const settleSecondsMax = 80;

/** A transaction, or a plain record. */
interface Write {
  readonly number: number;
  readonly isTransaction: boolean;
  /** `sent` means that it may or may not be committed. */
  state: 'open' | 'sent' | 'committed' | 'aborted';
  /** When it was first known to be committed. */
  committedMs: number;
  /** The offset of its record in each partition, once that is known. */
  readonly offsets: Map<number, number>;
}

interface ReadRecord {
  readonly offset: number;
  readonly value: string | null;
}

/** What must be in a copy of the topic. */
export interface Expectation {
  /** Everything that was committed before this time. */
  readonly timeMs: number;
  /** For each partition, the offset below which a client had asked to delete the records. */
  readonly deletedBelow: readonly number[];
}

/** Resolves with `undefined` if the call fails in a way that a fault explains. */
export const attempt = <T>(call: Promise<T>) =>
  call.catch((error) =>
    error instanceof MillraceError && (error.retriable || isOfDisk(error)) ? undefined : Promise.reject(error),
  );

/** Faults damage and fail the disks, but never an object in the bucket. */
const isOfDisk = ({ code, message }: MillraceError) =>
  ['corrupt-log', 'storage-failed', 'unconfirmed'].includes(code) && !message.includes('tiered storage');

export class TieredTopic implements Workload {
  readonly progress = new Progress();
  readonly topics = [catalogTopic];
  /** This many transactions follow each other without a pause. */
  burstCount = 0;
  readonly #context: WorkloadContext;
  readonly #writes: Write[] = [];
  readonly #deletedBelow = partitions.map(() => 0);
  readonly #counts = { 'reads of a tiered partition': 0, 'uploaded segments': 0 };
  #tasks: Promise<unknown> | undefined;

  constructor(context: WorkloadContext) {
    this.#context = context;
  }

  async start(): Promise<this> {
    const { clients, nodes, watch } = this.#context;
    const replicationFactor = Math.min(3, nodes.length);
    await clients[0].admin.createTopic(topic, { partitions: partitions.length, replicationFactor, configs });
    bucket.observers.push((method, key) => {
      this.#counts['uploaded segments'] += Number(method === 'PUT' && key.endsWith('/index.json'));
    });
    this.#tasks = Promise.all([this.#produce(), this.#transact(), this.#readRepeatedly(), this.#deleteOldRecords()]);
    watch(topic, this.#tasks);
    return this;
  }

  readonly counts = () => this.#counts;

  /** What a copy that is taken from now on must have. */
  get expectation(): Expectation {
    return { timeMs: performance.now(), deletedBelow: [...this.#deletedBelow] };
  }

  async findUnfinished(): Promise<undefined> {
    const { clients, random } = this.#context;
    await this.checkFinalLog();
    if (random.chance(0.5)) await this.deleteTopic(topic);
    else
      await this.settle('stuck', async () => {
        for (const { partition, offset } of await clients[0].admin.listOffsets(topic, 'end'))
          await clients[0].admin.deleteRecords(topic, partition, offset);
        return undefined;
      });
    await this.checkNothingLeft();
  }

  /** Waits until the disks have dropped every record, and reads them all from the bucket. */
  async checkFinalLog(): Promise<void> {
    await this.#tasks;
    for (const partition of partitions) await this.settle('not-tiered', () => this.#findLocalRecords(partition));
    await this.settle('unreadable', () => this.checkCopy(topic, this.expectation).then(() => undefined));
  }

  async #findLocalRecords(partition: number): Promise<string | undefined> {
    const { admin } = this.#context.clients[0];
    const usage = (await admin.describeTopic(topic)).usage.find((each) => each.partition === partition);
    const offset = usage?.tiering?.localStartOffset ?? 0;
    if (offset === usage?.highWatermark) return undefined;
    // A node that no majority outvotes stamps markers with its own clock. If that is ahead, their segment is not old for hours.
    const { batches } = await admin.fetchBatches({ topic, partition, offset });
    if ([...batchesOf(batches)].some(({ header }) => header.maxTimestamp > Date.now() + clockSkewMsMax)) return undefined;
    return `${topic} still has records on its disks: ${JSON.stringify(usage)}`;
  }

  /** A late request can still create an object, which the next sweep finds after at most as long again. */
  async checkNothingLeft(): Promise<void> {
    await sleep(bucket.settledMs - scheduler.nowMs);
    const findObject = () => bucket.keysBelow(`${tierPrefix}/`).map((key) => `the bucket still has ${key}`)[0];
    const left = await until(settleSecondsMax + lateMsMax / 1000, findObject);
    if (left === undefined) return;
    const options = { keyDeserializer: text.deserialize, valueDeserializer: text.deserialize };
    const entries = [];
    for await (const { key, value } of read(this.#context.clients[0], { topic: catalogTopic, partition: 0, ...options }))
      if (left.includes(`/${key}/`) && key?.includes('-')) entries.push(value);
    this.#context.report.onViolation('leaked-object', `${left}; its entries in the catalog were ${entries}`);
  }

  deleteTopic(name: string): Promise<void> {
    const { admin } = this.#context.clients[0];
    const exists = async () => (await admin.listTopics()).some((each) => each.name === name);
    return this.settle(
      'stuck',
      async () => ((await exists()) ? admin.deleteTopic(name).then(() => `${name} exists`) : undefined),
      patienceMs / 1000,
    );
  }

  /** Reports a violation unless the obstacle goes away. */
  async settle(kind: string, findObstacle: Parameters<typeof until>[1], secondsMax = settleSecondsMax): Promise<void> {
    const obstacle = await until(secondsMax, findObstacle);
    if (obstacle !== undefined) this.#context.report.onViolation(kind, `after ${secondsMax} s, ${obstacle}`);
  }

  /** Reads the whole topic or a restored copy of it. Returns the group offset that its last transaction has committed. */
  async checkCopy(name: string, expectation: Expectation): Promise<number | undefined> {
    const client = oneOf(this.#context.random, this.#context.clients);
    const logs = await Promise.all(
      partitions.map((partition) =>
        this.#collect(name, partition, read(client, { topic: name, partition, valueDeserializer: text.deserialize })),
      ),
    );
    const transactions = logs.flatMap((log) => [...log]).filter(({ isTransaction }) => isTransaction);
    for (const [partition, log] of logs.entries()) {
      this.#checkComplete(name, partition, log, expectation);
      const isMissing = (write: Write) => !log.has(write) && !this.#isDeleted(write, partition, expectation);
      const torn = transactions.find(isMissing);
      if (torn !== undefined)
        this.#context.report.onViolation('torn-transaction', `only ${name}-${partition} lacks the transaction ${torn.number}`);
    }
    return transactions.length === 0 ? undefined : 1 + Math.max(...transactions.map(({ offsets }) => offsets.get(0) ?? -1));
  }

  #isDeleted({ offsets }: Write, partition: number, { deletedBelow }: Expectation): boolean {
    return (offsets.get(partition) ?? Number.POSITIVE_INFINITY) < (deletedBelow[partition] ?? 0);
  }

  #checkComplete(name: string, partition: number, log: ReadonlySet<Write>, expectation: Expectation, endOffset = Infinity): void {
    for (const write of this.#writes) {
      const offset = write.offsets.get(partition) ?? Number.POSITIVE_INFINITY;
      const isDue =
        write.committedMs < expectation.timeMs && offset < endOffset && !this.#isDeleted(write, partition, expectation);
      if (isDue && !log.has(write))
        this.#context.report.onViolation('lost-record', `${name}-${partition} lacks the record ${write.number} at ${offset}`);
    }
  }

  /** Checks each record on its own, and returns their writes in the order of the log. It stops at `lastOffset`. */
  async #collect(
    name: string,
    partition: number,
    records: AsyncIterable<ReadRecord>,
    lastOffset = Infinity,
  ): Promise<Set<Write>> {
    const log = new Set<Write>();
    let previous = -1;
    for await (const { offset, value } of records) {
      const write = this.#writes[Number(value)];
      const fail = (kind: string, problem: string) =>
        this.#context.report.onViolation(kind, `${name}-${partition} has ${value?.trimEnd()} at offset ${offset}, ${problem}`);
      const known = write?.offsets.get(partition) ?? offset;
      if (write === undefined) fail('invented-record', 'which was never sent');
      else if (write.state === 'open' || write.state === 'aborted') fail('aborted-read', `whose transaction is ${write.state}`);
      else if (known !== offset || offset <= previous) fail('reordered-record', `after ${previous}, and it belongs at ${known}`);
      else {
        write.offsets.set(partition, offset);
        this.#onCommitted(write);
        log.add(write);
      }
      previous = offset;
      if (offset >= lastOffset) break;
    }
    return log;
  }

  #begin(isTransaction: boolean): Write {
    const state = isTransaction ? 'open' : 'sent';
    const write: Write = { number: this.#writes.length, isTransaction, state, committedMs: Infinity, offsets: new Map() };
    this.#writes.push(write);
    return write;
  }

  #onCommitted(write: Write): void {
    write.state = 'committed';
    write.committedMs = Math.min(write.committedMs, performance.now());
  }

  #recordOf({ number }: Write, partition: number) {
    return { topic, partition, value: String(number).padEnd(this.#context.random.pick([10, 10, 3000])) };
  }

  async #produce(): Promise<void> {
    const { clients, random, isProducing } = this.#context;
    const producer = clients[0].producer({ deliveryTimeoutMs: patienceMs, requestTimeoutMs: 4000 });
    const produceTo = async (partition: number) => {
      const name = `record written to ${topic}-${partition}`;
      for (this.progress.expect(name); isProducing(); await sleep(random.between(10, 2500))) {
        const [write, startedMs] = [this.#begin(false), performance.now()];
        write.offsets.set(partition, (await producer.send(this.#recordOf(write, partition))).offset ?? -1);
        this.#onCommitted(write);
        this.progress.complete(name, startedMs);
      }
    };
    await Promise.all(partitions.map(produceTo));
  }

  async #transact(): Promise<void> {
    const { clients, random, report, isProducing } = this.#context;
    const open = () => clients[0].producer({ transactionalId: group, transactionTimeoutMs: 8000, deliveryTimeoutMs: 20_000 });
    let producer = open();
    while (isProducing()) {
      const write = this.#begin(true);
      try {
        await producer.transaction(async (tx) => {
          const sent = await Promise.all(partitions.map((partition) => tx.send(this.#recordOf(write, partition))));
          for (const [partition, { offset }] of sent.entries()) write.offsets.set(partition, offset ?? -1);
          tx.sendOffsets({ groupId: group, offsets: [{ topic, partition: 0, offset: (sent[0]?.offset ?? 0) + 1 }] });
          // A transaction that stays open spans segments.
          await this.#pauseUnlessBurst(random.pick([1, 1, 1, 4000]) * random.next());
          if (random.chance(0.25)) throw abortion;
          write.state = 'sent';
        });
        this.#onCommitted(write);
      } catch (error) {
        if (error !== abortion && !(error instanceof MillraceError)) throw error;
        if (!(error instanceof TransactionOutcomeUnknownError)) {
          if (write.state === 'committed') report.onViolation('aborted-read', `${write.number} was read, and then got ${error}`);
          write.state = 'aborted';
        }
        if (error !== abortion) {
          producer.destroy();
          producer = open();
        }
      }
      await this.#pauseUnlessBurst(random.between(100, 4000));
      this.burstCount = Math.max(0, this.burstCount - 1);
    }
    // This ends a transaction whose outcome is unknown.
    await this.settle('stuck', () => producer.initTransactions().then(() => undefined));
  }

  async #pauseUnlessBurst(pauseMs: number): Promise<void> {
    for (let leftMs = pauseMs; leftMs > 0 && this.burstCount === 0; leftMs -= 100) await sleep(Math.min(leftMs, 100));
  }

  async #readRepeatedly(): Promise<void> {
    const { clients, random, isProducing } = this.#context;
    for (; isProducing(); await sleep(random.between(500, 6000)))
      await attempt(this.#readOnce(oneOf(random, clients), oneOf(random, partitions)));
  }

  /** Reads from the beginning or from the middle to the last committed record, with fetches or with a subscription. */
  async #readOnce(client: Client, partition: number): Promise<void> {
    const { random } = this.#context;
    const [timeMs, offsets] = [performance.now(), this.#committedOffsets(partition)];
    if (offsets.length === 0) return;
    const [firstOffset, lastOffset] = [random.chance(0.5) ? 0 : oneOf(random, offsets), Math.max(...offsets)];
    const from = firstOffset === 0 ? 'beginning' : { offset: firstOffset };
    const options = { from, valueDeserializer: text.deserialize, onEvent: () => undefined } as const;
    const records = random.chance(0.5)
      ? read(client, { topic, partition, ...options })
      : client.consumer({ topics: [{ topic, partitions: [partition] }], ...options });
    const log = await this.#collect(topic, partition, records, lastOffset);
    // A fetch ends at a transaction that is still open.
    const endOffset = [...log].at(-1)?.offsets.get(partition) ?? 0;
    const deletedBelow = this.#deletedBelow.map((offset) => Math.max(offset, firstOffset));
    this.#checkComplete(topic, partition, log, { timeMs, deletedBelow }, endOffset);
    this.#counts['reads of a tiered partition'] += 1;
  }

  /** The offsets of the committed records that no client has deleted. */
  #committedOffsets(partition: number): number[] {
    return this.#writes
      .flatMap(({ state, offsets }) => (state === 'committed' ? (offsets.get(partition) ?? []) : []))
      .filter((offset) => offset >= (this.#deletedBelow[partition] ?? 0));
  }

  /** It deletes at most the older half, so a reader's last record is rarely deleted, and a later one always remains. */
  async #deleteOldRecords(): Promise<void> {
    const { clients, random, isProducing } = this.#context;
    for (let dueMs = performance.now() + 10_000; isProducing(); await sleep(500)) {
      if (performance.now() < dueMs) continue;
      dueMs = performance.now() + random.between(3000, 20_000);
      const partition = oneOf(random, partitions);
      const offsets = this.#committedOffsets(partition);
      const offset = offsets[random.between(0, offsets.length >> 1)];
      if (offset === undefined) continue;
      this.#deletedBelow[partition] = offset;
      await attempt(clients[0].admin.deleteRecords(topic, partition, offset));
    }
  }
}
