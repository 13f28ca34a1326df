import { toListedGroup } from '../../../../ts/coordinator/groups/machine/describe.js';
import { membersCountOf, typeOf } from '../../../../ts/coordinator/groups/machine/group.js';
import type { Subscription } from '../../../../ts/coordinator/groups/modern/state.js';
import type { MemberClaim } from '../../../../ts/model/groups/group-requests.js';
import { LoggedGroup } from './logged-group.js';
import { ModelClassic } from './model-classic.js';
import { type Key, type ModelClient, parseKey, sessionTimeoutMs } from './model-client.js';
import { ModelConsumer } from './model-consumer.js';

/** One random action: its kind, the client that it applies to, and an amount. */
export type Move = readonly [kind: keyof RandomConsumers['moves'], slot: number, amount: number];

/** Which protocols the clients use. `mixed` has both the consumer protocol and the classic one. */
export type Population = 'consumer' | 'mixed' | 'share';

export const slots = 4;
const staticSlots = 2;
const namedTopics = [['a'], ['a', 'b'], ['b'], ['a', 'b']] as const;
/** These match topics that come and go. Classic members, which know topics only by name, do not subscribe to those. */
const regexes = [undefined, undefined, 'x.*', '[ax]1?'] as const;

/** A commit as a member would send it at one time. It may be delivered much later. */
interface Claim extends Omit<MemberClaim, 'groupId'> {
  readonly key: Key;
}

interface Commit {
  readonly name: string;
  readonly offset: number;
  /** Set while its transaction is open. */
  producerId: number | undefined;
}

const pick = <T>(values: readonly T[], amount: number) => values[amount % values.length];

/** A randomized model of the members of one group, which checks the coordinator's guarantees after every move. */
export class RandomConsumers {
  readonly server = new LoggedGroup();
  /** Counts what a run has reached, because a run in which nothing happens proves nothing. */
  readonly reached = { handover: 0, upgrade: 0, downgrade: 0, commit: 0, olderEpochCommit: 0, fencedCommit: 0, rejection: 0 };
  readonly #population: Population;
  readonly #clients = new Map<number, ModelClient>();
  readonly #lastOwners = new Map<Key, ModelClient>();
  readonly #claims: Claim[] = [];
  /** The stored commits that were not aborted, in log order. */
  #commits: Commit[] = [];
  #counter = 0;

  readonly moves = {
    go: (slot: number, amount: number) => this.#clients.get(slot)?.go(amount % 4 === 0),
    round: () => this.#round(),
    start: (slot: number, amount: number) => this.#start(slot, amount),
    leave: (slot: number) => this.#leave(slot),
    kill: (slot: number) => void this.#clients.delete(slot),
    lose: (slot: number) => this.#clients.get(slot)?.loseResponse(),
    subscribe: (slot: number, amount: number) => this.#subscribe(slot, amount),
    changeTopic: (slot: number, amount: number) => this.#changeTopic(slot, amount),
    resolve: (_: number, amount: number) => this.#resolve(amount % 3 === 0),
    pace: (_: number, amount: number) => this.#pace(amount % 2 === 0),
    commit: (slot: number, amount: number) => this.#commit(slot, amount),
    lateCommit: (_: number, amount: number) => this.#lateCommit(amount),
    marker: (_: number, amount: number) => this.#endTransaction(amount % 2, amount % 3 > 0),
    invalid: (slot: number, amount: number) => this.#sendInvalid(slot, amount),
    pass: (_: number, amount: number) => this.server.advance(amount * 100),
    crash: (_: number, amount: number) => this.#crashAfter(amount % 12),
    compact: () => this.server.log.compact(),
    compare: () => this.#compare(),
  } as const;

  constructor(population: Population) {
    this.#population = population;
    const timeouts = { consumerSessionTimeoutMs: sessionTimeoutMs, shareSessionTimeoutMs: sessionTimeoutMs };
    this.server.cluster.setConfig('g', timeouts);
    this.server.cluster.setTopic('a', 3);
    this.server.cluster.setTopic('b', 2);
  }

  /** Returns the violations. */
  play(moves: readonly Move[]): readonly string[] {
    for (const [kind, slot, amount] of moves) this.#act(() => this.moves[kind](slot, amount));
    this.#converge();
    this.#compare();
    this.server.log.compact();
    this.#compare();
    return this.server.violations;
  }

  #act(action: () => void): void {
    const { server, reached } = this;
    const [typeBefore, hadMembers] = [typeOf(server.group), membersCountOf(server.group) > 0];
    action();
    if (hadMembers && typeOf(server.group) !== typeBefore) reached[typeBefore === 'classic' ? 'upgrade' : 'downgrade'] += 1;
    for (const client of this.#clients.values()) client.checkLease();
    if (this.#population === 'share') return;
    for (const client of this.#clients.values()) {
      for (const key of client.owned) {
        const last = this.#lastOwners.get(key) ?? client;
        this.#lastOwners.set(key, client);
        if (last === client) continue;
        reached.handover += 1;
        server.check(this.#ownersOf(key).length === 1, `${key} is owned by ${last.memberId} and ${client.memberId}`);
      }
    }
  }

  #ownersOf(key: Key): readonly ModelClient[] {
    return [...this.#clients.values()].filter(({ owned }) => owned.has(key));
  }

  #round(): void {
    for (const client of [...this.#clients.values(), ...this.#clients.values()]) this.#act(() => client.go(false));
  }

  #start(slot: number, amount: number): void {
    if (this.#clients.has(slot)) return;
    const type = this.#population === 'share' ? 'share' : 'consumer';
    const instanceId = type === 'consumer' && slot < staticSlots ? `instance-${slot}` : undefined;
    const isClassic = this.#population === 'mixed' && amount % 3 > 0;
    const subscription = this.#subscriptionOf(slot, isClassic, amount >> 1);
    const assignor = pick([undefined, 'uniform', 'range', undefined, 'range'], amount);
    const client = isClassic
      ? new ModelClassic(this.server, instanceId, amount % 3 === 1, subscription)
      : new ModelConsumer(this.server, { type, memberId: `m-${this.#counter++}`, instanceId, assignor }, subscription);
    this.#clients.set(slot, client);
  }

  /** A classic group does not notice that a static member has restarted with other topics, so those keep theirs. */
  #subscriptionOf(slot: number, isClassic: boolean, amount: number): Subscription {
    const topics = pick(namedTopics, this.#population === 'mixed' && slot < staticSlots ? slot : amount) ?? [];
    return { topics, regex: isClassic || this.#population === 'share' ? undefined : pick(regexes, amount >> 2) };
  }

  #subscribe(slot: number, amount: number): void {
    const client = this.#clients.get(slot);
    if (client !== undefined) client.subscription = this.#subscriptionOf(slot, client instanceof ModelClassic, amount);
  }

  #leave(slot: number): void {
    this.#clients.get(slot)?.leave();
    this.#clients.delete(slot);
  }

  #changeTopic(slot: number, amount: number): void {
    const { cluster } = this.server;
    const name = pick(['a', 'b', 'x1', 'x2'], slot) ?? '';
    if (name.startsWith('x') && amount % 3 === 0) cluster.deleteTopic(name);
    else cluster.setTopic(name, (cluster.topic(name)?.partitionsCount ?? 0) + 1);
  }

  #resolve(isResolving: boolean): void {
    this.server.cluster.isResolving = isResolving;
    this.server.apply({ kind: 'cluster-changed' });
  }

  /** Makes the group pause within and after each assignment, as a large one does. */
  #pace(isPaced: boolean): void {
    this.server.settings.assignmentItemsMax = isPaced ? 1 : Number.POSITIVE_INFINITY;
    this.server.settings.assignmentStepsPerMs = isPaced ? 0.05 : Number.POSITIVE_INFINITY;
  }

  #crashAfter(recordsCount: number): void {
    if (recordsCount === 0) this.server.crash();
    else this.server.crashAtCount = this.server.log.records.length + recordsCount;
  }

  /** An owner's commit must succeed, even if it has missed a new epoch. A classic member may have to join again first. */
  #commit(slot: number, amount: number): void {
    const client = this.#clients.get(slot);
    const key = pick([...(client?.owned ?? [])], amount);
    if (client === undefined || key === undefined || this.#population === 'share') return;
    if (client instanceof ModelClassic && !client.isSynced) return;
    const { memberId, instanceId, epoch: generationId } = client;
    const claim = { memberId, instanceId, generationId, key };
    const isOlder = generationId < (this.server.group.stored.modern?.currentOf(memberId).memberEpoch ?? 0);
    this.#claims.push(claim);
    this.#sendCommit(claim, amount, (error) => {
      this.server.check(error === undefined || client instanceof ModelClassic, `the owner ${memberId} got ${error} for ${key}`);
      if (error === undefined) this.reached[isOlder ? 'olderEpochCommit' : 'commit'] += 1;
    });
  }

  /** A commit that was delayed until another member owns the partition must fail. */
  #lateCommit(amount: number): void {
    const stale = this.#claims.filter(({ key, memberId }) => this.#ownersOf(key).some((owner) => owner.memberId !== memberId));
    for (const claim of stale.slice(-3)) {
      this.#sendCommit(claim, amount, (error) => {
        this.server.check(error !== undefined, `${claim.memberId} committed ${claim.key}, which another member owns`);
        this.reached.fencedCommit += 1;
      });
    }
  }

  #sendCommit({ key, ...claim }: Claim, amount: number, done: (error: string | undefined) => void): void {
    const { topicId, partition } = parseKey(key);
    const topic = this.server.cluster.topicById(topicId)?.name;
    if (topic === undefined) return;
    const offset = this.#counter++;
    const producer = amount % 3 === 0 ? { producerId: amount % 2, producerEpoch: 0 } : undefined;
    const topics = [{ topic, topicId, partitions: [{ partition, offset, metadata: '' }] }];
    const { records } = this.server.log;
    const countBefore = records.length;
    this.server.send('commit', { ...claim, supportsGroupIdNotFound: true, producer, topics }, (response) =>
      done(response.ok ? undefined : response.error.error),
    );
    if (records.length > countBefore)
      this.#commits.push({ name: `${topic}-${partition}`, offset, producerId: producer?.producerId });
  }

  #endTransaction(producerId: number, isCommit: boolean): void {
    this.server.endTransaction(producerId, isCommit);
    if (!isCommit) this.#commits = this.#commits.filter((each) => each.producerId !== producerId);
    for (const each of this.#commits) if (each.producerId === producerId) each.producerId = undefined;
  }

  /** `LoggedGroup` checks that a rejected request changes nothing. */
  #sendInvalid(slot: number, amount: number): void {
    const { server } = this;
    const client = this.#clients.get(slot);
    if (client === undefined || client.owned.size === 0) return;
    const isShare = this.#population === 'share';
    const [own, other] = isShare
      ? (['shareHeartbeat', 'consumerHeartbeat'] as const)
      : (['consumerHeartbeat', 'shareHeartbeat'] as const);
    const member = { memberId: client.memberId, memberEpoch: client.epoch, clientId: 'other', clientHost: '/h', topics: ['x1'] };
    const joining = { ...member, memberId: 'non-member', memberEpoch: 0, rebalanceTimeoutMs: 1, owned: [] };
    const done = ({ ok }: { readonly ok: boolean }) => {
      server.check(!ok, `invalid request ${amount} succeeded`);
      this.reached.rejection += 1;
    };
    const reset = { memberId: '', generationId: -1, supportsGroupIdNotFound: true };
    const topics = [{ topic: 'a', partitions: [{ partition: 0, offset: 0, metadata: '' }] }];
    const requests = [
      () => server.send(own, { ...member, memberEpoch: 1_000_000 }, done),
      () => server.send(own, { ...member, memberId: 'non-member' }, done),
      () => server.send(own, { ...joining, topics: ['t'.repeat(250)] }, done),
      () => server.send(other, joining, done),
      () => server.send('consumerHeartbeat', { ...member, regex: '[' }, done),
      () => server.send('consumerHeartbeat', { ...joining, regex: '[' }, done),
      () => server.send('consumerHeartbeat', { ...joining, assignor: 'unknown' }, done),
      () => server.send('commit', { ...reset, topics }, done),
      () => server.send('deleteGroup', {}, done),
    ];
    pick(requests, amount)?.();
  }

  #compare(): void {
    const { server } = this;
    server.checkReplay();
    const committed = this.#commits.filter(({ producerId }) => producerId === undefined);
    const expected = Array.from(new Map(committed.map(({ name, offset }) => [name, `${name}@${offset}`])).values());
    const found = [...server.group.stored.offsets].flatMap(([topic, offsets]) =>
      Array.from(offsets, ([partition, { offset }]) => `${topic}-${partition}@${offset}`),
    );
    server.check(found.sort().join() === expected.sort().join(), `the offsets are ${found}, but should be ${expected}`);
  }

  /** Once the faults end, dead members expire and the others must settle on a complete assignment. */
  #converge(): void {
    const { server } = this;
    server.crashAtCount = Number.POSITIVE_INFINITY;
    if (server.cluster.isResolving) this.#resolve(false);
    let problem: string | undefined = 'it has not run';
    for (let round = 0; round < 60 && problem !== undefined; round++) {
      this.#round();
      this.#act(() => server.advance(1_000));
      problem = this.#unsettled();
    }
    server.check(problem === undefined, `the group has not converged: ${problem}`);
  }

  #unsettled(): string | undefined {
    const { group, cluster } = this.server;
    const clients = [...this.#clients.values()];
    const { state, type } = toListedGroup(group);
    if (membersCountOf(group) !== clients.length) return `it has ${membersCountOf(group)} members`;
    if (state !== (clients.length === 0 ? 'Empty' : 'Stable')) return `it is ${state}`;
    if (clients.length > 0 && (type === 'classic') !== clients.every((each) => each instanceof ModelClassic))
      return `it is a ${type} group`;
    const wanted = new Set<Key>();
    for (const { memberId, subscription, owned } of clients) {
      const { topics, regex } = subscription;
      const names = [...topics, ...((regex === undefined ? undefined : cluster.matching(regex)) ?? [])];
      const keys = names
        .flatMap((name) => cluster.topic(name) ?? [])
        .flatMap(({ topicId, partitionsCount }) => Array.from({ length: partitionsCount }, (_, at) => `${topicId}/${at}`));
      if ([...owned].some((key) => !keys.includes(key))) return `${memberId} owns a partition outside its subscription`;
      if (type === 'share' && owned.size === 0) return `${memberId} has no partition`;
      for (const key of keys) wanted.add(key);
    }
    const unowned = [...wanted].find((key) => this.#ownersOf(key).length === 0);
    return unowned && `${unowned} has no owner`;
  }
}
