import { decodeRecord } from '../../../../ts/coordinator/groups/records/record.js';
import { GroupRuntime } from '../../../../ts/coordinator/groups/runtime.js';
import { coordinatorDefaults } from '../../../../ts/coordinator/groups/settings.js';
import type { GroupOperation, GroupOperations, GroupResponse, JoinResult } from '../../../../ts/model/groups/group-requests.js';
import { FakeGroupCluster } from '../../../support/fake-group-cluster.js';
import { ManualClock } from '../../../support/gateway/memory-cluster.js';
import { failOnInternalError } from '../../../support/internal-errors.js';
import { flushMicrotasks, newCounters } from './harness.js';
import { MemoryLog, toPlainState } from './memory-log.js';
import { bytes, text } from './scenario.js';

/** One random action: its kind, the client that it applies to, and an amount. */
export type Move = readonly [kind: keyof RandomMembers['moves'], slot: number, amount: number];

interface Client {
  readonly instanceId: string | undefined;
  memberId: string;
  generationId: number;
  joined: JoinResult | undefined;
  hasSynced: boolean;
  isBusy: boolean;
}

const settings = {
  ...coordinatorDefaults,
  group: { ...coordinatorDefaults.group, initialRebalanceDelayMs: 1_000 },
  // Disable expiry, because a deleted group restarts at generation zero and this model does not cover that.
  sweepIntervalMs: 1e12,
};
const slots = 4;

/**
 * A randomized model of group members over a log that can fail or lose appends. Every response is checked against the
 * coordinator's guarantees.
 */
export class RandomMembers {
  readonly log = new MemoryLog();
  readonly #clock = new ManualClock();
  readonly #clients: Client[];
  #runtime: GroupRuntime;
  #seed = 0;
  /** Numbers each run of the coordinator, from load to failure. State that was not durable does not reach the next run. */
  #run = 0;
  #waiting = 0;
  #counter = 0;
  #decoded = 0;
  readonly #durableOffsets = new Set<number>();
  /** Entries of the form "generation:assignment". */
  readonly #durableAssignments = new Set<string>();
  #acknowledged = -1;
  #newest = -1;
  readonly #leaders = new Map<string, string>();
  readonly #assignments = new Map<number, string>();
  readonly violations: string[] = [];
  /** Counts successful operations, because a run in which everything is rejected proves nothing. */
  readonly allowed = { join: 0, sync: 0, heartbeat: 0, leave: 0, commit: 0, fetchOffsets: 0, compare: 0 };

  readonly moves = {
    go: (slot: number, amount: number) => this.#go(slot, amount),
    join: (slot: number) => this.#join(slot),
    sync: (slot: number) => this.#sync(slot),
    heartbeat: (slot: number) => this.#heartbeat(slot),
    commit: (slot: number, amount: number) => this.#commit(slot, amount % 4 === 0 ? 1 : 0),
    fetch: () => this.#fetch(),
    leave: (slot: number) => this.#leave(slot),
    forget: (slot: number) => this.#forget(slot),
    pass: (_: number, amount: number) => this.#clock.advance(amount * 50),
    settle: (_: number, amount: number) => this.log.settle(1 + (amount % 3)),
    fail: (_: number, amount: number) => this.#fail(amount),
    cut: (_: number, amount: number) => this.#cut(amount),
    compare: () => this.#compare(),
  } as const;

  constructor() {
    this.#clients = Array.from({ length: slots }, (_, slot) => ({
      instanceId: slot === 0 ? `i${slot}` : undefined,
      memberId: '',
      generationId: -1,
      joined: undefined,
      hasSynced: false,
      isBusy: false,
    }));
    this.#runtime = this.#start();
  }

  async play(moves: readonly Move[]): Promise<void> {
    await flushMicrotasks();
    for (const [kind, slot, amount] of moves) {
      await this.moves[kind](slot % slots, amount);
      await flushMicrotasks();
    }
    await this.#finish();
  }

  #start(): GroupRuntime {
    const random = { bytes: (size: number) => new Uint8Array(size).map((_, at) => (at < 3 ? ++this.#seed : this.#run)) };
    const { log } = this;
    return new GroupRuntime({
      cluster: new FakeGroupCluster(),
      partition: 0,
      partitionsCount: 1,
      isReplicated: false,
      log,
      clock: this.#clock,
      random,
      settings,
      counters: newCounters(),
      onProblem: failOnInternalError,
    });
  }

  #client(slot: number): Client {
    const client = this.#clients[slot];
    if (client === undefined) throw new Error(`no client ${slot}`);
    return client;
  }

  #claim(slot: number) {
    const { memberId, instanceId, generationId } = this.#client(slot);
    return { groupId: 'g', memberId, instanceId, generationId };
  }

  #send<V extends GroupOperation>(
    operation: V,
    request: GroupOperations[V]['request'],
    onResponse: (response: GroupResponse<V>) => void = () => undefined,
  ) {
    this.#waiting += 1;
    this.#runtime.send(operation, request, (response) => {
      this.#waiting -= 1;
      this.#decode();
      if (response.ok && operation in this.allowed) this.allowed[operation as keyof typeof this.allowed] += 1;
      onResponse(response);
    });
  }

  /** Performs the next step of a well-behaved client. */
  #go(slot: number, amount: number): void {
    const client = this.#client(slot);
    if (client.isBusy) return;
    if (client.joined === undefined) this.#join(slot);
    else if (!client.hasSynced) this.#sync(slot);
    else if (amount % 2 === 0) this.#heartbeat(slot);
    else this.#commit(slot, 0);
  }

  #heartbeat(slot: number): void {
    const client = this.#client(slot);
    this.#send('heartbeat', this.#claim(slot), (response) => this.#handleError(client, response));
  }

  /** Updates a client's state after an error, as a real client would. */
  #handleError(client: Client, response: GroupResponse): void {
    if (response.ok) return;
    const { error } = response.error;
    if (error === 'unknown-member-id' || error === 'fenced-instance-id') client.memberId = '';
    if (error !== 'coordinator-not-available' && error !== 'coordinator-load-in-progress') client.joined = undefined;
  }

  #join(slot: number): void {
    const client = this.#client(slot);
    const run = this.#run;
    const { memberId, instanceId } = client;
    client.isBusy = true;
    this.#send(
      'join',
      {
        groupId: 'g',
        memberId,
        instanceId,
        clientId: `c${slot}`,
        clientHost: '/h',
        sessionTimeoutMs: 6_000 + slot * 2_000,
        rebalanceTimeoutMs: 10_000,
        protocolType: 'consumer',
        protocols: [
          { name: 'range', metadata: bytes(`${slot}.${this.#client(slot).generationId < 0 ? 0 : this.#counter++ % 5}`) },
        ],
        requiresKnownMemberId: slot % 3 !== 2,
        canSkipAssignment: true,
      },
      (response) => {
        client.isBusy = false;
        if (response.ok) this.#joined(client, response.value, run);
        else if (response.error.error === 'member-id-required') client.memberId = response.error.memberId ?? '';
        else if (response.error.error === 'unknown-member-id') client.memberId = '';
      },
    );
  }

  #joined(client: Client, joined: JoinResult, run: number): void {
    client.joined = joined;
    client.hasSynced = false;
    client.memberId = joined.memberId;
    client.generationId = joined.generationId;
    if (run === this.#run) this.#newest = Math.max(this.#newest, joined.generationId);
    if (joined.members.length === 0 || joined.skipAssignment) return;
    const key = `${run}:${joined.generationId}`;
    const leader = this.#leaders.get(key) ?? joined.memberId;
    this.#leaders.set(key, leader);
    this.#check(leader === joined.memberId, `two leaders in generation ${key}: ${leader}, ${joined.memberId}`);
  }

  #sync(slot: number): void {
    const client = this.#client(slot);
    const { joined } = client;
    const token = bytes(`token-${this.#counter++}`);
    const assignments = [...(joined?.members ?? [])].map(({ memberId }) => ({ memberId, assignment: token }));
    const claim = this.#claim(slot);
    client.isBusy = true;
    this.#send('sync', { ...claim, assignments }, (response) => {
      client.isBusy = false;
      this.#handleError(client, response);
      if (!response.ok) return;
      client.hasSynced = client.generationId === claim.generationId;
      const assignment = text(response.value.assignment);
      const { generationId } = claim;
      const first = this.#assignments.get(generationId) ?? assignment;
      this.#assignments.set(generationId, first);
      this.#check(assignment === first, `generation ${generationId} got ${first} and ${assignment}`);
      this.#check(
        this.#durableAssignments.has(`${generationId}:${assignment}`),
        `${assignment} was returned before it was durable`,
      );
    });
  }

  #commit(slot: number, age: number): void {
    const claim = this.#claim(slot);
    const generationId = Math.max(claim.generationId - age, 0);
    const value = ++this.#counter;
    const newest = this.#newest;
    const topics = [{ topic: 'orders', partitions: [{ partition: 0, offset: value, metadata: '' }] }];
    this.#send('commit', { ...claim, generationId, supportsGroupIdNotFound: true, topics }, (response) => {
      if (age === 0) this.#handleError(this.#client(slot), response);
      if (!response.ok) return;
      this.#check(this.#durableOffsets.has(value), `offset ${value} was acknowledged before it was durable`);
      this.#check(generationId >= newest, `generation ${generationId} committed after generation ${newest} had started`);
      this.#acknowledged = Math.max(this.#acknowledged, value);
    });
  }

  #fetch(): void {
    const acknowledged = this.#acknowledged;
    this.#send('fetchOffsets', { groupId: 'g', topics: [{ topic: 'orders', partitions: [0] }] }, (response) => {
      if (!response.ok) return;
      const found = response.value.topics[0]?.partitions[0]?.committed?.offset ?? -1;
      this.#check(found >= acknowledged, `offset ${acknowledged} was acknowledged, but ${found} was fetched`);
      this.#check(found === -1 || this.#durableOffsets.has(found), `offset ${found} was fetched before it was durable`);
    });
  }

  #leave(slot: number): void {
    const { memberId, instanceId } = this.#client(slot);
    this.#send('leave', { groupId: 'g', members: [{ memberId, instanceId }] });
    this.#forget(slot);
  }

  /** Simulates a restart of the client's process. */
  #forget(slot: number): void {
    Object.assign(this.#client(slot), { memberId: '', generationId: -1, joined: undefined, isBusy: false });
  }

  #fail(amount: number): void {
    if (this.log.pending === 0) return;
    this.#nextRun();
    this.log.fail(amount % (this.log.pending + 1));
  }

  #cut(amount: number): void {
    this.#nextRun();
    this.log.cutPower(amount % (this.log.pending + 1));
    this.#runtime.close();
    this.#runtime = this.#start();
  }

  #nextRun(): void {
    this.#run += 1;
    this.#newest = -1;
  }

  /** Final checks: every request gets a response within the longest timeout, and a crash does not change the state. */
  async #finish(): Promise<void> {
    for (let second = 0; second < 330; second += 5) {
      this.#clock.advance(5_000);
      this.log.settle();
      await flushMicrotasks();
    }
    this.#check(this.#waiting === 0, `${this.#waiting} requests never got a response`);
    this.log.compact();
    this.#check(
      same(toPlainState(this.log.replay()), toPlainState(this.log.replay(this.log.history))),
      'the compacted log replays to a different state',
    );
    await this.#compare();
  }

  /**
   * Compares the state before and after a crash. Only a stable group is compared, because a rebalancing group reverts to
   * its previous generation.
   */
  async #compare(): Promise<void> {
    this.log.settle();
    const before = await this.#snapshot();
    if (before.offsets?.ok !== true) return;
    this.#cut(0);
    await flushMicrotasks();
    const after = await this.#snapshot();
    this.#check(same(after.offsets, before.offsets), 'a crash changed the offsets');
    if (before.group?.ok !== true || before.group.value.state !== 'Stable') return;
    this.allowed.compare += 1;
    this.#check(same(after.group, before.group), 'a crash changed a stable group');
  }

  async #snapshot() {
    const state: { group?: GroupResponse<'describe'>; offsets?: GroupResponse<'fetchOffsets'> } = {};
    this.#send('describe', { groupId: 'g' }, (response) => {
      state.group = response;
    });
    this.#send('fetchOffsets', { groupId: 'g', topics: undefined }, (response) => {
      state.offsets = response;
    });
    await flushMicrotasks();
    return state;
  }

  #decode(): void {
    for (; this.#decoded < this.log.records.length; this.#decoded++) {
      const logged = this.log.records[this.#decoded];
      const decoded = logged && decodeRecord(logged);
      if (decoded?.ok !== true || decoded.value === undefined) throw new Error('the log contains an unreadable record');
      const record = decoded.value;
      if (record.kind === 'offset' && record.committed !== undefined) this.#durableOffsets.add(record.committed.offset);
      if (record.kind !== 'group') continue;
      for (const { assignment } of record.metadata?.members ?? [])
        this.#durableAssignments.add(`${record.metadata?.generationId}:${text(assignment)}`);
    }
  }

  #check(holds: boolean, message: string): void {
    if (!holds) this.violations.push(message);
  }
}

const same = (a: unknown, b: unknown) => JSON.stringify(a, plainBytes) === JSON.stringify(b, plainBytes);
const plainBytes = (_: string, value: unknown) => (value instanceof Uint8Array ? text(value) : value);
