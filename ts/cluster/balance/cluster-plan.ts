// Plans a rebalance of the running cluster, from its metadata and the nodes' usage reports.
//
// It converts both into the input of planner.ts, which knows nothing about free space. If a plan would overfill a node's disk,
// that node is excluded and the plan is made again. A *pinned* partition is one that the plan must not move.

import type { Stepwise } from '@millrace/common/stepwise';
import { targetReplicas } from '@millrace/protocol/admin/reassignment';
import type { RebalancePreview } from '@millrace/protocol/admin/rebalance';
import { noNode } from '../../model/cluster.js';
import { leavingNodes } from '../commands/departures.js';
import type { Image, NodeImage } from '../metadata/image.js';
import type { PartitionDescription } from './layout.js';
import { planningSteps } from './planner.js';
import type { UsageReport, UsageReports } from './usage-collector.js';

/** A plan to `drain` moves only the replicas of leaving nodes, which a plan to `balance` leaves alone. */
export type PlanGoal = 'balance' | 'drain';

export function* planCluster(image: Image, reports: UsageReports, goal: PlanGoal = 'balance'): Stepwise<RebalancePreview> {
  const partitions = yield* describePartitions(image, reports, goal);
  const options = goal === 'drain' ? { nodesToEmpty: leavingNodes(image).map(({ nodeId }) => nodeId), isEmptyingOnly: true } : {};
  const excluded = new Map<number, string>();
  for (const node of image.nodes.values()) {
    const reason = reasonToExclude(node, reports.get(node.nodeId));
    if (reason !== undefined) excluded.set(node.nodeId, reason);
  }
  for (;;) {
    const nodes = [...image.nodes.values()].map(({ nodeId, rack }) => ({ nodeId, rack, isAvailable: !excluded.has(nodeId) }));
    const plan = yield* planningSteps({ nodes, partitions }, options);
    const overfilled = plan.nodes.filter(
      ({ nodeId, before, after }) => after.size - before.size > Math.max(0, reports.get(nodeId)?.diskHeadroom ?? 0),
    );
    for (const { nodeId } of overfilled) excluded.set(nodeId, 'its disk has too little free space for an even share');
    if (overfilled.length > 0) continue;
    const { moves } = plan;
    return {
      moves,
      nodes: plan.nodes,
      movesCount: moves.length,
      copiesCount: moves.reduce((sum, { from, to }) => sum + to.filter((nodeId) => !from.includes(nodeId)).length, 0),
      copySize: moves.reduce((sum, { copySize }) => sum + copySize, 0),
      excluded: Array.from(excluded, ([nodeId, reason]) => ({ nodeId, reason })),
    };
  }
}

function reasonToExclude({ state, departure }: NodeImage, report: UsageReport | undefined): string | undefined {
  if (departure !== undefined) return 'it is leaving the cluster';
  if (state !== 'active') return `it is ${state}`;
  return report === undefined ? 'it did not report its disk usage' : undefined;
}

/** An offline partition is pinned. For balancing, so is one that is being reassigned, or whose size no replica has reported. */
function* describePartitions(
  { topics }: Image,
  reports: UsageReports,
  goal: PlanGoal,
): Stepwise<readonly PartitionDescription[]> {
  const sizes = new Map([...topics.keys()].map((topicId) => [topicId as string, new Map<number, number>()]));
  for (const report of reports.values()) {
    for (const [topicId, pairs] of Object.entries(report.sizes)) {
      const largest = sizes.get(topicId);
      for (const [partition, size] of pairs) largest?.set(partition, Math.max(size, largest.get(partition) ?? 0));
    }
    yield;
  }
  const descriptions: PartitionDescription[] = [];
  for (const { topicId, name: topic, partitions } of topics.values()) {
    for (const [partition, state] of partitions.entries()) {
      const size = sizes.get(topicId)?.get(partition);
      const isPinned =
        state.leader === noNode || (goal === 'balance' && (size === undefined || state.reassignment !== undefined));
      if (descriptions.push({ topic, partition, replicas: targetReplicas(state), size: size ?? 0, isPinned }) % 1024 === 0) yield;
    }
  }
  return descriptions;
}
