import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { storeMarker, storeValues } from '../../../support/gateway/transactional-batches.js';
import { deliveriesIn, type Later, type Leader, runMicrotasks, type StateCall, World } from './world.js';

// Members, partition leaders and the coordinator in random order, while calls are delayed, repeated and lost, leaders are
// replaced without knowing it, and the coordinator loses power. A record's value is its offset.

const lockMs = 1000;
const memberIds = ['a', 'b', 'c'];

interface Holding {
  readonly memberId: string;
  readonly leader: Leader;
  readonly offset: number;
}

class ShareSimulation {
  readonly world: World;
  readonly written = new Set<number>();
  /** The offsets whose acceptance has succeeded, and those for which it may have. */
  readonly accepted = new Set<number>();
  readonly inDoubt = new Set<number>();
  readonly seen: Set<string>;
  readonly #held: Holding[] = [];
  readonly #fetches = new Map<
    string,
    { readonly fetch: ReturnType<World['startFetch']>; readonly leader: Leader; readonly accepted: Set<number> }
  >();
  readonly #accepts = new Map<Later<string>, number>();
  /** The calls that the coordinator may still receive, whatever their caller was told. */
  readonly #sent: StateCall[] = [];

  constructor(world: World, seen: Set<string>) {
    this.world = world;
    this.seen = seen;
  }

  readonly actions = {
    append: (pick: number) => {
      const { shard } = this.world.leader;
      const offsets = Array.from({ length: 1 + (pick % 3) }, (_, at) => shard.partition(0).end + at);
      const isAborted = pick % 5 === 0;
      storeValues(shard, 0, offsets.map(String), isAborted ? { producerId: 1 } : undefined);
      if (isAborted) storeMarker(shard, 0, 1, false);
      else for (const offset of offsets) this.written.add(offset);
    },
    fetch: (pick: number) => {
      const memberId = memberIds[pick % 3] as string;
      const leader = this.world.leaders.at(pick % 7 === 0 ? -2 : -1) ?? this.world.leader;
      if (this.#fetches.has(memberId)) return;
      const fetch = this.world.startFetch(memberId, { recordsMax: 1 + (pick % 4) }, leader);
      this.#fetches.set(memberId, { fetch, leader, accepted: new Set(leader === this.world.leader ? this.accepted : []) });
    },
    acknowledge: (pick: number) => {
      const [holding] = this.#held.splice(pick % (this.#held.length || 1), 1);
      if (holding === undefined) return;
      const { memberId, leader, offset } = holding;
      const type = pick % 5 === 4 ? 'release' : 'accept';
      const outcome = this.world.startAcknowledge(memberId, offset, offset, type, leader);
      // One that fails at once has changed nothing.
      if (type === 'accept' && outcome.value === undefined) this.#accepts.set(outcome, offset);
    },
    shard: (pick: number) => this.world.leaders[pick % this.world.leaders.length]?.shard.runOne(pick),
    deliver: (pick: number) => this.#takeCall(pick)?.deliver(),
    lose: (pick: number) => this.#takeCall(pick)?.timeOut(),
    timeOut: (pick: number) => this.#sent.at(-1 - (pick % 3))?.timeOut(),
    repeat: (pick: number) => this.#sent.at(-1 - (pick % 6))?.deliver(),
    sync: () => this.world.coordinator.log.settle(1),
    settle: () => {
      this.#sent.push(...this.world.calls);
      return this.world.settle();
    },
    time: (pick: number) => this.world.coordinator.clock.advance(pick % 4 === 0 ? lockMs : 60),
    elect: () => this.world.elect(),
    cutPower: (pick: number) => {
      this.world.coordinator.log.cutPower(pick % 2);
      this.world.coordinator.restart();
    },
  };

  #takeCall(pick: number): StateCall | undefined {
    const [call] = this.world.calls.splice(pick % (this.world.calls.length || 1), 1);
    if (call !== undefined) this.#sent.push(call);
    return call;
  }

  /** Checks the responses that have arrived. */
  observe(): void {
    for (const [outcome, offset] of this.#accepts) {
      if (outcome.value === undefined) continue;
      this.#accepts.delete(outcome);
      this.seen.add(outcome.value);
      if (outcome.value === 'ok' && this.accepted.has(offset)) throw new Error(`${offset} was accepted twice`);
      (outcome.value === 'ok' ? this.accepted : this.inDoubt).add(offset);
    }
    for (const [memberId, { fetch, leader, accepted }] of this.#fetches) {
      if (fetch.value === undefined) continue;
      this.#fetches.delete(memberId);
      for (const delivery of deliveriesIn(fetch.value.filter(({ result }) => result.ok))) {
        const offset = Number.parseInt(delivery, 10);
        if (!this.written.has(offset)) throw new Error(`${delivery} is not a committed record`);
        if (accepted.has(offset)) throw new Error(`${delivery} was delivered after it had been accepted`);
        if (!delivery.endsWith('/1')) this.seen.add('redelivery');
        this.#held.push({ memberId, leader, offset });
      }
    }
  }

  /** Lets one member accept everything that a new leader delivers, after a power cut. */
  async finish(): Promise<void> {
    const { world } = this;
    await this.actions.settle();
    this.observe();
    this.#held.length = 0;
    for (const { fetch } of this.#fetches.values()) fetch.stop();
    this.#fetches.clear();
    this.actions.cutPower(0);
    world.elect();
    await world.settle();
    for (let heldCount = 1; heldCount > 0;) {
      this.actions.fetch(3);
      await world.settle();
      this.observe();
      heldCount = this.#held.length;
      while (this.#held.length > 0) this.actions.acknowledge(0);
      await world.settle();
      this.observe();
    }
  }
}

const weights: Readonly<Record<keyof ShareSimulation['actions'], number>> = {
  append: 8,
  fetch: 14,
  acknowledge: 14,
  shard: 6,
  deliver: 6,
  lose: 2,
  timeOut: 2,
  repeat: 3,
  sync: 5,
  settle: 10,
  time: 4,
  elect: 1,
  cutPower: 1,
};
const names = Object.entries(weights).flatMap(([name, weight]) => Array<keyof typeof weights>(weight).fill(name as never));
const steps = fc.array(fc.noBias(fc.tuple(fc.constantFrom(...names), fc.nat(10_000))), { minLength: 150, maxLength: 150 });

test('every committed record is delivered, none is accepted twice, and the leader delivers none that was accepted', async () => {
  const seen = new Set<string>();
  const property = fc.property(steps, async (steps) => {
    const config = { shareRecordLockDurationMs: lockMs, shareDeliveryCountLimit: 1000, sharePartitionMaxRecordLocks: 8 };
    const run = new ShareSimulation(await World.start({ ...config, shareIsolationLevel: 'read_committed' }), seen);
    for (const [name, pick] of steps) {
      await run.actions[name](pick);
      await runMicrotasks();
      run.observe();
    }
    await run.finish();
    expect([...run.written].filter((offset) => !run.accepted.has(offset) && !run.inDoubt.has(offset))).toEqual([]);
  });
  await fc.assert(property, { numRuns: Number(process.env['SHARE_RUNS'] ?? 100) });
  expect([...seen].sort()).toEqual(['coordinator-not-available', 'invalid-record-state', 'ok', 'redelivery']);
});
