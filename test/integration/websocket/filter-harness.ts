import { concatBytes } from '@millrace/common/bytes';
import { ok, type Result } from '@millrace/common/result';
import type { Isolation, Offset } from '@millrace/protocol/offset';
import { decodeServerMessage } from '@millrace/protocol/proto/messages';
import { type ByteString, byteString, hasKey, parseFilter } from '@millrace/protocol/record-filter';
import { BatchHeader, recordsOf } from '@millrace/protocol/records/header';
import { absent, RecordScan } from '@millrace/protocol/records/scan';
import { expect } from 'vitest';
import { Routing } from '../../../ts/gateway/partitions/routing.js';
import { ShardCalls } from '../../../ts/gateway/partitions/shard-calls.js';
import type { Start } from '../../../ts/gateway/partitions/start.js';
import { Tails } from '../../../ts/gateway/partitions/tails.js';
import { Deadlines } from '../../../ts/gateway/requests/deadlines.js';
import type { Frame } from '../../../ts/gateway/sockets/frame.js';
import { Flow, type PushQuota, SendBudget, type SocketWriter } from '../../../ts/gateway/subscriptions/backpressure.js';
import { Framer } from '../../../ts/gateway/subscriptions/framer.js';
import type { SubscriberEvent } from '../../../ts/gateway/subscriptions/ports.js';
import { selectionOf } from '../../../ts/gateway/subscriptions/selection.js';
import { ConnectionSubscriptions, Subscriptions } from '../../../ts/gateway/subscriptions/subscriptions.js';
import { Tables, type TablesPorts } from '../../../ts/gateway/tables/tables.js';
import type { KeyQuery, KeyRead, ShardPort } from '../../../ts/model/ports.js';
import { crc32c } from '../../../ts/native/codec.js';
import { localLeaders, quietFollowerReads } from '../../support/gateway/local-leaders.js';
import { ManualFastPath } from '../../support/gateway/manual-fast-path.js';
import { type ManualClock, MemoryCluster } from '../../support/gateway/memory-cluster.js';
import { MemoryShard } from '../../support/gateway/memory-shard.js';
import { recordsIn, storeMarker, storeValues } from '../../support/gateway/transactional-batches.js';
import { type SparseRecord, sparseBatch } from './sparse-batch.js';

/** Only a state topic's keys have an owner. */
export const withoutStateTopics = { recordsSizeMax: 0 } as TablesPorts;

// Filtered subscriptions and tables on one in-memory partition, checked against a list of everything that was written.

export interface Written {
  readonly key: string | null;
  readonly isTombstone?: boolean;
  readonly headers?: Readonly<Record<string, string>>;
  readonly size?: number;
}

export interface Wanted {
  readonly keys?: { readonly keys: readonly string[]; readonly prefixes: readonly string[] } | undefined;
  readonly headers?: Readonly<Record<string, string>>;
  readonly isolation?: Isolation;
  readonly start?: Start;
  readonly credit?: number;
  readonly subject?: string;
  readonly quota?: PushQuota;
}

interface ModelRecord extends Written {
  readonly offset: number;
  outcome: 'open' | 'committed' | 'aborted';
  isRemoved: boolean;
}

export function unwrap<T>(result: Result<T, unknown>): T {
  if (!result.ok) throw new Error(JSON.stringify(result.error));
  return result.value;
}

export const stateOf = (records: readonly ModelRecord[]) => {
  const latest = new Map(records.map((record) => [record.key, record]));
  return new Map([...latest].flatMap(([key, { offset, isTombstone }]) => (isTombstone ? [] : [[key, offset] as const])));
};

export const updates = (count: number, keysCount: number, size = 0): readonly Written[] =>
  Array.from({ length: count }, (_, index) => ({ key: `k${index % keysCount}`, size }));

const encode = ({ key, isTombstone, headers = {}, offset, size = 0 }: ModelRecord) => ({
  key: key === null ? null : Buffer.from(key),
  value: isTombstone ? null : Buffer.from(String(offset).padEnd(size)),
  headers: Object.entries(headers).map(([name, value]) => ({ name: Buffer.from(name), value: Buffer.from(value) })),
});

export class Subscriber implements SocketWriter {
  readonly canSendFile = false;
  readonly subscriptions: ConnectionSubscriptions;
  readonly received: ModelRecord[] = [];
  readonly events: SubscriberEvent['detail'][] = [];
  readonly #harness: FilterHarness;
  readonly #wanted: Wanted;
  #start = 0;
  position = 0;
  pushesCount = 0;
  credit: number;

  constructor(harness: FilterHarness, wanted: Wanted) {
    const { keys, headers = {}, isolation = 'read_committed', start = { at: 'beginning' }, credit = 1 << 30 } = wanted;
    this.#harness = harness;
    this.#wanted = wanted;
    this.credit = credit;
    const flow = new Flow(this, { onWritable: () => undefined, onStalled: () => undefined });
    flow.quota = wanted.quota;
    harness.sendBudget.open(flow);
    this.subscriptions = new ConnectionSubscriptions(harness.subscriptions, flow, {
      onEvent: ({ detail }) => this.events.push(detail),
    });
    const filter = unwrap(parseFilter({ keys, headers: Object.entries(headers).map(([name, value]) => ({ name, value })) }));
    const selection = selectionOf(filter);
    const request = {
      id: 7,
      topic: 't',
      partitions: [],
      start,
      credit,
      includesNew: false,
      isolation,
      selection,
      isTagged: true,
    };
    this.subscriptions.subscribe({ ...request, subject: wanted.subject }, (result) => {
      this.#start = result.ok ? (result.value.partitions[0]?.offset ?? 0) : 0;
      this.position = this.#start;
    });
  }

  addCredit(size: number): void {
    this.credit += size;
    this.subscriptions.addCredit(7, size);
  }

  send({ parts }: Frame): void {
    const message = unwrap(decodeServerMessage(concatBytes(parts)));
    if (message.body !== 'push') throw new Error('not a push');
    const { subscriptionId, batches, nextOffset } = message.push;
    const isSelected = this.#wanted.keys !== undefined;
    expect(subscriptionId).toBe(7);
    expect(nextOffset).toBeGreaterThan(this.position);
    expect(this.credit).toBeGreaterThan(0);
    for (const { offset, value } of recordsIn(batches)) {
      const record = this.#harness.records.get(offset) as ModelRecord;
      if (isSelected) expect(offset).toBeGreaterThanOrEqual(this.position);
      expect(this.#matches(record), `record ${offset} must not be sent`).toBe(true);
      expect(value.trimEnd()).toBe(record.isTombstone ? '' : String(offset));
      if (offset >= this.position) this.received.push(record);
    }
    [this.position, this.pushesCount, this.credit] = [nextOffset, this.pushesCount + 1, this.credit - batches.length];
  }

  #matches({ key, headers = {}, outcome }: ModelRecord): boolean {
    const { keys, isolation } = this.#wanted;
    const hasKey =
      keys === undefined || (key !== null && (keys.keys.includes(key) || keys.prefixes.some((each) => key.startsWith(each))));
    const hasHeaders = Object.entries(this.#wanted.headers ?? {}).every(([name, value]) => headers[name] === value);
    return hasKey && hasHeaders && (outcome === 'committed' || isolation === 'read_uncommitted');
  }

  get #due(): readonly ModelRecord[] {
    const all = [...this.#harness.records.values()];
    return all.filter((record) => record.offset >= this.#start && record.offset < this.position && this.#matches(record));
  }

  /** Call when nothing is pending. */
  expectComplete(): void {
    const { end, lastStable } = this.#harness.partition;
    expect(this.events).toEqual([]);
    expect(this.position).toBe(this.#wanted.isolation === 'read_uncommitted' ? end : lastStable);
    const kept = (records: readonly ModelRecord[]) => records.filter(({ isRemoved }) => !isRemoved).map(({ offset }) => offset);
    expect(kept(this.received)).toEqual(kept(this.#due));
  }

  bufferedSize = () => 0;
  terminate = () => expect.unreachable('terminated');
}

export interface HarnessOptions {
  readonly latestValuesSizeMax?: number;
  /** The shard returns at most this many bytes, or one batch. */
  readonly readSizeMax?: number;
  readonly pushSizeMax?: number;
  /** Whether work pauses wherever it may. It goes on with `takeTurn`. */
  readonly alwaysYields?: boolean;
  readonly isCompacted?: boolean;
}

const quietLog = { debug: () => undefined, info: () => undefined };

/** The fast path may scan for several runs before it has an event. */
const idleRunsCount = 50;

export class FilterHarness {
  readonly shard = new MemoryShard();
  readonly clock: ManualClock;
  readonly cluster = new MemoryCluster();
  readonly sendBudget: SendBudget;
  readonly subscriptions: Subscriptions;
  readonly subscribers: Subscriber[] = [];
  readonly records = new Map<number, ModelRecord>();
  readonly #open = new Map<number, readonly ModelRecord[]>();
  readonly #paused: (() => void)[] = [];
  readonly #fastPath: ManualFastPath;
  readonly #handle: number;
  readonly tables: Tables;
  readonly #compaction = { purgedBelow: 0, replacedBelow: 0 };
  /** The end of the stand-in for the key index. */
  #indexEnd = 0;
  #scannedSize = 0;
  #encodedCount = 0;

  constructor({
    latestValuesSizeMax = 1 << 24,
    readSizeMax = 1 << 20,
    pushSizeMax = 1 << 20,
    alwaysYields = false,
    isCompacted = false,
  }: HarnessOptions = {}) {
    this.#fastPath = new ManualFastPath({ pushSizeMax, latestValuesSizeMax, stepCost: alwaysYields ? 8 : 16_384 });
    this.clock = this.#fastPath.clock;
    const { clock, cluster, shard } = this;
    const deadlines = new Deadlines(clock);
    cluster.add('t', 1, 'fsync', isCompacted ? { 'cleanup.policy': 'compact' } : {});
    this.#handle = cluster.topics.get('t')?.partitions[0]?.handle ?? -1;
    const read = shard.read.bind(shard);
    shard.read = (...[handle, offset, sizeMax, done, ...rest]: Parameters<ShardPort['read']>) => {
      const withPurge: typeof done = (result) => done(result.ok ? ok({ ...result.value, ...this.#compaction }) : result);
      return read(handle, offset, Math.min(sizeMax, readSizeMax), withPurge, ...rest);
    };
    shard.select = (handle, query, done) => shard.describe(handle, () => done(ok(this.#select(query))));
    const leaders = localLeaders(
      new Routing(cluster, [new ShardCalls(shard, { sizeMax: 1 << 20, countMax: 10_000 })]),
      deadlines,
      clock,
    );
    this.sendBudget = new SendBudget(
      { sizeMax: 1 << 26, roundSizeMax: 1 << 16, stallMsMin: 1000, unreadSizeMax: 1000 },
      clock,
      deadlines,
    );
    const stepQueue = {
      run: (work: () => unknown) => void work(),
      mustYield: alwaysYields,
      continueLater: (work: () => void) => void this.#paused.push(work),
    };
    const framer = new Framer(() => undefined);
    this.subscriptions = new Subscriptions({
      ...this.#fastPath.options,
      ...{ leaders, deadlines, tails: new Tails(), sendBudget: this.sendBudget },
      followerReads: quietFollowerReads(leaders.routing),
      limits: { subscriptionsMax: 1, partitionsMax: 1, creditMax: 2 ** 40, readsMax: 3 },
      stepQueue,
      frame: (...push) => framer.push(...push),
    });
    this.tables = new Tables(this.subscriptions, quietLog, withoutStateTopics);
    // A shard in memory publishes no offsets to native code.
    this.subscriptions.cursors.native.leaderEnds = () => {
      const { leaderEpoch, logStart, lastStable } = this.partition;
      return [0, leaderEpoch, logStart, lastStable, lastStable];
    };
  }

  get #counts() {
    const { scannedSize, publishes } = this.subscriptions.cursors.native.takeCounters();
    this.#scannedSize += scannedSize;
    this.#encodedCount += publishes;
    return { scannedSize: this.#scannedSize, encodedCount: this.#encodedCount };
  }

  get scannedSize(): number {
    return this.#counts.scannedSize;
  }

  /** Batches encoded for live readers. Those with the same selection share one. */
  get encodedCount(): number {
    return this.#counts.encodedCount;
  }

  get partition() {
    return this.shard.partition(this.#handle);
  }

  subscribe(wanted: Wanted): Subscriber {
    const subscriber = new Subscriber(this, wanted);
    this.subscribers.push(subscriber);
    return subscriber;
  }

  /** Stores one batch. The value of each record is its offset. */
  write(written: readonly Written[], producerId?: number): void {
    const outcome = producerId === undefined ? 'committed' : 'open';
    const records = written.map(
      (each, index): ModelRecord => ({ ...each, offset: this.partition.end + index, outcome, isRemoved: false }),
    );
    for (const record of records) this.records.set(record.offset, record);
    if (producerId !== undefined) this.#open.set(producerId, [...(this.#open.get(producerId) ?? []), ...records]);
    storeValues(this.shard, this.#handle, records.map(encode), producerId === undefined ? undefined : { producerId });
  }

  end(producerId: number, isCommit: boolean): void {
    for (const record of this.#open.get(producerId) ?? []) record.outcome = isCommit ? 'committed' : 'aborted';
    this.#open.delete(producerId);
    storeMarker(this.shard, this.#handle, producerId, isCommit);
  }

  /** Removes every batch, apart from the last stable one, that has only replaced records and tombstones without older records. */
  compact(): void {
    const { partition } = this;
    const compaction = this.#compaction;
    compaction.replacedBelow = partition.lastStable;
    const stable = [...this.records.values()].filter(
      ({ offset, outcome }) => offset < partition.lastStable && outcome === 'committed',
    );
    const hasOther = ({ key, offset }: ModelRecord, side: number) =>
      stable.some((other) => other.key === key && !other.isRemoved && Math.sign(other.offset - offset) === side);
    partition.batches = partition.batches.filter(({ base, next, transaction }) => {
      const records = stable.filter(({ offset }) => offset >= base && offset < next);
      const isObsolete = (record: ModelRecord) => hasOther(record, 1) || (record.isTombstone === true && !hasOther(record, -1));
      if (transaction !== undefined || next >= partition.lastStable || !records.every(isObsolete)) return true;
      for (const { isTombstone, offset } of records)
        if (isTombstone) compaction.purgedBelow = Math.max(compaction.purgedBelow, offset + 1);
      for (const record of records) record.isRemoved = true;
      // A shard's tail has the batches as they were appended.
      partition.tailHasBatches &&= next <= partition.notifiedEnd;
      return false;
    });
  }

  /** Before the next read of the log at this offset, replaces the key's record, compacts the log and calls `then`. */
  replaceBeforeRead(offset: number, key: string, then: () => Promise<void>): void {
    const { read } = this.shard;
    this.shard.read = (...args) => {
      if (args[1] !== offset) return read(...args);
      this.shard.read = read;
      for (const each of [key, 'last']) this.write([{ key: each }]);
      this.compact();
      void then().then(() => read(...args));
      return 'accepted';
    };
  }

  extendIndex(): void {
    this.#indexEnd = this.partition.lastStable;
  }

  /** Returns as little as the key index may. native/src/key_index/tests.rs checks the real one. */
  #select({ keys, isLatest, isolation, from, until, sizeMax }: KeyQuery): KeyRead {
    const read = { ...this.#compaction, isIsolated: false, indexStart: 0, indexEnd: this.#indexEnd, durationMs: 0 };
    const end = Math.min(until, this.#indexEnd);
    if (from >= end) return read;
    const stored = this.partition.batches.flatMap(({ bytes }) => {
      const [header, records] = [unwrap(BatchHeader.parse(bytes)), []] as [
        BatchHeader,
        (SparseRecord & { key: ByteString | null })[],
      ];
      for (const each = new RecordScan(header, recordsOf(bytes, header), 'validated'); !header.isControl && each.next();)
        records.push({
          offset: each.offset as Offset,
          timestamp: each.timestamp,
          key: each.keyEnd === absent ? null : byteString(each.bytes.subarray(each.keyFrom, each.keyEnd)),
          body: byteString(each.bytes.subarray(each.bodyFrom, each.recordEnd)),
        });
      return records;
    });
    const matching = stored
      .filter(({ offset, key }) => offset >= from && offset < end && (keys === undefined || (key !== null && hasKey(keys, key))))
      .filter(({ offset }) => isolation === 'read_uncommitted' || this.records.get(offset)?.outcome === 'committed');
    const latest = new Map(matching.map((record) => [record.key, record]));
    const wanted = matching.filter((record) => !isLatest || latest.get(record.key) === record);
    const count = Math.ceil(sizeMax / 30);
    const [next, { leaderEpoch }] = [wanted[count]?.offset ?? (end as Offset), this.partition];
    const bytes = sparseBatch(wanted.slice(0, count), next, leaderEpoch, crc32c);
    return { ...read, batches: { base: from, next, leaderEpoch, parts: [bytes], size: bytes.length } };
  }

  takeTurn(): void {
    this.#paused.shift()?.();
    this.#fastPath.run();
  }

  /** Runs everything that is pending, without letting time pass. */
  async settle(): Promise<void> {
    for (let [idleCount, count] = [0, 0]; idleCount < idleRunsCount; count++) {
      if (count > 100_000) throw new Error('the work never ends');
      idleCount = this.shard.pending.length + this.#paused.length === 0 ? idleCount + 1 : 0;
      this.shard.runOne(0);
      this.takeTurn();
      await undefined;
    }
  }

  async passTime(ms: number): Promise<void> {
    await this.settle();
    this.clock.advance(ms);
    await this.settle();
  }
}
