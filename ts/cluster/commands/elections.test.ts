import type { TopicConfigs } from '@millrace/protocol/topic-config';
import { describe, expect, test } from 'vitest';
import { noNode } from '../../model/cluster.js';
import { alterIsr } from './alter-isr.js';
import { alterTopic } from './alter-topic.js';
import { TestCluster } from './cluster.fixture.js';
import { electLeaders } from './elect-leaders.js';
import { compareLogs, electLongestLogs, type LogEndReport } from './elect-longest-logs.js';
import { failReplicas, fenceNodes, stopNode, unfenceNode } from './node-state.js';
import { alterTopicDefaults } from './topic-defaults.js';

/** Three nodes with the topic `t`, which has one partition. */
class OnePartition extends TestCluster {
  readonly name;

  constructor(configs: TopicConfigs = {}, replicas = [1, 2, 3]) {
    super(3);
    this.name = { topicId: this.create('t', { assignments: [replicas], configs }), partition: 0 };
  }

  get state() {
    return this.partitions('t')[0];
  }

  unfence(nodeId: number): void {
    this.commit(unfenceNode(this.image, this.run(nodeId)));
  }

  stop(nodeId: number): void {
    this.commit(stopNode(this.image, this.run(nodeId)));
  }

  fail(nodeId: number, isDataLost: boolean): void {
    this.commit(failReplicas(this.image, { ...this.run(nodeId), partitions: [this.name], isDataLost }));
  }

  alter(set: TopicConfigs): void {
    this.commit(alterTopic(this.image, { name: 't', set, reset: [] }));
  }

  /** Returns the error, if any. */
  elect(kind: 'preferred' | 'unclean', ...reports: readonly LogEndReport[]) {
    const request = { kind, partitions: [{ topic: 't', partition: 0 }] };
    return this.commit(electLeaders(this.image, request, () => reports))[0]?.failure?.error;
  }

  report(nodeId: number, leaderEpoch: number, end: number): LogEndReport {
    return {
      ...this.name,
      ...this.run(nodeId),
      offlineEpoch: this.state?.leaderEpoch ?? 0,
      leaderEpoch,
      end,
      earlierEpochs: [],
      hadHoles: false,
    };
  }

  compare(...reports: readonly LogEndReport[]) {
    return compareLogs(this.image, this.name, reports);
  }

  /** All nodes crash. These register one by one, before the controller has fenced any other. */
  restartAfterPowerCut(...nodes: readonly number[]): void {
    for (const nodeId of nodes) this.start(nodeId);
    this.fence(...[1, 2, 3].filter((nodeId) => !nodes.includes(nodeId)));
  }
}

const nothing = { ok: true, value: { records: [] } };
const buffered = { durability: 'buffered' };

describe('fencing', () => {
  test('a fenced leader is replaced from the ISR under a new epoch, and a fenced follower only leaves the ISR', () => {
    const cluster = new OnePartition();
    cluster.fence(1);
    expect(cluster.state).toMatchObject({ leader: 2, leaderEpoch: 1, isr: [2, 3], elr: [1], uncleanEpoch: -1 });
    cluster.setIsr('t', [2, 3]);
    cluster.fence(3);
    expect(cluster.state).toMatchObject({ leader: 2, leaderEpoch: 1, isr: [2], elr: [3] });
  });

  test('a node that is fenced in the same entry is not elected', () => {
    const cluster = new OnePartition();
    cluster.fence(1, 2);
    expect(cluster.state).toMatchObject({ leader: 3, leaderEpoch: 1, isr: [3], elr: [1, 2] });
  });

  test('an offline partition gets a leader when an eligible replica returns, and not when another does', () => {
    const cluster = new OnePartition();
    cluster.setIsr('t', [1, 2]);
    for (const nodeId of [3, 2, 1]) cluster.fence(nodeId);
    cluster.unfence(3);
    expect(cluster.state).toMatchObject({ leader: noNode, isr: [], elr: [1, 2] });
    cluster.unfence(2);
    expect(cluster.state).toMatchObject({ leader: 2, isr: [2], elr: [1], uncleanEpoch: -1 });
    cluster.setIsr('t', [2, 3]);
    expect(cluster.state).toMatchObject({ isr: [2, 3], elr: [] });
  });

  test('requests from an earlier run of a node change nothing', () => {
    const cluster = new OnePartition();
    const old = cluster.run(1);
    cluster.start(1);
    cluster.setIsr('t', [1, 2, 3]);
    cluster.elect('preferred');
    const { image } = cluster;
    expect(fenceNodes(image, [old])).toMatchObject(nothing);
    expect(stopNode(image, old)).toMatchObject(nothing);
    expect(alterIsr(image, { ...cluster.isrRequest('t', [1]), ...old })).toMatchObject(nothing);
    expect(failReplicas(image, { ...old, partitions: [cluster.name], isDataLost: true })).toMatchObject(nothing);
    cluster.fence(1);
    expect(unfenceNode(cluster.image, old)).toMatchObject(nothing);
  });
});

describe('ISR proposals', () => {
  test('an addition that was delayed while the node was wiped is rejected, so the empty replica is never elected', () => {
    const cluster = new OnePartition({ 'min.insync.replicas': '1' });
    cluster.wipe(3);
    cluster.setIsr('t', [1]);
    const delayed = cluster.isrRequest('t', [1, 3]);
    cluster.wipe(3);
    // The second wipe did not change the partition, so only the broker epoch can reveal that the proposal is stale.
    expect(cluster.state?.partitionEpoch).toBe(delayed.proposals[0]?.partitionEpoch);
    cluster.commit(alterIsr(cluster.image, delayed));
    cluster.fence(1);
    expect(cluster.state).toMatchObject({ leader: noNode, elr: [1] });
  });

  test.each([
    ['omits the leader', [2]],
    ['repeats a replica', [1, 1]],
    ['adds a fenced node', [1, 2, 3]],
    ['adds a node that is not a replica', [1, 2, 4]],
  ])('a proposal that %s only raises the partition epoch, and a copy of it is ignored', (_, members) => {
    const cluster = new OnePartition();
    cluster.start(4);
    cluster.fence(3);
    const before = cluster.state;
    const request = cluster.isrRequest('t', members);
    cluster.commit(alterIsr(cluster.image, { ...request, proposals: [...request.proposals, ...request.proposals] }));
    expect(cluster.state).toEqual({ ...before, partitionEpoch: (before?.partitionEpoch ?? 0) + 1 });
    expect(alterIsr(cluster.image, request)).toMatchObject(nothing);
  });

  test('a proposal from a node that does not lead is ignored', () => {
    const cluster = new OnePartition();
    expect(alterIsr(cluster.image, { ...cluster.isrRequest('t', [1]), ...cluster.run(2) })).toMatchObject(nothing);
  });
});

describe('restarts', () => {
  test.each(['fsync', 'buffered'])('after all nodes have stopped cleanly, any complete %s replica is elected', (durability) => {
    const cluster = new OnePartition({ durability, 'min.insync.replicas': '1' });
    for (const nodeId of [1, 2]) cluster.stop(nodeId);
    cluster.fence(1, 2);
    cluster.startAfterCleanStop(1);
    cluster.fence(3);
    expect(cluster.state).toMatchObject({ leader: 1, uncleanEpoch: -1 });
  });

  test('a replica is not eligible once the leader has committed without it', () => {
    const cluster = new OnePartition({ 'min.insync.replicas': '1' });
    cluster.stop(2);
    cluster.setIsr('t', [1]);
    cluster.fence(1, 2);
    cluster.startAfterCleanStop(2);
    expect(cluster.compare(cluster.report(2, 0, 5), cluster.report(3, 0, 7))).toMatchObject({ wait: 'operator' });
    expect(cluster.elect('unclean', cluster.report(2, 0, 5), cluster.report(3, 0, 7))).toBeUndefined();
    expect(cluster.state).toMatchObject({ leader: 3 });
  });

  test('a clean stop does not make up for an earlier crash', () => {
    const cluster = new OnePartition();
    cluster.fence(1, 2, 3);
    cluster.start(1);
    cluster.startAfterCleanStop(1);
    // The run with start count 2 never registered.
    cluster.start(2, { hasStoppedCleanly: true, startCount: 3 });
    expect(cluster.state).toMatchObject({ leader: noNode, elr: [3], lastKnownElr: [1, 2] });
  });

  test.each(['fsync', 'buffered'])('the last %s replica standing yields to an eligible one after a crash', (durability) => {
    const cluster = new OnePartition({ durability });
    cluster.setIsr('t', [1, 2]);
    for (const nodeId of [3, 2]) cluster.fence(nodeId);
    cluster.start(1);
    expect(cluster.state).toMatchObject({ leader: noNode, elr: [2], lastKnownElr: [1] });
    cluster.unfence(2);
    expect(cluster.state).toMatchObject({ leader: 2, uncleanEpoch: -1 });
  });

  test('a sole buffered replica is elected at once under a new epoch', () => {
    const cluster = new OnePartition(buffered, [2]);
    cluster.start(2);
    expect(cluster.state).toMatchObject({ leader: 2, leaderEpoch: 1, uncleanEpoch: 1 });
  });

  test('a sole replica whose run began before the topic became fsync may have lost records, and its next run has not', () => {
    const cluster = new OnePartition(buffered, [2]);
    cluster.alter({ durability: 'fsync' });
    cluster.start(2);
    cluster.start(2);
    expect(cluster.state).toMatchObject({ leader: 2, leaderEpoch: 2, uncleanEpoch: 1 });
  });

  test.each([{ directoryId: 'another' }, { memberId: 99 }])('a registration with %j loses every seat', (identity) => {
    const cluster = new OnePartition({}, [1]);
    cluster.start(1, { ...identity, startCount: 1 });
    cluster.start(1);
    expect(cluster.state).toMatchObject({ leader: noNode, isr: [], elr: [], lastKnownElr: [] });
    expect(cluster.elect('unclean')).toBeUndefined();
    expect(cluster.state).toMatchObject({ leader: 1, uncleanEpoch: cluster.state?.leaderEpoch });
  });

  test('a node whose metadata log has lost entries remains a candidate under its new member ID', () => {
    const cluster = new OnePartition();
    cluster.start(1, { memberId: 99, hasStoppedCleanly: true });
    expect(cluster.state).toMatchObject({ lastKnownElr: [1], emptied: [] });
  });
});

describe('comparing logs', () => {
  test.each(['1', '2'])(
    'after a power cut with min.insync.replicas=%s, the highest epoch and then the longest log wins',
    (min) => {
      const cluster = new OnePartition({ 'min.insync.replicas': min });
      cluster.restartAfterPowerCut(1, 2, 3);
      expect(cluster.state).toMatchObject({ leader: noNode, lastKnownElr: [1, 2, 3] });
      const reports = [cluster.report(1, 0, 99), cluster.report(2, 1, 11), cluster.report(3, 1, 10)];
      cluster.commit(electLongestLogs(cluster.image, [{ ...cluster.name, wait: 'none' }], () => reports));
      expect(cluster.state).toMatchObject({ leader: 2, isr: [2], uncleanEpoch: cluster.state?.leaderEpoch });
    },
  );

  test('a rolled-back log with a batch of a higher epoch does not win against two that agree, and one alone waits', () => {
    const cluster = new OnePartition();
    cluster.restartAfterPowerCut(1, 2, 3);
    const rolledBack = { ...cluster.report(1, 5, 11), earlierEpochs: [{ leaderEpoch: 4, end: 10 }] };
    expect(cluster.compare(rolledBack, cluster.report(2, 4, 20))).toMatchObject({ wait: 'long' });
    expect(cluster.compare(rolledBack, cluster.report(2, 4, 20), cluster.report(3, 4, 19))).toMatchObject({ longest: [2] });
    expect(cluster.compare(rolledBack, cluster.report(2, 4, 10), cluster.report(3, 4, 9))).toMatchObject({ longest: [1] });
  });

  test('a longer log with holes wins only if no candidate without holes has reported', () => {
    const cluster = new OnePartition();
    cluster.restartAfterPowerCut(1, 2, 3);
    const withHoles = { ...cluster.report(1, 4, 12), hadHoles: true };
    expect(cluster.compare(withHoles, cluster.report(2, 4, 8), cluster.report(3, 4, 8))).toMatchObject({ longest: [2, 3] });
    expect(cluster.compare(withHoles)).toMatchObject({ longest: [1], wait: 'long' });
  });

  test('holes that a replica had before it was last in sync do not make it lose to a shorter log', () => {
    const cluster = new OnePartition(buffered, [1, 2]);
    cluster.fail(1, false);
    cluster.start(2);
    expect(cluster.state).toMatchObject({ leader: noNode, elr: [1], lastKnownElr: [2] });
    const repaired = { ...cluster.report(1, 4, 12), hadHoles: true };
    expect(cluster.compare(repaired, cluster.report(2, 4, 8))).toMatchObject({ longest: [1] });
  });

  test('a replica whose metadata may have been lost keeps what it truncates, although the leader was elected cleanly', () => {
    const cluster = new OnePartition();
    cluster.fence(1);
    cluster.start(1, { mayHaveLostMetadata: true });
    expect(cluster.state).toMatchObject({ leader: 2, leaderEpoch: 1, uncleanEpoch: 1 });
  });

  test('a report from an earlier run does not count', () => {
    const cluster = new OnePartition();
    cluster.restartAfterPowerCut(1, 2, 3);
    const reports = [1, 2, 3].map((nodeId) => cluster.report(nodeId, 0, nodeId));
    cluster.start(3);
    expect(cluster.compare(...reports)).toEqual({ longest: [2], absent: [3], wait: 'short' });
    expect(electLongestLogs(cluster.image, [{ ...cluster.name, wait: 'none' }], () => reports)).toMatchObject(nothing);
  });

  test.each([
    [{}, [1, 2], 'short'],
    [{}, [1], 'long'],
    [buffered, [1, 2], 'short'],
    [{ 'unclean.leader.election.enable': 'true' }, [1], 'short'],
  ] as const)('with the configs %j and the candidates %j of three, the wait is %s', (configs, nodes, wait) => {
    const cluster = new OnePartition(configs);
    cluster.restartAfterPowerCut(...nodes);
    expect(cluster.compare(...nodes.map((nodeId) => cluster.report(nodeId, 0, 5)))).toMatchObject({ longest: nodes, wait });
  });

  test('an election without a candidate skips leader epochs, and that candidate is compared before it can lead', () => {
    const cluster = new OnePartition();
    cluster.restartAfterPowerCut(1);
    cluster.commit(electLongestLogs(cluster.image, [{ ...cluster.name, wait: 'long' }], () => [cluster.report(1, 0, 5)]));
    expect(cluster.state).toMatchObject({ leader: 1, elr: [], lastKnownElr: [2, 3] });
    expect(cluster.state?.leaderEpoch).toBeGreaterThan(100);
  });

  test.each([
    ['continues its epoch', { leaderEpoch: 4, end: 12 }, 2],
    ['continues it in a later epoch', { leaderEpoch: 6, end: 12, earlierEpochs: [{ leaderEpoch: 4, end: 10 }] }, 2],
    ['has diverged from it', { leaderEpoch: 6, end: 12, earlierEpochs: [{ leaderEpoch: 4, end: 9 }] }, 1],
    ['is the same', { leaderEpoch: 4, end: 10 }, 1],
  ])('the only candidate waits for the other replicas, and meets one that %s', (_, end, winner) => {
    const cluster = new OnePartition({ 'min.insync.replicas': '1' }, [1, 2]);
    cluster.setIsr('t', [1]);
    cluster.start(1);
    const own = cluster.report(1, 4, 10);
    expect(cluster.compare(own)).toMatchObject({ wait: 'short' });
    expect(cluster.compare(own, { ...cluster.report(2, 0, 0), ...end })).toEqual({ longest: [winner], absent: [], wait: 'none' });
  });
});

describe('controlled shutdown', () => {
  test('a stopping node hands over what it can, keeps the rest, and hands that over once a follower is in sync', () => {
    const cluster = new OnePartition();
    cluster.stop(1);
    expect(cluster.state).toMatchObject({ leader: 2, isr: [2, 3] });
    cluster.setIsr('t', [2, 3]);
    cluster.setIsr('t', [2]);
    cluster.stop(2);
    expect(cluster.state).toMatchObject({ leader: 2, leaderEpoch: 1, isr: [2], elr: [3] });
    cluster.setIsr('t', [1, 2]);
    expect(cluster.state).toMatchObject({ isr: [2] });
    cluster.setIsr('t', [2, 3]);
    expect(cluster.state).toMatchObject({ leader: 3, leaderEpoch: 2, isr: [3], elr: [2] });
  });
});

describe('failed replicas', () => {
  test('a failed leader is replaced, and is elected again only after it has rejoined the ISR', () => {
    const cluster = new OnePartition({}, [1, 2]);
    cluster.fail(1, false);
    expect(cluster.state).toMatchObject({ leader: 2, isr: [2], elr: [1], failed: [1] });
    expect(failReplicas(cluster.image, { ...cluster.run(1), partitions: [cluster.name], isDataLost: false })).toMatchObject(
      nothing,
    );
    expect(cluster.elect('preferred')).toBe('preferred-leader-not-available');
    cluster.setIsr('t', [1, 2]);
    expect([cluster.elect('preferred'), cluster.state?.leader]).toEqual([undefined, 1]);
  });

  test('a stalled replica leads while no other candidate is available', () => {
    const cluster = new OnePartition({}, [1, 2]);
    cluster.fail(1, false);
    cluster.fence(2);
    expect(cluster.state).toMatchObject({ leader: 1, failed: [1], uncleanEpoch: -1 });
    cluster.unfence(2);
    expect(cluster.state).toMatchObject({ leader: 2, failed: [1] });
  });

  test('a failed leader without an eligible successor does not block an unclean election', () => {
    const cluster = new OnePartition({ 'min.insync.replicas': '1' }, [1, 2]);
    cluster.setIsr('t', [1]);
    cluster.fail(1, false);
    expect(cluster.state).toMatchObject({ leader: 1, leaderEpoch: 0 });
    expect(cluster.elect('unclean')).toBeUndefined();
    expect(cluster.state).toMatchObject({ leader: 2, isr: [2], uncleanEpoch: 1 });
  });

  test('a replica that lost data is not eligible, even after a restart, and its leader gets a new epoch', () => {
    const cluster = new OnePartition({}, [1, 2]);
    cluster.fail(2, true);
    expect(cluster.state).toMatchObject({ leader: 1, leaderEpoch: 1, isr: [1], elr: [] });
    cluster.fence(1);
    cluster.start(2);
    expect(cluster.state).toMatchObject({ leader: noNode, elr: [1] });
  });

  test('a sole replica keeps leading whatever has failed', () => {
    const cluster = new OnePartition({}, [1]);
    expect(failReplicas(cluster.image, { ...cluster.run(1), partitions: [cluster.name], isDataLost: true })).toMatchObject(
      nothing,
    );
  });
});

describe('configs', () => {
  const viaTopic = (cluster: OnePartition, set: TopicConfigs) => cluster.alter(set);
  const viaDefaults = (cluster: OnePartition, set: TopicConfigs) =>
    cluster.commit(alterTopicDefaults(cluster.image, { set, reset: [] }));
  const viaNewNode = (cluster: OnePartition, set: TopicConfigs) => cluster.startWith(4, set);
  const ways = Object.entries({ 'a topic config': viaTopic, 'a dynamic default': viaDefaults, 'a node setting': viaNewNode });

  test.each(ways)('lowering min.insync.replicas through %s lets the leader drop the ELR', (_, set) => {
    const cluster = new OnePartition();
    cluster.setIsr('t', [1]);
    expect(cluster.state?.elr).toEqual([2, 3]);
    set(cluster, { 'min.insync.replicas': '1' });
    cluster.setIsr('t', [1]);
    expect(cluster.state?.elr).toEqual([]);
  });

  test.each(ways)('enabling unclean elections through %s revives a partition, avoiding an emptied replica', (_, set) => {
    const cluster = new OnePartition({}, [1, 2, 3]);
    cluster.setIsr('t', [1, 2]);
    cluster.wipe(2);
    cluster.fence(1);
    expect(cluster.state?.leader).toBe(noNode);
    set(cluster, { 'unclean.leader.election.enable': 'true' });
    expect(cluster.state).toMatchObject({ leader: 3, elr: [], uncleanEpoch: cluster.state?.leaderEpoch });
  });

  test('raising min.insync.replicas does not make a replica eligible that had already fallen behind', () => {
    const cluster = new OnePartition();
    cluster.setIsr('t', [1, 2]);
    cluster.alter({ 'min.insync.replicas': '3' });
    cluster.fence(1, 2);
    expect(cluster.state).toMatchObject({ leader: noNode, elr: [1, 2] });
  });
});

test('electLeaders reports each named partition, and omits unneeded elections when asked for all', () => {
  const cluster = new OnePartition();
  cluster.create('u', { assignments: [[2]] });
  cluster.fence(1, 2);
  const partitions = [
    { topic: 't', partition: 0 },
    { topic: 't', partition: 1 },
    { topic: 'u', partition: 0 },
    { topic: 'v', partition: 0 },
  ];
  const results = cluster.commit(electLeaders(cluster.image, { kind: 'unclean', partitions }));
  expect(results.map(({ failure }) => failure?.error)).toEqual([
    'election-not-needed',
    'unknown-partition',
    'eligible-leaders-not-available',
    'unknown-topic',
  ]);
  cluster.unfence(1);
  cluster.unfence(2);
  cluster.setIsr('t', [1, 3]);
  expect(cluster.commit(electLeaders(cluster.image, { kind: 'preferred' }))).toEqual([{ topic: 't', partition: 0 }]);
  expect(cluster.state).toMatchObject({ leader: 1, isr: [1, 3] });
});
