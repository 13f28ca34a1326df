// Checks the controller's decisions against a model of one partition's replicas. The nodes learn the metadata late, their
// requests are delayed and repeated, and they crash, lose unsynced or even synced records, and lose their disks. Meanwhile the
// partition is reassigned, and a node that learns of its removal deletes its log.

import { requiredIsrCount, targetReplicas } from '@millrace/protocol/admin/reassignment';
import { minInSyncReplicasOf } from '@millrace/protocol/topic-config';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { noNode } from '../../model/cluster.js';
import { emptyImage, type Image, type PartitionImage, unplaced } from '../metadata/image.js';
import { snapshotRecords } from '../metadata/snapshot.js';
import { type AlterIsr, alterIsr } from './alter-isr.js';
import { alterTopic } from './alter-topic.js';
import { deltaOf, TestCluster, testDefaults } from './cluster.fixture.js';
import { electLeaders } from './elect-leaders.js';
import { compareLogs, electLongestLogs, type LogEndReport, offlinePartitions } from './elect-longest-logs.js';
import { failReplicas, stopNode, unfenceNode } from './node-state.js';
import { reassignPartitions } from './reassign-partitions.js';

type Log = readonly { readonly leaderEpoch: number }[];

/** Records are compared by identity. */
function commonPrefix(a: Log, b: Log): number {
  const index = a.findIndex((record, offset) => record !== b[offset]);
  return index < 0 ? a.length : index;
}

const stateIn = (image: Image): PartitionImage => image.byName.get('t')?.partitions[0] ?? unplaced;

class Replica {
  log: Log = [];
  synced = 0;
  /** The index of the image that the node has applied. `undefined` while the node is down. */
  applied: number | undefined = 0;
  isWiped = false;
  hasStoppedCleanly = false;
  hasLostSyncedRecords = false;
  /** Whether the log has lost records that the controller does not know about yet. */
  hasLostRecords = false;
  /** A leader's knowledge of its followers, in the current leader epoch. */
  followers = new Map<number, { readonly end: number; readonly brokerEpoch: number }>();
  epochStart = 0;
  highWatermark = 0;
  proposed: AlterIsr | undefined;
}

class Model {
  readonly cluster: TestCluster;
  readonly #replicas = new Map<number, Replica>();
  readonly #images: Image[];
  readonly #name;
  /** The committed records, by the leader epoch in which they were last known to be. */
  readonly #committed = new Map<number, Log>();
  readonly #leaders = new Map<number, string>();
  readonly #requests: AlterIsr[] = [];
  readonly #reports = new Map<number, LogEndReport>();
  readonly #seen: Set<string>;
  #lostEpoch = -1;

  constructor(nodesCount: number, configs: Record<string, string>, seen: Set<string>) {
    this.#seen = seen;
    this.cluster = new TestCluster(nodesCount);
    this.#name = { topicId: this.cluster.create('t', { replicationFactor: nodesCount, configs }), partition: 0 };
    for (const nodeId of this.cluster.image.nodes.keys()) this.#replicas.set(nodeId, new Replica());
    this.#images = [this.cluster.image];
    this.cluster.onDelta = ({ before, after }) => {
      if (before.nodes !== after.nodes || before.topics !== after.topics) this.#images.push(after);
      this.#checkElection(stateIn(before), stateIn(after));
      this.#checkRemoval(stateIn(before), stateIn(after));
    };
  }

  get nodes(): readonly number[] {
    return [...this.#replicas.keys()];
  }

  #replica(nodeId: number): Replica {
    return this.#replicas.get(nodeId) ?? new Replica();
  }

  #viewOf(nodeId: number): Image {
    return this.#images[this.#replica(nodeId).applied ?? -1] ?? emptyImage;
  }

  learn(nodeId: number, count: number): void {
    const replica = this.#replica(nodeId);
    if (replica.applied === undefined) return;
    const before = stateIn(this.#viewOf(nodeId));
    replica.applied = Math.min(replica.applied + count, this.#images.length - 1);
    const after = stateIn(this.#viewOf(nodeId));
    if (!after.replicas.includes(nodeId)) this.#write(nodeId, []);
    if (after.partitionEpoch !== before.partitionEpoch) replica.proposed = undefined;
    if (after.leaderEpoch !== before.leaderEpoch) this.#beginEpoch(replica);
    this.#advance(nodeId);
  }

  #beginEpoch(replica: Replica): void {
    replica.followers.clear();
    replica.epochStart = replica.log.length;
    replica.highWatermark = 0;
  }

  #write(nodeId: number, log: Log): void {
    const replica = this.#replica(nodeId);
    const isFsync = this.#viewOf(nodeId).byName.get('t')?.settings.durability === 'fsync';
    replica.synced = isFsync ? log.length : Math.min(replica.synced, commonPrefix(replica.log, log));
    replica.log = log;
  }

  /** Appends a record on every node that believes that it leads. */
  produce(): void {
    for (const [nodeId, { log }] of this.#replicas) {
      const { leader, leaderEpoch } = stateIn(this.#viewOf(nodeId));
      if (leader !== nodeId) continue;
      this.#write(nodeId, [...log, { leaderEpoch }]);
      this.#advance(nodeId);
    }
  }

  replicate(nodeId: number): void {
    const { leader, leaderEpoch, replicas } = stateIn(this.#viewOf(nodeId));
    if (leader === noNode || leader === nodeId || !replicas.includes(nodeId)) return;
    const claimed = stateIn(this.#viewOf(leader));
    if (claimed.leader !== leader || claimed.leaderEpoch !== leaderEpoch || !claimed.replicas.includes(nodeId)) return;
    const { log, followers } = this.#replica(leader);
    this.#write(nodeId, log);
    followers.set(nodeId, { end: log.length, brokerEpoch: this.cluster.run(nodeId).brokerEpoch });
    this.#advance(leader);
  }

  /**
   * The high watermark covers the committed ISR and proposed additions, and stops below the minimum ISR or with other candidates.
   */
  #advance(nodeId: number): void {
    const view = this.#viewOf(nodeId);
    const { leader, leaderEpoch, isr, elr, lastKnownElr } = stateIn(view);
    const min = minInSyncReplicasOf(view.byName.get('t')?.configs ?? {}, view.topicDefaults);
    if (leader !== nodeId || isr.length < requiredIsrCount(stateIn(view), min) || elr.length + lastKnownElr.length > 0) return;
    const replica = this.#replica(nodeId);
    const members = [...isr, ...(replica.proposed?.proposals[0]?.isr.map((member) => member.nodeId) ?? [])];
    const ends = members.map((member) => (member === nodeId ? replica.log.length : (replica.followers.get(member)?.end ?? 0)));
    replica.highWatermark = Math.max(replica.highWatermark, Math.min(...ends));
    this.#committed.set(leaderEpoch, replica.log.slice(0, replica.highWatermark));
  }

  /** Every leader proposes to remove this follower, or to add it if it has caught up. Given itself, it proposes the same ISR. */
  propose(follower: number): void {
    for (const [nodeId, replica] of this.#replicas) {
      const { leader, leaderEpoch, partitionEpoch, isr } = stateIn(this.#viewOf(nodeId));
      if (leader !== nodeId || replica.proposed !== undefined) continue;
      const members = isr
        .filter((member) => member !== follower || member === nodeId)
        .map((member) => ({ nodeId: member, brokerEpoch: 0 }));
      if (!isr.includes(follower)) {
        const progress = replica.followers.get(follower);
        if (progress === undefined || progress.end < Math.max(replica.highWatermark, replica.epochStart)) continue;
        members.push({ nodeId: follower, brokerEpoch: progress.brokerEpoch });
      }
      replica.proposed = {
        ...this.cluster.run(nodeId),
        proposals: [{ ...this.#name, leaderEpoch, partitionEpoch, isr: members }],
      };
      this.#requests.unshift(replica.proposed);
    }
  }

  /** Delivers a recent proposal, which may have been delivered before. */
  deliver(age: number): void {
    const request = this.#requests[age];
    if (request !== undefined) this.cluster.commit(alterIsr(this.cluster.image, request));
  }

  crash(nodeId: number, loss: 'none' | 'unsynced' | 'synced' | 'disk'): void {
    const replica = this.#replica(nodeId);
    replica.hasLostSyncedRecords ||= loss === 'synced';
    replica.hasStoppedCleanly = loss === 'none' && (replica.applied !== undefined || replica.hasStoppedCleanly);
    replica.applied = undefined;
    replica.proposed = undefined;
    replica.isWiped ||= loss === 'disk';
    const kept = { none: replica.log.length, unsynced: replica.synced, synced: replica.synced >> 1, disk: 0 }[loss];
    replica.hasLostRecords ||= kept < replica.log.length;
    replica.log = replica.log.slice(0, kept);
    replica.synced = Math.min(replica.synced, kept);
  }

  /** Starts the node if it is down, and otherwise unfences it. */
  revive(nodeId: number): void {
    const { cluster } = this;
    const replica = this.#replica(nodeId);
    if (replica.applied !== undefined) {
      cluster.commit(unfenceNode(cluster.image, cluster.run(nodeId)));
      return;
    }
    // Nothing can make up for the faulty disk of a sole replica.
    if (replica.hasLostSyncedRecords && `${stateIn(cluster.image).replicas}` === `${nodeId}`)
      this.#lostEpoch = stateIn(cluster.image).leaderEpoch;
    replica.hasLostRecords = replica.hasLostSyncedRecords = false;
    if (replica.isWiped) cluster.wipe(nodeId);
    else cluster.start(nodeId, { hasStoppedCleanly: replica.hasStoppedCleanly });
    replica.isWiped = false;
    replica.synced = replica.log.length;
    replica.applied = this.#images.length - 1;
    this.#beginEpoch(replica);
  }

  fail(nodeId: number, isDataLost: boolean): void {
    const { cluster } = this;
    const replica = this.#replica(nodeId);
    const { failed, replicas } = stateIn(cluster.image);
    // A sole replica reports its own errors.
    if (replicas.length === 1) return;
    // A replica that has failed stays that way until it is back in the ISR, so it cannot lose its data a second time.
    if (replica.applied === undefined || (isDataLost && failed.includes(nodeId))) return;
    if (isDataLost) this.#write(nodeId, []);
    cluster.commit(failReplicas(cluster.image, { ...cluster.run(nodeId), partitions: [this.#name], isDataLost }));
    if (isDataLost) this.learn(nodeId, this.#images.length);
  }

  askForLogEnds(): void {
    for (const { runs, offlineEpoch } of offlinePartitions(this.cluster.image)) {
      for (const run of runs) {
        const { applied, log } = this.#replica(run.nodeId);
        if (applied === undefined || stateIn(this.#viewOf(run.nodeId)).leaderEpoch !== offlineEpoch) continue;
        const ends = new Map(log.map(({ leaderEpoch }, offset) => [leaderEpoch, offset + 1]));
        const earlierEpochs = [...ends].map(([leaderEpoch, end]) => ({ leaderEpoch, end }));
        const last = earlierEpochs.pop() ?? { leaderEpoch: -1, end: 0 };
        this.#reports.set(run.nodeId, { ...this.#name, ...run, offlineEpoch, ...last, earlierEpochs, hadHoles: false });
      }
    }
  }

  /** Lets the running nodes do all that they can without a fault. */
  settle(): void {
    const learnAll = () => {
      for (const nodeId of this.nodes) this.learn(nodeId, this.#images.length);
    };
    learnAll();
    this.askForLogEnds();
    this.electLongest();
    learnAll();
    for (const { proposed } of this.#replicas.values())
      if (proposed !== undefined) this.cluster.commit(alterIsr(this.cluster.image, proposed));
    for (const nodeId of this.nodes) {
      learnAll();
      this.replicate(nodeId);
      if (stateIn(this.cluster.image).isr.includes(nodeId)) continue;
      this.propose(nodeId);
      this.deliver(0);
    }
    learnAll();
    this.propose(stateIn(this.cluster.image).leader);
    this.deliver(0);
    learnAll();
  }

  /** Whether the replica has every record that was committed since the last election that could lose some. */
  #isComplete(nodeId: number, { uncleanEpoch }: PartitionImage): boolean {
    const { log } = this.#replica(nodeId);
    return [...this.#committed].every(
      ([epoch, records]) => epoch < uncleanEpoch || epoch <= this.#lostEpoch || commonPrefix(records, log) === records.length,
    );
  }

  /** Reassigns the partition to the nodes whose bits are set in `mask`, or cancels if none is. */
  reassign(mask: number, isReversed: boolean): void {
    const chosen = this.nodes.filter((nodeId) => (mask >> (nodeId - 1)) & 1);
    const replicas = chosen.length === 0 ? undefined : isReversed ? chosen.reverse() : chosen;
    const request = { partitions: [{ topic: 't', partition: 0, replicas }] };
    const [result] = this.cluster.commit(reassignPartitions(this.cluster.image, request, testDefaults));
    if (replicas === undefined && result?.failure?.error !== 'no-reassignment-in-progress')
      this.#seen.add(result?.failure === undefined ? 'cancelled' : 'cancel refused');
  }

  /** Dropping replicas never takes the leader away, nor the last candidate. */
  #checkRemoval(before: PartitionImage, after: PartitionImage): void {
    if (before.replicas.every((nodeId) => after.replicas.includes(nodeId))) return;
    if (before.leader !== noNode) expect(after.leader).not.toBe(noNode);
    expect([...after.isr, ...after.elr, ...after.lastKnownElr]).not.toEqual([]);
    if (before.leader !== noNode && !after.replicas.includes(before.leader)) this.#seen.add('leader moved');
  }

  #checkElection(before: PartitionImage, after: PartitionImage): void {
    const { leader, leaderEpoch, uncleanEpoch } = after;
    const holder = `${leader} in run ${this.cluster.run(leader).brokerEpoch}`;
    expect(this.#leaders.get(leaderEpoch) ?? holder, `the leader of epoch ${leaderEpoch}`).toBe(holder);
    this.#leaders.set(leaderEpoch, holder);
    if (leader === noNode || leader === before.leader) return;
    const wasRestarted = before.lastKnownElr.includes(leader);
    const kind =
      uncleanEpoch < leaderEpoch ? (before.isr.includes(leader) ? 'ISR' : 'ELR') : wasRestarted ? 'restarted' : 'unclean';
    if ([...this.#committed.values()].some((records) => records.length > 0)) this.#seen.add(kind);
  }

  /** Elects the longest log, after any wait. It must be complete if that of any candidate that has reported is. */
  electLongest(): void {
    const before = stateIn(this.cluster.image);
    const reports = [...this.#reports.values()];
    const { wait = 'operator', absent = [] } = compareLogs(this.cluster.image, this.#name, reports) ?? {};
    if (wait === 'operator') return;
    this.cluster.commit(electLongestLogs(this.cluster.image, [{ ...this.#name, wait }], () => reports));
    const { leader } = stateIn(this.cluster.image);
    if (leader === before.leader || this.#replica(leader).hasLostRecords) return;
    // If the longest log is on a failed replica, a topic that allows unclean elections hands over to a working one at once.
    const allowsUnclean = this.cluster.image.byName.get('t')?.configs['unclean.leader.election.enable'] === 'true';
    if (allowsUnclean && before.lastKnownElr.some((nodeId) => before.failed.includes(nodeId))) return;
    if (before.lastKnownElr.some((nodeId) => !absent.includes(nodeId) && this.#isComplete(nodeId, before)))
      expect(this.#isComplete(leader, before)).toBe(true);
  }

  /** Every replica that could be elected cleanly is complete, unless its node has yet to report a restart. */
  check(): void {
    const state = stateIn(this.cluster.image);
    const incomplete = [...state.isr, ...state.elr].filter(
      (nodeId) => !this.#replica(nodeId).hasLostRecords && !this.#isComplete(nodeId, state),
    );
    if (incomplete.length > 0) throw new Error(`replicas ${incomplete} lack committed records in ${JSON.stringify(state)}`);
  }
}

const alter = ({ cluster }: Model, set: Record<string, string>) =>
  cluster.commit(alterTopic(cluster.image, { name: 't', set, reset: [] }));

/** Each step with its weight. `number` is between 0 and 11. */
const steps: Record<string, readonly [number, (model: Model, nodeId: number, number: number) => unknown]> = {
  produce: [8, (model) => model.produce()],
  replicate: [10, (model, nodeId) => model.replicate(nodeId)],
  learn: [10, (model, nodeId, number) => model.learn(nodeId, 1 + number)],
  propose: [5, (model, nodeId) => model.propose(nodeId)],
  deliver: [4, (model, _, number) => model.deliver(number < 9 ? 0 : number - 8)],
  settle: [5, (model) => model.settle()],
  crash: [
    5,
    (model, nodeId, number) =>
      model.crash(nodeId, number < 3 ? 'none' : number < 7 ? 'unsynced' : number < 10 ? 'synced' : 'disk'),
  ],
  revive: [10, (model, nodeId) => model.revive(nodeId)],
  fence: [3, (model, nodeId) => model.cluster.fence(nodeId)],
  stop: [1, ({ cluster }, nodeId) => cluster.commit(stopNode(cluster.image, cluster.run(nodeId)))],
  fail: [1, (model, nodeId, number) => model.fail(nodeId, number < 4)],
  askForLogEnds: [2, (model) => model.askForLogEnds()],
  electLongest: [2, (model) => model.electLongest()],
  elect: [
    1,
    ({ cluster }, _, number) => cluster.commit(electLeaders(cluster.image, { kind: number < 9 ? 'preferred' : 'unclean' })),
  ],
  reassign: [4, (model, nodeId, number) => model.reassign(number < 3 ? 0 : number + nodeId - 3, number % 2 === 0)],
  setMinimum: [2, (model, _, number) => alter(model, { 'min.insync.replicas': String(1 + (number % 3)) })],
  setDurability: [1, (model, _, number) => alter(model, { durability: number < 6 ? 'fsync' : 'buffered' })],
};

const step = fc.tuple(
  fc.constantFrom(...Object.entries(steps).flatMap(([name, [weight]]) => Array<string>(weight).fill(name))),
  fc.nat(11),
  fc.nat(11),
);
const configs = fc.record({
  durability: fc.constantFrom('fsync', 'buffered'),
  'unclean.leader.election.enable': fc.constantFrom('false', 'false', 'false', 'true'),
});

test('random faults never leave an incomplete replica eligible or reuse a leader epoch, and healing restores the ISR', async () => {
  const seen = new Set<string>();
  await fc.assert(
    fc.property(
      fc.integer({ min: 2, max: 4 }),
      configs,
      fc.array(step, { maxLength: 300, size: 'max' }),
      (count, given, plan) => {
        const model = new Model(count, { ...given }, seen);
        const { cluster } = model;
        for (const [name, node, number] of plan) {
          steps[name]?.[1](model, 1 + (node % count), number);
          model.check();
        }
        const snapshot = { ok: true, value: { records: snapshotRecords(cluster.image), response: undefined } } as const;
        expect(deltaOf(emptyImage, snapshot).after).toEqual(cluster.image);

        for (const nodeId of model.nodes) {
          if (cluster.image.nodes.get(nodeId)?.state === 'stopping') model.crash(nodeId, 'none');
          model.revive(nodeId);
        }
        const target = targetReplicas(stateIn(cluster.image));
        // A reassignment that completes starts a leader epoch, in which the remaining followers catch up again.
        model.settle();
        model.settle();
        model.check();
        const { leader, isr, elr, lastKnownElr } = stateIn(cluster.image);
        // A partition stays offline only if every candidate has lost its disk.
        expect(leader === noNode ? [...elr, ...lastKnownElr] : isr).toEqual(leader === noNode ? [] : target);
      },
    ),
    { numRuns: 400 },
  );
  expect([...seen].sort()).toEqual(['ELR', 'ISR', 'cancel refused', 'cancelled', 'leader moved', 'restarted', 'unclean']);
});
