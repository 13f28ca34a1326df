import type { NodeShare, RebalancePlan } from '@millrace/protocol/admin/rebalance';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { ClusterDescription, NodeDescription } from './layout.js';
import { type PlanOptions, planningSteps } from './planner.js';

const mebibyte = 2 ** 20;
const gibibyte = 2 ** 30;

function planRebalance(cluster: ClusterDescription, options?: PlanOptions): RebalancePlan {
  const steps = planningSteps(cluster, options);
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

function nodesOf(count: number, rackOf: (nodeId: number) => string | undefined = () => undefined): NodeDescription[] {
  return Array.from({ length: count }, (_, index) => ({ nodeId: index + 1, rack: rackOf(index + 1), isAvailable: true }));
}

/** Partitions dealt out in turn over the first `nodesCount` nodes. */
function dealt(topic: string, count: number, nodesCount: number, factor: number, sizeOf = (_partition: number) => 0) {
  return Array.from({ length: count }, (_, partition) => {
    const replicas = Array.from({ length: factor }, (_, index) => ((partition + index) % nodesCount) + 1);
    return { topic, partition, replicas, size: sizeOf(partition) };
  });
}

function applied(cluster: ClusterDescription, { moves }: RebalancePlan): ClusterDescription {
  const targets = new Map(moves.map(({ topic, partition, to }) => [`${topic}-${partition}`, to]));
  const partitions = cluster.partitions.map((p) => ({ ...p, replicas: targets.get(`${p.topic}-${p.partition}`) ?? p.replicas }));
  return { ...cluster, partitions };
}

function spreadOf({ nodes }: RebalancePlan, key: keyof NodeShare): number {
  const values = nodes.map(({ after }) => after[key]);
  return Math.max(...values) - Math.min(...values);
}

function copiesOf({ moves }: RebalancePlan): number {
  return moves.flatMap(({ from, to }) => to.filter((nodeId) => !from.includes(nodeId))).length;
}

function racksOf({ nodes }: ClusterDescription, nodeIds: readonly number[]): number {
  return new Set(nodeIds.map((nodeId) => nodes[nodeId - 1]?.rack ?? nodeId)).size;
}

interface Variety {
  readonly racks?: boolean;
  readonly sizes?: boolean;
  /** Nodes that are down, and pinned partitions. */
  readonly obstacles?: boolean;
}

function clusters({ racks, sizes, obstacles }: Variety): fc.Arbitrary<ClusterDescription> {
  const isObstacle = fc.nat(7).map((value) => obstacles === true && value === 3);
  const node = fc.record({
    rack: racks ? fc.constantFrom('a', 'b', 'c', undefined) : fc.constant(undefined),
    isDown: isObstacle,
  });
  return fc.array(node, { minLength: 1, maxLength: 9, size: 'max' }).chain((drawn) => {
    const nodes = drawn.map(({ rack, isDown }, index) => ({ nodeId: index + 1, rack, isAvailable: !isDown }));
    const nodeIds = nodes.map(({ nodeId }) => nodeId);
    const partition = fc.record({
      topic: fc.constantFrom('a', 'b', 'c'),
      replicas: fc.shuffledSubarray(nodeIds, { minLength: 1, maxLength: Math.min(4, nodes.length) }),
      size: sizes ? fc.nat(4096).map((size) => size * mebibyte) : fc.constant(0),
      isPinned: isObstacle,
    });
    return fc
      .array(partition, { maxLength: 60, size: 'max' })
      .map((partitions) => ({ nodes, partitions: partitions.map((rest, index) => ({ ...rest, partition: index })) }));
  });
}

const anyCluster = clusters({ racks: true, sizes: true, obstacles: true });
const someNodes = fc.subarray([1, 2, 3], { maxLength: 2 });

describe('a plan for any cluster', () => {
  it('keeps the replication factor, and leaves pinned partitions and unavailable nodes alone', async () => {
    await fc.assert(
      fc.property(anyCluster, someNodes, (cluster, nodesToEmpty) => {
        for (const { partition, from, to } of planRebalance(cluster, { nodesToEmpty }).moves) {
          expect(cluster.partitions[partition]).toMatchObject({ replicas: from, isPinned: false });
          expect([to.length, new Set(to).size]).toEqual([from.length, from.length]);
          for (const { nodeId, isAvailable } of cluster.nodes) {
            if (nodesToEmpty.includes(nodeId)) expect(to.includes(nodeId) && !from.includes(nodeId)).toBe(false);
            else if (!isAvailable) expect(to.includes(nodeId)).toBe(from.includes(nodeId));
          }
        }
      }),
    );
  });

  it('never puts a partition into fewer racks', async () => {
    await fc.assert(
      fc.property(anyCluster, (cluster) => {
        for (const { from, to } of planRebalance(cluster).moves)
          expect(racksOf(cluster, to)).toBeGreaterThanOrEqual(racksOf(cluster, from));
      }),
    );
  });

  it('spreads every partition over as many racks as the remaining nodes allow', async () => {
    await fc.assert(
      fc.property(clusters({ racks: true, sizes: true }), someNodes, (cluster, nodesToEmpty) => {
        const remaining = cluster.nodes.map(({ nodeId }) => nodeId).filter((nodeId) => !nodesToEmpty.includes(nodeId));
        for (const { replicas } of applied(cluster, planRebalance(cluster, { nodesToEmpty })).partitions) {
          if (replicas.length > remaining.length) continue;
          expect(racksOf(cluster, replicas)).toBe(Math.min(replicas.length, racksOf(cluster, remaining)));
        }
      }),
    );
  });

  it('leads to the loads that it predicts, for which a second plan has no moves', async () => {
    await fc.assert(
      fc.property(anyCluster, someNodes, (cluster, nodesToEmpty) => {
        const first = planRebalance(cluster, { nodesToEmpty });
        const second = planRebalance(applied(cluster, first), { nodesToEmpty });
        expect(second.moves).toEqual([]);
        expect(second.nodes.map(({ before }) => before)).toEqual(first.nodes.map(({ after }) => after));
      }),
    );
  });

  it('empties the given nodes, and lists exactly the partitions that cannot leave', async () => {
    await fc.assert(
      fc.property(anyCluster, someNodes, (cluster, nodesToEmpty) => {
        const plan = planRebalance(cluster, { nodesToEmpty, isEmptyingOnly: true });
        const isLeaving = (nodeId: number) => nodesToEmpty.includes(nodeId);
        const targets = cluster.nodes.filter(({ nodeId, isAvailable }) => isAvailable && !isLeaving(nodeId));
        const stuck = cluster.partitions.filter(({ replicas, isPinned }) => {
          const free = targets.filter(({ nodeId }) => !replicas.includes(nodeId));
          return replicas.filter(isLeaving).length > (isPinned ? 0 : free.length);
        });
        const left = applied(cluster, plan).partitions.filter(({ replicas }) => replicas.some(isLeaving));
        for (const listed of [plan.stuck, left]) expect(listed.map((p) => p.partition)).toEqual(stuck.map((p) => p.partition));
        for (const { from, to } of plan.moves) expect(from.filter((id) => !to.includes(id) && !isLeaving(id))).toEqual([]);
      }),
    );
  });

  it('evens out replica counts to within one, whatever the sizes are', async () => {
    await fc.assert(fc.property(clusters({ sizes: true }), (cluster) => spreadOf(planRebalance(cluster), 'replicas') <= 1));
  });

  it('copies the fewest replicas that can even out the counts', async () => {
    await fc.assert(
      fc.property(clusters({}), (cluster) => {
        const plan = planRebalance(cluster);
        const counts = plan.nodes.map(({ before }) => before.replicas);
        const mean = counts.reduce((sum, count) => sum + count, 0) / counts.length;
        const excess = counts.reduce((sum, count) => sum + Math.max(0, count - Math.ceil(mean)), 0);
        const deficit = counts.reduce((sum, count) => sum + Math.max(0, Math.floor(mean) - count), 0);
        expect(copiesOf(plan)).toBe(Math.max(excess, deficit));
      }),
    );
  });
});

describe('a plan', () => {
  it('has no moves for a balanced cluster whose sizes vary a little', () => {
    const partitions = dealt('t', 60, 6, 3, (partition) => gibibyte + partition * mebibyte);
    expect(planRebalance({ nodes: nodesOf(6, (nodeId) => `rack ${nodeId % 3}`), partitions }).moves).toEqual([]);
  });

  it('gives new nodes their share of replicas, bytes and leaders, and copies nothing else', () => {
    const partitions = [...dealt('large', 30, 3, 3, () => 10 * gibibyte), ...dealt('small', 90, 3, 3, () => gibibyte)];
    const plan = planRebalance({ nodes: nodesOf(5), partitions });
    expect([spreadOf(plan, 'replicas'), spreadOf(plan, 'leaders')]).toEqual([0, 0]);
    expect(spreadOf(plan, 'size')).toBeLessThanOrEqual(0.1 * 234 * gibibyte);
    expect(copiesOf(plan)).toBe(2 * 72);
  });

  it('gives a new node a part of every topic', () => {
    const cluster = { nodes: nodesOf(4), partitions: ['a', 'b', 'c'].flatMap((topic) => dealt(topic, 12, 3, 1)) };
    const topics = planRebalance(cluster).moves.map(({ topic }) => topic);
    expect(topics.join('')).toBe('aaabbbccc');
  });

  it('fills a new node only from its own rack if every rack holds one replica', () => {
    const plan = planRebalance({ nodes: nodesOf(4, (nodeId) => `rack ${nodeId % 3}`), partitions: dealt('t', 12, 3, 3) });
    expect(plan.nodes.map(({ after }) => after.replicas)).toEqual([6, 12, 12, 6]);
    expect(spreadOf(plan, 'leaders')).toBe(0);
  });

  it('exchanges large replicas for small ones if only the bytes are uneven', () => {
    const partitions = dealt('t', 8, 2, 1, (partition) => (partition % 2 === 0 ? 10 * gibibyte : gibibyte));
    const plan = planRebalance({ nodes: nodesOf(2), partitions });
    expect([spreadOf(plan, 'size'), spreadOf(plan, 'replicas'), plan.moves.length]).toEqual([0, 0, 4]);
  });

  it('does not copy much to gain little', () => {
    const partitions = dealt('t', 4, 2, 1, (partition) => (partition % 2 === 0 ? 100 : 85) * gibibyte);
    expect(planRebalance({ nodes: nodesOf(2), partitions }).moves).toEqual([]);
  });

  it('evens out leaders without copying, also through a chain of nodes', () => {
    const lists = [
      [1, 2],
      [1, 2],
      [2, 3],
    ];
    const partitions = lists.map((replicas, partition) => ({ topic: 't', partition, replicas, size: 0 }));
    // Node 4 is down. Its partitions even out the replica counts, and cannot change their leader.
    const filler = [1, 3, 3].map((nodeId, partition) => ({ topic: 'f', partition, replicas: [4, nodeId], size: 0 }));
    const nodes = [...nodesOf(3), { nodeId: 4, isAvailable: false }];
    const plan = planRebalance({ nodes, partitions: [...partitions, ...filler] });
    expect(plan.nodes.map(({ after }) => after.leaders)).toEqual([1, 1, 1, 3]);
    expect([plan.moves.length, copiesOf(plan)]).toEqual([2, 0]);
  });
});
