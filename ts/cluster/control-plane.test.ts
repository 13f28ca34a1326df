import type { Clock } from '@millrace/common/clock';
import { failed, ok } from '@millrace/common/result';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { HostedPartition, ShardAssignment } from '../model/assignment.js';
import type { ExitReason } from '../model/exit-codes.js';
import type { LogCompaction, LogEntry } from '../native/raft.js';
import { ControlPlane, type ControlPlaneEvents, type ControlPlaneOptions } from './control-plane.js';
import { encodeRecords } from './metadata/records/record.js';
import type { MetadataLog } from './raft/host.js';
import { singleNodeEvents, singleNodeOptions } from './single-node.fixture.js';
import { View, type ViewChange } from './view.js';

/** A clock that the test advances manually. */
class TestClock implements Clock {
  #now = 0;
  #timers: { readonly at: number; readonly callback: () => void }[] = [];

  monotonicMs(): number {
    return this.#now;
  }

  wallMs(): number {
    return this.#now;
  }

  after(delayMs: number, callback: () => void): () => void {
    const timer = { at: this.#now + delayMs, callback };
    this.#timers.push(timer);
    return () => {
      this.#timers = this.#timers.filter((other) => other !== timer);
    };
  }

  advance(ms: number): void {
    this.#now += ms;
    const due = this.#timers.filter(({ at }) => at <= this.#now);
    this.#timers = this.#timers.filter(({ at }) => at > this.#now);
    for (const { callback } of due) callback();
  }
}

type IoFailure = { readonly code: 'io'; readonly message: string };

/**
 * The state of the metadata log that survives a crash: entries, the snapshot, and the number of writes left before the disk
 * fails.
 */
class TestDisk {
  snapshot: LogEntry = { index: 1, quorumEpoch: 1, content: new Uint8Array() };
  entries: LogEntry[] = [];
  quorumEpoch = 1;
  writesLeft = Number.POSITIVE_INFINITY;
  size = 0;
  commitMarkers = 0;
  rewrites = 0;
}

function notAlone(): never {
  throw new Error('a node that runs alone has no other members');
}

/** A fake single-node consensus engine. Its disk responds at once. */
class TestLog implements MetadataLog {
  readonly #disk: TestDisk;
  #proposed: Uint8Array[] = [];
  #handedOut: number;
  #isLeader = false;

  constructor(disk: TestDisk) {
    this.#disk = disk;
    this.#handedOut = disk.snapshot.index;
  }

  get #last(): number {
    return this.#disk.snapshot.index + this.#disk.entries.length;
  }

  state() {
    const { snapshot, quorumEpoch, size } = this.#disk;
    const index = this.#handedOut;
    const log = {
      lastIndex: this.#last,
      commitIndex: index,
      durableIndex: this.#last,
      needsWrite: this.#proposed.length > 0,
      snapshotIndex: snapshot.index,
      snapshotSize: snapshot.content.length,
    };
    return {
      ...log,
      member: 1,
      leader: this.#isLeader ? 1 : 0,
      hasOutdatedSnapshot: false,
      isLeader: this.#isLeader,
      quorumEpoch,
      journalSize: size,
    };
  }

  snapshot() {
    return this.#disk.snapshot;
  }

  campaign() {
    this.#disk.quorumEpoch += 1;
    this.#isLeader = true;
    this.#proposed.push(new Uint8Array());
    return undefined;
  }

  propose(content: Uint8Array) {
    if (!this.#isLeader) return failed({ code: 'not-leader', message: '' } as const);
    this.#proposed.push(content);
    return ok({ index: this.#last + this.#proposed.length, quorumEpoch: this.#disk.quorumEpoch });
  }

  members() {
    return [{ member: 1, isVoter: true, logEnd: this.#last }];
  }

  join = notAlone;
  guardVotes = notAlone;
  addWitness = notAlone;
  entries = notAlone;
  foundWith = notAlone;
  forgetLeader = notAlone;
  transferLeadership = notAlone;
  proposeChange = notAlone;

  setElectionTicks() {
    return undefined;
  }

  step() {
    return undefined;
  }

  tick() {
    return undefined;
  }

  processReady() {
    const committed = this.#disk.entries.slice(this.#handedOut - this.#disk.snapshot.index);
    this.#handedOut = this.#last;
    return ok({ committed, outgoing: [] });
  }

  write(compaction: LogCompaction | undefined, done: (failure: IoFailure | undefined) => void) {
    if (compaction !== undefined) this.#compact(compaction);
    else if (this.#proposed.length === 0) this.#disk.commitMarkers += 1;
    for (const content of this.#proposed.splice(0)) {
      if (this.#disk.writesLeft <= 0) return done({ code: 'io', message: 'the disk is gone' });
      this.#disk.writesLeft -= 1;
      this.#disk.size += 8192;
      this.#disk.entries.push({ index: this.#last + 1, quorumEpoch: this.#disk.quorumEpoch, content });
    }
    done(undefined);
  }

  #compact({ index, content }: LogCompaction) {
    const { entries, snapshot, quorumEpoch } = this.#disk;
    this.#disk.entries = entries.slice(index - snapshot.index);
    this.#disk.snapshot = { index, quorumEpoch, content };
    this.#disk.size = content.length;
    this.#disk.rewrites += 1;
  }

  close() {
    return undefined;
  }
}

interface RecordedEvents {
  readonly assignments: { readonly number: number; readonly assignment: ShardAssignment }[];
  readonly views: ViewChange[];
  readonly fatal: (readonly [ExitReason, string])[];
  ready: number;
}

const shardsCount = 2;

/** A node whose shards and gateways respond when `settle` is called. */
class Node {
  readonly clock = new TestClock();
  readonly recorded: RecordedEvents = { assignments: [], views: [], fatal: [], ready: 0 };
  readonly view = new View({ nodeId: 1, autoCreateTopics: true });
  readonly controlPlane: ControlPlane;
  readonly hosted = new Map<string, HostedPartition>();
  readonly leaderEpochs = new Map<string, number>();
  #handle = 0;

  constructor(disk: TestDisk, startCount: number, options: Partial<ControlPlaneOptions> = {}) {
    const events: ControlPlaneEvents = {
      onAssignment: (number, assignment) => this.recorded.assignments.push({ number, assignment }),
      onRoles: ({ roles }) => {
        for (const role of roles) this.leaderEpochs.set(`${role.topicId}-${role.partition}`, role.leaderEpoch);
      },
      onView: (change) => this.recorded.views.push(change),
      onReady: () => {
        this.recorded.ready += 1;
      },
      ...singleNodeEvents,
      onRemoved: () => undefined,
      onFatal: (reason, message) => this.recorded.fatal.push([reason, message]),
    };
    const node = { log: new TestLog(disk), clock: this.clock, startCount, shardsCount, partitions: 3 };
    this.controlPlane = new ControlPlane({ ...singleNodeOptions(node), ...options }, events);
  }

  /** Makes the shards and gateways apply and acknowledge everything sent to them. */
  settle(): void {
    this.clock.advance(1);
    // Acknowledging one assignment makes the controller send the shard its next one.
    for (let next = this.recorded.assignments.shift(); next !== undefined; next = this.recorded.assignments.shift()) {
      const { number, assignment } = next;
      for (const partition of assignment.host) this.hosted.set(`${partition.topicId}/${partition.partition}`, partition);
      for (const { topicId, partition } of assignment.remove) this.hosted.delete(`${topicId}/${partition}`);
      const results = assignment.host.map(({ topicId, partition }) => ({ topicId, partition, handle: this.#handle++ }));
      this.controlPlane.assigned(number, assignment.shard, results);
    }
    for (const change of this.recorded.views.splice(0)) {
      this.view.apply(change);
      this.controlPlane.viewApplied(change.version);
    }
  }
}

function started(disk: TestDisk, startCount: number, options: Partial<ControlPlaneOptions> = {}): Node {
  const node = new Node(disk, startCount, options);
  node.controlPlane.start();
  node.settle();
  return node;
}

async function settleAndAwait<T>(node: Node, pending: Promise<T>): Promise<T> {
  node.settle();
  return await pending;
}

const topic = (name: string) => ({ name, configs: {} });

test('createTopic resolves only after the shards host the topic and the gateways route to it', async () => {
  const node = started(new TestDisk(), 5);
  expect(node.recorded.ready).toBe(1);
  let isResolved = false;
  const pending = node.controlPlane.commands.createTopic(topic('a'), false).then((result) => {
    isResolved = true;
    return result;
  });
  node.clock.advance(1);
  const { assignments } = node.recorded;
  expect(assignments.flatMap(({ assignment }) => assignment.host)).toHaveLength(3);
  for (const { number, assignment } of assignments.splice(0)) {
    await Promise.resolve();
    expect(node.recorded.views).toHaveLength(0);
    const hosted = assignment.host.map(({ topicId, partition }) => ({ topicId, partition, handle: 10 + partition }));
    node.controlPlane.assigned(number, assignment.shard, hosted);
  }
  expect(node.recorded.views).toHaveLength(1);
  await Promise.resolve();
  expect(isResolved).toBe(false);
  node.settle();
  const route = await pending;
  expect(route).toMatchObject({ ok: true, value: { name: 'a', durability: 'fsync', batchSizeMax: 1_048_588 } });
  const partitions = route.ok ? route.value.partitions : [];
  expect(partitions.map(({ handle, leaderEpoch }) => [handle, leaderEpoch])).toEqual([
    [10, 0],
    [11, 0],
    [12, 0],
  ]);
  expect(node.view.topic('a')).toEqual(route.ok && route.value);
});

test('concurrent commands share one log entry, and each sees the effects of those before it', async () => {
  const disk = new TestDisk();
  const node = started(disk, 1);
  const before = disk.entries.length;
  const results = Promise.all([
    node.controlPlane.commands.createTopic(topic('a'), false),
    node.controlPlane.commands.createTopic(topic('a'), false),
    node.controlPlane.commands.addPartitions('a', 5, false),
    node.controlPlane.commands.alterTopic('a', { set: { durability: 'buffered' }, reset: [] }, false),
    node.controlPlane.commands.deleteTopic('b'),
  ]);
  const [created, again, grown, altered, deleted] = await settleAndAwait(node, results);
  expect(disk.entries.length).toBe(before + 1);
  expect([created.ok, grown.ok, altered.ok]).toEqual([true, true, true]);
  expect(again).toMatchObject({ ok: false, error: { error: 'topic-exists' } });
  expect(deleted).toMatchObject({ ok: false, error: { error: 'unknown-topic' } });
  expect(node.view.topic('a')).toMatchObject({ durability: 'buffered', partitions: { length: 5 } });
  expect(node.view.configsOf('a')).toEqual({ 'flush.messages': '9223372036854775807' });
});

test('a deleted topic leaves the view before shards remove it, and the delete resolves after they have', async () => {
  const node = started(new TestDisk(), 1);
  const created = await settleAndAwait(node, node.controlPlane.commands.createTopic(topic('a'), false));
  const pending = node.controlPlane.commands.deleteTopic('a');
  node.clock.advance(1);
  expect(node.recorded.views.map(({ removed }) => removed.map(({ name }) => name))).toEqual([['a']]);
  expect(node.recorded.assignments.flatMap(({ assignment }) => assignment.remove)).toHaveLength(3);
  expect(await settleAndAwait(node, pending)).toEqual({ ok: true, value: created.ok && created.value.topicId });
  expect([node.view.topic('a'), node.hosted.size]).toEqual([undefined, 0]);
  const again = await settleAndAwait(node, node.controlPlane.commands.createTopic(topic('a'), false));
  expect(again.ok && again.value.topicId).not.toBe(created.ok && created.value.topicId);
  expect(node.view.topic('a')?.topicId).toBe(again.ok && again.value.topicId);
});

test('sends each shard one assignment at a time, in log order', async () => {
  const node = started(new TestDisk(), 1);
  const first = node.controlPlane.commands.createTopic({ ...topic('a'), partitions: 8 }, false);
  node.clock.advance(1);
  const second = node.controlPlane.commands.alterTopic('a', { set: { durability: 'buffered' }, reset: [] }, false);
  node.clock.advance(1);
  const third = node.controlPlane.commands.deleteTopic('a');
  node.clock.advance(1);
  expect(node.recorded.assignments.map(({ assignment }) => assignment.shard)).toEqual([0, 1]);
  expect(node.recorded.assignments.every(({ assignment }) => assignment.host[0]?.settings.durability === 'fsync')).toBe(true);
  const [created, altered, deleted] = await settleAndAwait(node, Promise.all([first, second, third]));
  expect(created).toMatchObject({ ok: false, error: { error: 'unknown-topic' } });
  expect([altered.ok, deleted.ok]).toEqual([false, true]);
  expect([node.hosted.size, node.view.topic('a')]).toEqual([0, undefined]);
});

test('validateOnly changes nothing and fails like the real request', async () => {
  const disk = new TestDisk();
  const node = started(disk, 1);
  const before = disk.entries.length;
  expect(await node.controlPlane.commands.createTopic(topic('a'), true)).toMatchObject({
    ok: true,
    value: { partitions: { length: 3 } },
  });
  expect(await node.controlPlane.commands.createTopic(topic('..'), true)).toMatchObject({ error: { error: 'invalid-topic' } });
  expect(await node.controlPlane.commands.addPartitions('a', 9, true)).toMatchObject({ error: { error: 'unknown-topic' } });
  expect([disk.entries.length, node.controlPlane.image.topics.size]).toEqual([before, 0]);
});

test('a partition that cannot be hosted fails only the command for its own topic', async () => {
  const node = started(new TestDisk(), 1);
  const results = Promise.all([
    node.controlPlane.commands.createTopic(topic('a'), false),
    node.controlPlane.commands.createTopic(topic('b'), false),
  ]);
  node.clock.advance(1);
  const bad = node.controlPlane.image.byName.get('a')?.topicId;
  for (const { number, assignment } of node.recorded.assignments.splice(0)) {
    const hosted = assignment.host.map(({ topicId, partition }) =>
      topicId === bad && partition === 1
        ? { topicId, partition, failure: { error: 'disk-full' } as const }
        : { topicId, partition, handle: 1 },
    );
    node.controlPlane.assigned(number, assignment.shard, hosted);
  }
  const [a, b] = await settleAndAwait(node, results);
  expect(a).toEqual({ ok: false, error: { error: 'disk-full' } });
  expect(b.ok).toBe(true);
  expect(node.view.topic('a')?.partitions.map(({ handle }) => handle)).toEqual([1, -1, 1]);
});

test('a partition whose change failed stays readable and rejects appends until a change succeeds', async () => {
  const node = started(new TestDisk(), 1);
  await settleAndAwait(node, node.controlPlane.commands.createTopic({ ...topic('a'), partitions: 1 }, false));
  const failure = { error: 'storage-failed', message: 'the journal failed' } as const;
  const altered = node.controlPlane.commands.alterTopic('a', { set: { durability: 'buffered' }, reset: [] }, false);
  node.clock.advance(1);
  for (const { number, assignment } of node.recorded.assignments.splice(0)) {
    const results = assignment.host.map(({ topicId, partition }) => ({ topicId, partition, handle: 7, failure }));
    node.controlPlane.assigned(number, assignment.shard, results);
  }
  expect(await settleAndAwait(node, altered)).toEqual({ ok: false, error: failure });
  expect(node.view.topic('a')?.partitions).toMatchObject([{ handle: 7, produceRejection: failure }]);
  await settleAndAwait(node, node.controlPlane.commands.alterTopic('a', { set: {}, reset: ['durability'] }, false));
  expect(node.view.topic('a')?.partitions[0]?.produceRejection).toBeUndefined();
});

test('a change succeeds despite partitions that had already failed, but reports a new failure', async () => {
  const node = started(new TestDisk(), 1);
  const failure = { error: 'disk-full', message: 'no room for its files' } as const;
  const respondWith = (failing: readonly number[]) => {
    node.clock.advance(1);
    for (const { number, assignment } of node.recorded.assignments.splice(0)) {
      const results = assignment.host.map(({ topicId, partition }) =>
        failing.includes(partition) ? { topicId, partition, failure } : { topicId, partition, handle: partition },
      );
      node.controlPlane.assigned(number, assignment.shard, results);
    }
    node.settle();
  };
  const alter = (ms: string) => node.controlPlane.commands.alterTopic('a', { set: { 'retention.ms': ms }, reset: [] }, false);
  const created = node.controlPlane.commands.createTopic(topic('a'), false);
  respondWith([1]);
  expect(await created).toEqual({ ok: false, error: failure });
  const shortened = alter('1000');
  respondWith([1]);
  expect(await shortened).toEqual({ ok: true, value: undefined });
  const again = alter('2000');
  respondWith([1, 2]);
  expect(await again).toEqual({ ok: false, error: failure });
});

test('allocates a producer ID without waiting for a topic command in the same entry', async () => {
  const node = started(new TestDisk(), 1);
  const created = node.controlPlane.commands.createTopic(topic('a'), false);
  const producer = node.controlPlane.commands.allocateProducer();
  node.clock.advance(1);
  expect(await producer).toMatchObject({ ok: true });
  expect(node.recorded.assignments.length).toBeGreaterThan(0);
  expect(await settleAndAwait(node, created)).toMatchObject({ ok: true });
});

test('rejects commands when the queue is full or the controller is closed', async () => {
  const node = started(new TestDisk(), 1, { capacity: 2 });
  const results = ['a', 'b', 'c'].map((name) => node.controlPlane.commands.createTopic(topic(name), false));
  expect(await results[2]).toEqual({ ok: false, error: { error: 'overloaded' } });
  node.clock.advance(1);
  node.controlPlane.close();
  expect(await Promise.all(results.slice(0, 2))).toEqual([0, 1].map(() => ({ ok: false, error: { error: 'shutting-down' } })));
  expect(await node.controlPlane.commands.createTopic(topic('d'), false)).toEqual({
    ok: false,
    error: { error: 'shutting-down' },
  });
  expect(await node.controlPlane.commands.allocateProducer()).toEqual({ ok: false, error: { error: 'shutting-down' } });
  expect(node.recorded.fatal).toEqual([]);
});

test('a journal failure stops the node, and no command reports success', async () => {
  const disk = new TestDisk();
  const node = started(disk, 1);
  disk.writesLeft = 0;
  const pending = node.controlPlane.commands.createTopic(topic('a'), false);
  expect(await settleAndAwait(node, pending)).toEqual({ ok: false, error: { error: 'timed-out' } });
  expect(node.recorded.fatal).toEqual([['diskOffline', 'the disk is gone']]);
  expect(await node.controlPlane.commands.createTopic(topic('b'), false)).toMatchObject({ error: { error: 'shutting-down' } });
});

test.each<[ExitReason, Uint8Array]>([
  ['failed', Uint8Array.from([77, 0, 0, 0, 0, 0])],
  ['corruption', Uint8Array.from([4, 0, 1, 0, 0, 0, 0])],
  ['corruption', encodeRecords([{ type: 'topic-deleted', topicId: '1'.repeat(32) as never }])],
])('an unreadable log stops the node: %s', (reason, content) => {
  const disk = new TestDisk();
  disk.entries.push({ index: 2, quorumEpoch: 1, content });
  const node = new Node(disk, 1);
  node.controlPlane.start();
  expect(node.recorded.fatal).toMatchObject([[reason, expect.any(String)]]);
  expect(node.recorded.assignments).toEqual([]);
});

test('writes a commit marker when commands pause, and compacts a long journal', async () => {
  const disk = new TestDisk();
  const node = started(disk, 1);
  for (let number = 0; number < 200; number++)
    await settleAndAwait(node, node.controlPlane.commands.createTopic(topic(`t${number}`), false));
  expect(disk.rewrites).toBeGreaterThan(0);
  expect(disk.entries.length).toBeLessThan(200);
  node.clock.advance(100);
  const { commitMarkers } = disk;
  expect(commitMarkers).toBeGreaterThan(0);
  node.clock.advance(1000);
  expect(disk.commitMarkers).toBe(commitMarkers);
  const again = started(disk, 2);
  expect([...again.controlPlane.image.byName.keys()].sort()).toEqual([...node.controlPlane.image.byName.keys()].sort());
  expect(again.hosted.size).toBe(600);
});

const run = fc.record({
  writes: fc.integer({ min: 0, max: 12 }),
  steps: fc.array(fc.constantFrom('producer', 'create', 'delete', 'grow', 'alter'), { maxLength: 12 }),
});

test('across random crashes, IDs are never reused, acknowledged changes survive and epochs increase', async () => {
  await fc.assert(
    fc.property(fc.array(run, { maxLength: 6 }), async (runs) => {
      const disk = new TestDisk();
      const producers: number[] = [];
      const topicIds: string[] = [];
      const names = new Map<string, boolean>();
      const usedEpochs = new Map<string, number>();
      for (const [number, { writes, steps }] of runs.entries()) {
        disk.writesLeft = writes;
        const node = started(disk, number * 2 + 1);
        for (const { topicId, partition } of node.hosted.values()) {
          const key = `${topicId}-${partition}`;
          expect(node.leaderEpochs.get(key)).toBeGreaterThan(usedEpochs.get(key) ?? 0);
        }
        for (const [name, exists] of names) {
          if (node.recorded.fatal.length === 0) expect(node.view.topic(name) !== undefined, name).toBe(exists);
        }
        for (const [at, step] of steps.entries()) {
          const name = `t${at % 3}`;
          if (step === 'producer') {
            // Allocate enough IDs to exhaust blocks.
            for (let count = 0; count < 400; count++) {
              const allocated = node.controlPlane.commands.allocateProducer();
              if (count % 100 === 0) node.settle();
              const result = await settleAndAwait(node, allocated);
              if (!result.ok) break;
              producers.push(result.value.producerId);
            }
          } else if (step === 'create') {
            const result = await settleAndAwait(node, node.controlPlane.commands.createTopic(topic(name), false));
            if (result.ok) topicIds.push(result.value.topicId);
            if (result.ok) names.set(name, true);
            else if (result.error.error === 'timed-out') names.delete(name);
          } else if (step === 'delete') {
            const result = await settleAndAwait(node, node.controlPlane.commands.deleteTopic(name));
            if (result.ok) names.set(name, false);
            else if (result.error.error === 'timed-out') names.delete(name);
          } else if (step === 'grow') {
            await settleAndAwait(node, node.controlPlane.commands.addPartitions(name, 3 + at, false));
          } else {
            await settleAndAwait(
              node,
              node.controlPlane.commands.alterTopic(name, { set: { 'retention.ms': String(at) }, reset: [] }, false),
            );
          }
        }
        for (const [key, leaderEpoch] of node.leaderEpochs) usedEpochs.set(key, leaderEpoch);
      }
      expect(new Set(producers).size).toBe(producers.length);
      expect(new Set(topicIds).size).toBe(topicIds.length);
    }),
    { numRuns: 50 },
  );
});
