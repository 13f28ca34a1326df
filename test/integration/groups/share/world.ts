import { failed } from '@millrace/common/result';
import type { TopicId } from '@millrace/protocol/ids';
import type { Offset } from '@millrace/protocol/offset';
import type { AcknowledgeType } from '@millrace/protocol/shares';
import type { CoordinatorSettings } from '../../../../ts/coordinator/groups/settings.js';
import { MissingTopics } from '../../../../ts/gateway/operations/missing-topics.js';
import { Shares } from '../../../../ts/gateway/operations/shares.js';
import { Routing } from '../../../../ts/gateway/partitions/routing.js';
import { ShardCalls } from '../../../../ts/gateway/partitions/shard-calls.js';
import { Tails } from '../../../../ts/gateway/partitions/tails.js';
import { Deadlines } from '../../../../ts/gateway/requests/deadlines.js';
import { DeadLetterWriter } from '../../../../ts/gateway/share/dead-letters.js';
import type { StateStore } from '../../../../ts/gateway/share/durable-state.js';
import { QueueEvents } from '../../../../ts/gateway/share/queue-events.js';
import { type HostLimits, hostLimitsWithin, SharePartitions } from '../../../../ts/gateway/share/share-partitions.js';
import { Scanner } from '../../../../ts/gateway/subscriptions/scanner.js';
import { defaultGroupConfig, type GroupConfig } from '../../../../ts/model/config/group-config.js';
import type { GroupOperation, GroupOperations } from '../../../../ts/model/groups/group-requests.js';
import type { FetchedShare, ShareFetchRequest } from '../../../../ts/model/groups/share-records.js';
import { recordWork } from '../../../../ts/native/codec.js';
import { localLeaders } from '../../../support/gateway/local-leaders.js';
import { MemoryCluster } from '../../../support/gateway/memory-cluster.js';
import { MemoryShard } from '../../../support/gateway/memory-shard.js';
import { newProduce } from '../../../support/gateway/produce-operation.js';
import { recordsIn } from '../../../support/gateway/transactional-batches.js';
import { Harness } from '../coordinator/harness.js';

// Test fixture: leaders of the topic `t` with real share partitions, and a real coordinator. The logs are in memory, and the test
// controls the clock and the calls between the leaders and the coordinator.

export const groupId = 'queue';

/** A call on its way to the coordinator. */
export interface StateCall {
  readonly operation: GroupOperation;
  /** May be called more than once, as when a call is repeated. Only the first response counts. */
  deliver(): void;
  timeOut(): void;
}

export class Leader {
  readonly cluster = new MemoryCluster();
  readonly shard = new MemoryShard();
  readonly host: SharePartitions;
  readonly shares: Shares;
  readonly events: QueueEvents;
  readonly topicId: TopicId;
  readonly logged: string[] = [];

  constructor(world: World, leaderEpoch: number, limits = hostLimitsWithin(64 << 20)) {
    const { clock } = world.coordinator;
    this.topicId = this.cluster.add('t', world.partitionsCount).topicId;
    for (let partition = 0; partition < world.partitionsCount; partition++) {
      this.cluster.changePartition('t', partition, { leaderEpoch });
      this.shard.partition(partition).leaderEpoch = leaderEpoch;
    }
    const routing = new Routing(this.cluster, [new ShardCalls(this.shard, { sizeMax: 1 << 20, countMax: 1000 })]);
    const [deadlines, tails] = [new Deadlines(clock), new Tails()];
    const leaders = localLeaders(routing, deadlines, clock);
    this.cluster.onChange(() => tails.endStale((routed) => leaders.isCurrent(routed)));
    const log = { debug: () => undefined, info: (fields: object, text: string) => void world.logged.push({ ...fields, text }) };
    this.events = new QueueEvents({ clock, log, countWriteFailure: () => world.onRecords('write-failed') });
    const deadLetters = new DeadLetterWriter({
      routing: {
        get view() {
          return { ...routing.view, groupConfigOf: () => world.config };
        },
      },
      commands: this.cluster,
      produce: newProduce({
        routing,
        deadlines,
        clock,
        missing: new MissingTopics(routing, this.cluster, 1 << 20),
        node: { produceRejection: () => undefined },
      }),
      scanner: new Scanner(recordWork),
      stepQueue: { run: (work) => void work(), mustYield: false, continueLater: (work) => work() },
      clock,
      events: this.events,
    });
    this.host = new SharePartitions({
      routing,
      shard: 0,
      store: world.store,
      tails,
      deadlines,
      clock,
      copy: (target, at, source) => target.set(source, at),
      count: (event) => world.onRecords(event),
      events: this.events,
      deadLetters,
      onException: (fields, error) => world.onException(fields, error),
      configOf: () => world.config,
      limits,
      stepQueue: { runWhenScheduled: (work) => work() },
      log: { info: (_, text) => this.logged.push(text) },
    });
    this.shares = new Shares({ leaders, deadlines, hosts: [this.host] }, false);
  }
}

/** A response that may not have arrived yet. */
export interface Later<T> {
  value?: T;
}

interface Limits {
  readonly host?: HostLimits;
  readonly coordinator?: Partial<CoordinatorSettings>;
}

export class World {
  readonly coordinator: Harness;
  readonly partitionsCount: number;
  config: GroupConfig;
  /** All leaders that there have been. Former ones keep running, as if they were cut off. */
  readonly leaders: Leader[] = [];
  readonly calls: StateCall[] = [];
  readonly logged: object[] = [];
  /** While this is set, `settle` leaves the coordinator's appends in flight. */
  isDiskHeld = false;
  onRecords = (_event: string): void => undefined;
  onException = (_fields: object, error: unknown): void => {
    throw error;
  };

  readonly store: StateStore = {
    forward: (operation, request, done) => {
      let isDone = false;
      const respond: typeof done = (response) => {
        if (!isDone) done(response);
        isDone = true;
      };
      const deliver = () => this.coordinator.runtime.send(operation, JSON.parse(JSON.stringify(request)), respond);
      this.calls.push({ operation, deliver, timeOut: () => respond(failed({ error: 'coordinator-not-available' })) });
    },
  };

  private constructor(config: Partial<GroupConfig>, partitionsCount: number, limits: Limits) {
    this.coordinator = new Harness(limits.coordinator);
    this.config = { ...defaultGroupConfig, shareAutoOffsetReset: { kind: 'earliest' }, ...config };
    this.partitionsCount = partitionsCount;
    this.leaders.push(new Leader(this, 1, limits.host));
    this.coordinator.cluster.setTopic('t', partitionsCount, this.leader.topicId);
  }

  /** The share group exists, and has no members. */
  static async start(config: Partial<GroupConfig> = {}, partitionsCount = 1, limits: Limits = {}): Promise<World> {
    const world = new World(config, partitionsCount, limits);
    await world.settle();
    await world.ask('alterShareOffsets', { groupId, offsets: [] });
    return world;
  }

  get leader(): Leader {
    return this.leaders.at(-1) as Leader;
  }

  /** Elects a leader with the same log, apart from its last `lostCount` batches. */
  elect(lostCount = 0): void {
    const next = new Leader(this, this.leaders.length + 1);
    for (const [handle, { batches, logStart }] of this.leader.shard.partitions)
      Object.assign(next.shard.partition(handle), { batches: batches.slice(0, batches.length - lostCount), logStart });
    this.leaders.push(next);
  }

  /** Runs everything that can run without time passing. */
  async settle(): Promise<void> {
    const { log } = this.coordinator;
    do {
      for (const { shard } of this.leaders) shard.runAll();
      for (const call of this.calls.splice(0)) call.deliver();
      if (!this.isDiskHeld) log.settle();
      await runMicrotasks();
    } while (
      this.calls.length > 0 ||
      (log.pending > 0 && !this.isDiskHeld) ||
      this.leaders.some(({ shard }) => shard.pending.length > 0)
    );
  }

  async advance(ms: number, stepMs = ms): Promise<void> {
    for (let passed = 0; passed < ms; passed += stepMs) {
      this.coordinator.clock.advance(stepMs);
      await this.settle();
    }
  }

  async ask<V extends GroupOperation>(operation: V, request: GroupOperations[V]['request']) {
    const pending = this.coordinator.send(operation, request);
    await this.settle();
    return pending.response;
  }

  startFetch(memberId: string, overrides: Partial<ShareFetchRequest> = {}, leader = this.leader) {
    const partitions = Array.from({ length: this.partitionsCount }, (_, partition) => ({ topicId: leader.topicId, partition }));
    const request = { groupId, memberId, partitions, recordsMax: 100, isRecordsMaxStrict: true, sizeMax: 1 << 20, waitMs: 500 };
    const later: Later<readonly FetchedShare[]> = {};
    const stop = leader.shares.fetch({ ...request, ...overrides }, (fetched) => Object.assign(later, { value: fetched }));
    return Object.assign(later, { stop });
  }

  /** Fetches what is available without time passing. */
  async fetch(memberId: string, overrides: Partial<ShareFetchRequest> = {}, leader = this.leader): Promise<readonly string[]> {
    const fetch = this.startFetch(memberId, overrides, leader);
    await this.settle();
    fetch.stop();
    return deliveriesIn(fetch.value ?? []);
  }

  /** The value is the name of the error, or `ok`. */
  startAcknowledge(
    memberId: string,
    first: number,
    last: number,
    type: AcknowledgeType,
    leader = this.leader,
    delayMs?: number,
  ): Later<string> {
    const acknowledgements = [{ first: first as Offset, last: last as Offset, type, delayMs }];
    const later: Later<string> = {};
    leader.shares.acknowledge({ groupId, memberId }, [{ topicId: leader.topicId, partition: 0, acknowledgements }], ([failure]) =>
      Object.assign(later, { value: failure?.error ?? 'ok' }),
    );
    return later;
  }

  async acknowledge(...args: Parameters<World['startAcknowledge']>): Promise<string | undefined> {
    const later = this.startAcknowledge(...args);
    await this.settle();
    return later.value;
  }
}

/** A tick callback that is queued by a microtask runs once no microtask is left. */
export const runMicrotasks = () => new Promise<void>((resolve) => queueMicrotask(() => process.nextTick(resolve)));

/** Each acquired offset as VALUE/DELIVERY_COUNT, and each failure by its name. */
export function deliveriesIn(fetched: readonly FetchedShare[]): readonly string[] {
  return fetched.flatMap(({ result }) => {
    if (!result.ok) return [result.error.error];
    const values = new Map(recordsIn(result.value.batches).map(({ offset, value }) => [offset, value]));
    return result.value.ranges.flatMap(({ first, last, deliveryCount }) =>
      Array.from({ length: last - first + 1 }, (_, at) => `${values.get(first + at)}/${deliveryCount}`),
    );
  });
}
