// Handlers of the admin API's operations that move replicas: between nodes (reassignments and rebalancing), between the shards of
// a node, and between its drives. A *shard* is a thread with its own store of partitions.

import { failed } from '@millrace/common/result';
import type { PartitionTarget } from '@millrace/protocol/admin/reassignment';
import type { RebalanceLimits } from '@millrace/protocol/admin/rebalance';
import { shardMovesMax } from '../../../model/shard-moves.js';
import { auditedCommands } from '../../authorization/audited-commands.js';
import { ofVisibleTopics } from '../../authorization/web-rules.js';
import {
  describeReassignments,
  reassignedPartitionsMax,
  reassignPartitions,
  runningReassignments,
} from '../../operations/reassignments.js';
import { type AdminContext, type AdminHandlers, audited, invalid, mapped, partitionResults } from './handler.js';

/** The most reassignments or planned moves in one response. */
const listedMax = 1000;

function reassign({ operations, access }: AdminContext, partitions: readonly PartitionTarget[], throttle?: number) {
  return mapped(reassignPartitions(operations, access, { partitions, throttle: throttle || undefined }), partitionResults);
}

/** The reassignments in progress that the client can see, as many as fit in one request. */
function runningTargets({ operations, access }: AdminContext, topic: string | undefined): readonly PartitionTarget[] {
  return ofVisibleTopics(access, runningReassignments(operations.routing.view, topic))
    .slice(0, reassignedPartitionsMax)
    .map(({ topic, route, reassignment }) => ({ topic, partition: route.partition, replicas: reassignment.target }));
}

export const replicaHandlers = {
  listReassignments: ({ topic }, { operations, access }) =>
    mapped(describeReassignments(operations, topic), (described) => {
      const all = ofVisibleTopics(access, described);
      const sum = (name: 'totalBytes' | 'copiedBytes') => all.reduce((total, each) => total + each[name], 0);
      const totals = { count: all.length, totalBytes: sum('totalBytes'), copiedBytes: sum('copiedBytes') };
      return { ...totals, reassignments: all.slice(0, listedMax) };
    }),
  startReassignments: ({ partitions, throttle }, context) => reassign(context, partitions, throttle),
  cancelReassignments({ partitions, topic }, context) {
    if (partitions !== undefined && topic !== undefined) return invalid('partitions and topic exclude each other');
    const withoutTargets = (partitions ?? runningTargets(context, topic)).map(({ topic, partition }) => ({ topic, partition }));
    return reassign(context, withoutTargets);
  },
  throttleReassignments: ({ topic, throttle }, context) => reassign(context, runningTargets(context, topic), throttle),
  changeReplicationFactor({ topic, replicationFactor, throttle, validateOnly = false }, { operations, access }) {
    const change = { topic, replicationFactor, throttle: throttle || undefined };
    const changing = operations.commands.changeReplicationFactor(change, validateOnly);
    const outcome = validateOnly ? changing : audited(access, 'change-replication-factor', change, changing);
    return mapped(outcome, (reassignedCount) => ({ reassignedCount }));
  },
  planRebalance: (_, { operations, access }) =>
    mapped(operations.commands.planRebalance(), (plan) => ({
      ...plan,
      moves: ofVisibleTopics(access, plan.moves).slice(0, listedMax),
    })),
  describeRebalance: (_, { operations }) => operations.commands.describeRebalance(),
  startRebalance: (limits, { operations, access }) =>
    mapped(
      audited(access, 'start-rebalance', limits, operations.commands.startRebalance(limits as Partial<RebalanceLimits>)),
      () => ({ isRunning: true }),
    ),
  stopRebalance: (_, { operations, access }) =>
    mapped(audited(access, 'stop-rebalance', {}, operations.commands.stopRebalance()), () => ({ isRunning: false })),
  describeShards: ({ topic }, { operations }) => mapped(operations.commands.describeShards(topic), (replicas) => ({ replicas })),
  planShardMoves: (_, { operations, access }) =>
    mapped(operations.commands.planShardMoves(), (moves) => ({ moves: ofVisibleTopics(access, moves) })),
  moveToShards({ moves }, { operations, access }) {
    if (moves.length > shardMovesMax)
      return failed({ error: 'limit-exceeded', message: `a request may have at most ${shardMovesMax} moves` });
    const moving = audited(access, 'move-to-shards', { movesCount: moves.length }, operations.commands.moveToShards(moves));
    return mapped(moving, () => ({ moves }));
  },
  describeDrives: (_, { operations, access }) =>
    mapped(operations.commands.describeDrives(), (drives) => ({
      drives: drives.map((drive) => ({ ...drive, onlyCopies: ofVisibleTopics(access, drive.onlyCopies) })),
    })),
  planDriveMoves: ({ node }, { operations, access }) =>
    mapped(operations.commands.planDriveMoves(node), (moves) => ({ moves: ofVisibleTopics(access, moves) })),
  drainDrive: (request, { operations, access }) =>
    mapped(audited(access, 'drain-drive', request, operations.commands.drainDrive(request)), () => ({
      isDraining: request.isDraining,
    })),
  abandonDrive: (request, { operations, access }) =>
    mapped(audited(access, 'abandon-drive', request, operations.commands.abandonDrive(request)), (replicasCount) => ({
      replicasCount,
    })),
  moveToDrives: ({ moves }, { operations, access }) =>
    mapped(auditedCommands(operations.commands, access).moveToDrives({ moves }), () => ({ moves })),
} satisfies Partial<AdminHandlers>;
