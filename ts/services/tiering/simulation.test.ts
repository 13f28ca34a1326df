import * as fc from 'fast-check';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { folderOf } from './segment-index.js';
import { batchAt, name, Replica, ServiceRun, type World } from './simulation.fixture.js';

interface SimulatedNode {
  readonly replica: Replica;
  service: ServiceRun;
}

/** Three replicas. A follower learns of new records, of the log start and of its own deposal only when it catches up. */
class Simulation {
  readonly world: World;
  readonly nodes: readonly SimulatedNode[];
  leader: SimulatedNode;
  #leaderEpoch = 0;
  /** The highest offset below which a client has asked to delete. */
  #deletedBelow = 0;

  constructor(delays: readonly number[]) {
    this.world = { changes: [], objects: new Map(), delays: [...delays], isTopicDeleted: false };
    this.nodes = [4, 5, 7]
      .map((length) => new Replica(length))
      .map((replica) => ({ replica, service: new ServiceRun(this.world, replica) }));
    this.leader = this.nodes[0] as SimulatedNode;
    this.leader.replica.leaderEpoch = 0;
  }

  append(): void {
    this.leader.replica.records.push(...Array<number>(6).fill(this.#leaderEpoch));
  }

  catchUp(node: SimulatedNode): void {
    if (node === this.leader) return;
    const { records, start } = this.leader.replica;
    Object.assign(node.replica, { records: [...records], start: Math.max(start, node.replica.start), leaderEpoch: undefined });
  }

  elect(node: SimulatedNode): void {
    node.replica.records = [...this.leader.replica.records];
    node.replica.leaderEpoch = ++this.#leaderEpoch;
    this.leader = node;
  }

  /** The node leads with whatever it has, and the others become copies of it. */
  electUnclean(node: SimulatedNode): void {
    this.leader = node;
    this.elect(node);
    for (const other of this.nodes) {
      other.replica.start = node.replica.start;
      this.catchUp(other);
    }
  }

  restart(node: SimulatedNode): void {
    node.service.isKilled = true;
    node.service = new ServiceRun(this.world, node.replica);
  }

  deleteRecords(node: SimulatedNode): void {
    const { log } = this.leader.replica;
    const offset = Math.floor(log.end / (1 + 2 * this.nodes.indexOf(node)));
    this.#deletedBelow = Math.max(this.#deletedBelow, offset);
    void this.leader.service.manager.deleteBefore(log, offset);
  }

  async run(durationMs: number): Promise<void> {
    for (const { service } of this.nodes) service.manager.runRound().catch(() => undefined);
    await vi.advanceTimersByTimeAsync(durationMs);
  }

  /** Lets every upload and deletion finish, without further faults. */
  async settle(): Promise<void> {
    this.world.delays.length = 0;
    for (const node of this.nodes) this.catchUp(node);
    for (let round = 0; round < 5; round++) {
      for (const { service } of this.nodes) service.catalog.catchUp(this.world.changes);
      await this.run(3_600_000);
    }
  }

  /** A fresh reader must find exactly the leader's records at every offset that some replica has dropped from its disk. */
  async check(): Promise<void> {
    const { reader, catalog } = new ServiceRun(this.world, this.leader.replica);
    const start = catalog.logOf(name).head?.start ?? 0;
    const until = Math.max(...this.nodes.map(({ replica }) => replica.start));
    expect(start).toBeLessThanOrEqual(this.#deletedBelow);
    for (let from = start; from < until;) {
      const range = { ...name, from, until };
      expect(await reader.find(range, from)).toMatchObject({ value: { offset: from } });
      const read = reader.read(range, 1 << 20);
      if (!read.ok || !('bytes' in read.value)) expect.fail(`offset ${from} is not readable: ${JSON.stringify(read)}`);
      const expected = this.leader.replica.records
        .slice(from, read.value.next)
        .map((epoch, index) => batchAt(from + index, epoch));
      expect(Buffer.concat(expected).equals(read.value.bytes), `the batches at offset ${from}`).toBe(true);
      from = read.value.next;
    }
  }
}

const actions = ['append', 'append', 'append', 'append', 'catchUp', 'elect', 'electUnclean', 'restart', 'deleteRecords'] as const;
const steps = fc.array(fc.tuple(fc.constantFrom(...actions), fc.nat(2), fc.nat(150)), { minLength: 20, maxLength: 40 });
const delays = fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 200, maxLength: 300 });

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

test('through elections, deposed leaders, restarts and lost requests, no record is lost and no object is left behind', async () => {
  const property = fc.property(steps, delays, async (plan, requestDelays) => {
    const simulation = new Simulation(requestDelays);
    const { world, nodes } = simulation;
    for (const [action, index, durationMs] of plan) {
      simulation[action](nodes[index] as SimulatedNode);
      await simulation.run(durationMs);
      await simulation.check();
    }
    await simulation.settle();
    await simulation.check();
    const { replica, service } = simulation.leader;
    expect(replica.log.segments.length).toBeLessThanOrEqual(1);
    const { segments, detached } = service.catalog.logOf(name);
    const folders = [...segments.map(({ key }) => key), ...detached].map(folderOf);
    expect([...world.objects.keys()].filter((key) => !folders.some((folder) => key.startsWith(folder)))).toEqual([]);

    world.isTopicDeleted = true;
    replica.leaderEpoch = undefined;
    await simulation.settle();
    expect([world.objects.size, service.catalog.logs().length, service.catalog.discarded.size]).toEqual([0, 0, 0]);
  });
  await fc.assert(property, { numRuns: 60 });
});

test('segments that were discarded while the clock was a year ahead are deleted after it has been corrected', async () => {
  const simulation = new Simulation([]);
  const { world, leader } = simulation;
  simulation.append();
  await simulation.settle();
  expect(world.objects.size).toBeGreaterThan(0);
  const correctMs = Date.now();
  vi.setSystemTime(correctMs + 365 * 86_400_000);
  void leader.service.manager.deleteBefore(leader.replica.log, leader.replica.log.end);
  await vi.advanceTimersByTimeAsync(100);
  vi.setSystemTime(correctMs);
  await simulation.settle();
  expect([world.objects.size, leader.service.catalog.discarded.size]).toEqual([0, 0]);
});
