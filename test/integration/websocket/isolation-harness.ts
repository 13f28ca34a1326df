import { concatBytes } from '@millrace/common/bytes';
import { Semaphore } from '@millrace/common/semaphore';
import { type Isolation, offset } from '@millrace/protocol/offset';
import { Fetch } from '../../../ts/gateway/operations/fetch.js';
import { fetchPartition } from '../../../ts/gateway/operations/partition-fetch.js';
import type { Leaders } from '../../../ts/gateway/partitions/leaders.js';
import { Routing } from '../../../ts/gateway/partitions/routing.js';
import { ShardCalls } from '../../../ts/gateway/partitions/shard-calls.js';
import type { Start } from '../../../ts/gateway/partitions/start.js';
import { Tails } from '../../../ts/gateway/partitions/tails.js';
import { Deadlines } from '../../../ts/gateway/requests/deadlines.js';
import { type Frame, frameOf } from '../../../ts/gateway/sockets/frame.js';
import { Flow, SendBudget, type SocketWriter } from '../../../ts/gateway/subscriptions/backpressure.js';
import { ConnectionSubscriptions, Subscriptions } from '../../../ts/gateway/subscriptions/subscriptions.js';
import { keyReads } from '../../support/gateway/key-reads.js';
import { localLeaders, quietFollowerReads } from '../../support/gateway/local-leaders.js';
import { ManualFastPath } from '../../support/gateway/manual-fast-path.js';
import { MemoryCluster } from '../../support/gateway/memory-cluster.js';
import { MemoryShard } from '../../support/gateway/memory-shard.js';
import { recordsIn, storeMarker, storeValues } from '../../support/gateway/transactional-batches.js';

// Subscriptions and fetches on one in-memory partition that has transactions and is compacted.

const frameSizeMax = 400;
const pushOf = (next: number, parts: readonly Uint8Array[]) => frameOf(Uint8Array.of(next >> 8, next), ...parts);

/** What a subscriber or a loop of fetches has received. */
export class Consumer {
  readonly isolation: Isolation;
  readonly offsets: number[] = [];
  start: number | undefined;
  position = 0;
  protected readonly harness: IsolationHarness;

  constructor(harness: IsolationHarness, isolation: Isolation) {
    this.harness = harness;
    this.isolation = isolation;
  }

  protected receive(batches: Uint8Array, next: number): void {
    for (const record of recordsIn(batches)) {
      const outcome = this.harness.outcomes.get(record.offset);
      if (this.isolation === 'read_committed' && outcome !== 'committed')
        this.harness.problems.push(`received ${outcome} record ${record.offset}`);
      if (record.offset >= (this.start ?? 0)) this.offsets.push(record.offset);
    }
    if (next <= this.position) this.harness.problems.push(`the position went from ${this.position} to ${next}`);
    this.position = next;
  }
}

export class Subscriber extends Consumer implements SocketWriter {
  readonly canSendFile = false;
  readonly subscriptions: ConnectionSubscriptions;
  credit: number;

  constructor(harness: IsolationHarness, isolation: Isolation, start: Start, credit: number) {
    super(harness, isolation);
    this.credit = credit;
    const flow = new Flow(this, { onWritable: () => undefined, onStalled: () => undefined });
    harness.sendBudget.open(flow);
    const onEvent = (event: object) => harness.problems.push(JSON.stringify(event));
    this.subscriptions = new ConnectionSubscriptions(harness.subscriptions, flow, { onEvent });
    this.subscriptions.subscribe(
      { id: 1, topic: 't', partitions: [], start, credit, includesNew: false, isolation },
      (result) => {
        this.start = result.ok ? result.value.partitions[0]?.offset : undefined;
        this.position = this.start ?? 0;
      },
    );
  }

  addCredit(size: number): void {
    this.credit += size;
    this.subscriptions.addCredit(1, size);
  }

  send({ parts: [head, ...parts] }: Frame): void {
    const batches = concatBytes(parts);
    if (this.credit <= 0) this.harness.problems.push('a push without credit');
    this.credit -= batches.length;
    this.receive(batches, ((head?.[0] ?? 0) << 8) + (head?.[1] ?? 0));
  }

  bufferedSize = () => 0;
  terminate = () => void this.harness.problems.push('terminated');
}

/** Fetches in a loop. A fetch never times out, so one that misses its wake-up stays behind. */
export class Fetcher extends Consumer {
  override start = 0;

  fetch(): this {
    const position = { topicId: undefined, leaderEpoch: undefined, offset: offset(this.position) };
    const request = { ...position, topic: 't', partition: 0, sizeMax: 300, sizeMin: 1, waitMs: 1e9, isolation: this.isolation };
    fetchPartition(this.harness, request, (result) => {
      const batches = result.ok ? result.value.batches : undefined;
      if (batches === undefined) return void this.harness.problems.push(`a fetch ended with ${JSON.stringify(result)}`);
      this.receive(concatBytes(batches.parts), batches.next);
      queueMicrotask(() => this.fetch());
    });
    return this;
  }
}

export class IsolationHarness {
  readonly #fastPath = new ManualFastPath({ pushSizeMax: frameSizeMax });
  readonly shard = new MemoryShard();
  readonly tails = new Tails();
  readonly leaders: Leaders;
  readonly sendBudget: SendBudget;
  readonly subscriptions: Subscriptions;
  readonly fetch: Fetch;
  readonly keyReads = keyReads;
  readonly subscribers: Subscriber[] = [];
  readonly problems: string[] = [];
  /** The model: what has become of the record at each offset. */
  readonly outcomes = new Map<number, 'open' | 'committed' | 'aborted'>();
  readonly #open = new Map<number, readonly number[]>();
  readonly #handle: number;

  constructor() {
    const { clock } = this.#fastPath;
    const cluster = new MemoryCluster();
    const deadlines = new Deadlines(clock);
    cluster.add('t', 1);
    this.#handle = cluster.topics.get('t')?.partitions[0]?.handle ?? -1;
    const calls = new ShardCalls(this.shard, { sizeMax: 1 << 20, countMax: 1000 });
    this.leaders = localLeaders(new Routing(cluster, [calls]), deadlines, clock);
    const budget = { sizeMax: 1 << 24, roundSizeMax: 1 << 16, stallMsMin: 1000, unreadSizeMax: 1000 };
    this.sendBudget = new SendBudget(budget, clock, deadlines);
    const { leaders, tails, sendBudget } = this;
    const memory = new Semaphore(1 << 20);
    this.fetch = new Fetch({ tails, deadlines, memory, sizeMax: frameSizeMax, waitingMax: 100 });
    this.subscriptions = new Subscriptions({
      ...this.#fastPath.options,
      ...{ leaders, tails, sendBudget, deadlines },
      followerReads: quietFollowerReads(leaders.routing),
      limits: { subscriptionsMax: 1, partitionsMax: 1, creditMax: 1 << 30, readsMax: 3 },
      frame: (_, { next, parts }) => pushOf(next, parts),
    });
  }

  get partition() {
    return this.shard.partition(this.#handle);
  }

  subscribe(isolation: Isolation, start: Start = { at: 'beginning' }, credit = 1 << 20): Subscriber {
    const subscriber = new Subscriber(this, isolation, start, credit);
    this.subscribers.push(subscriber);
    return subscriber;
  }

  write(count: number, producerId?: number): void {
    const offsets = Array.from({ length: count }, (_, index) => this.partition.end + index);
    for (const each of offsets) this.outcomes.set(each, producerId === undefined ? 'committed' : 'open');
    if (producerId !== undefined) this.#open.set(producerId, [...(this.#open.get(producerId) ?? []), ...offsets]);
    const transaction = producerId === undefined ? undefined : { producerId };
    storeValues(this.shard, this.#handle, offsets.map(String), transaction);
  }

  end(producerId: number, isCommit: boolean): void {
    for (const each of this.#open.get(producerId) ?? []) this.outcomes.set(each, isCommit ? 'committed' : 'aborted');
    this.#open.delete(producerId);
    storeMarker(this.shard, this.#handle, producerId, isCommit);
  }

  /** Removes a batch below the last stable offset, as compaction does. Markers and the last such batch stay. */
  compact(index: number): void {
    const { partition } = this;
    const removable = partition.batches.filter(
      ({ next, transaction }) =>
        next < partition.lastStable && next <= partition.notifiedEnd && transaction?.isCommit === undefined,
    );
    const removed = removable[index % removable.length];
    partition.batches = partition.batches.filter((batch) => batch !== removed);
  }

  /** The offsets of the records that a consumer must have, if it has read everything. */
  expectedOf({ isolation, start = 0 }: Consumer): readonly number[] {
    const { batches, lastStable } = this.partition;
    const isVisible = (each: number) =>
      isolation === 'read_uncommitted' || (this.outcomes.get(each) === 'committed' && each < lastStable);
    const all = batches.flatMap(({ bytes }) => recordsIn(bytes).map((record) => record.offset));
    return all.filter((each) => each >= start && isVisible(each));
  }

  /** Runs everything that is pending, without letting time pass. */
  async settle(): Promise<void> {
    for (let idleCount = 0; idleCount < 3; idleCount = this.shard.pending.length === 0 ? idleCount + 1 : 0) {
      this.shard.runAll();
      this.#fastPath.run();
      await undefined;
    }
  }
}
