import { counter, gauge, type Metric, valuesOf } from '@millrace/common/metrics/definitions';
import type { Collected } from '@millrace/common/metrics/registry';
import type { BalanceCounts } from '@millrace/protocol/admin/rebalance';
import { noNode } from '../../model/cluster.js';
import { countPartitions } from '../../model/cluster-health.js';
import { dynamicValue, nodeConfigNames } from '../../model/config/node-configs.js';
import type { ClusterView } from '../../model/ports.js';
import { policyDifferences } from '../../model/security/node-policies.js';
import { unlabelled } from './scrape-metrics.js';

// Metrics computed from the cluster view on each scrape. As in Kafka, a partition's leader reports its replication state, so
// those metrics add up over the nodes. Every node reports the `cluster_` metrics for the whole cluster.

export const clusterMetricDefinitions = {
  nodes: gauge(
    'cluster_nodes',
    'Registered nodes in the whole cluster, by state. A fenced node has stopped, or the controller cannot reach it.',
    valuesOf('state', ['active', 'stopping', 'fenced']),
  ),
  voters: gauge(
    'cluster_voters',
    'Voters of the metadata quorum, by the state of their nodes. The controller needs a majority of them. See millrace cluster voters.',
    valuesOf('state', ['active', 'stopping', 'fenced']),
  ),
  failingLink: gauge(
    'cluster_failing_link',
    '1 for each node that cannot reach another running node. The labels from and to have their IDs.',
  ),
  isVoter: gauge('voter', '1 if this node is a voter of the metadata quorum, and 0 if it is a learner.'),
  offline: gauge('cluster_offline_partitions', 'Partitions in the whole cluster that have no leader to serve them.'),
  notOnPreferredLeader: gauge(
    'cluster_preferred_leader_imbalance',
    'Partitions in the whole cluster whose preferred leader is in sync but does not lead. See millrace cluster elect-leaders.',
  ),
  securityDiffers: gauge(
    'cluster_security_settings_differ',
    '1 if the nodes differ in security.enable, super.users or allow.everyone.if.no.acl.found. The log says how.',
  ),
  dynamicSettings: gauge(
    'dynamic_settings',
    'Settings of this node that were set at run time, and so override its file. See millrace cluster settings.',
  ),
  metadataVersion: gauge(
    'cluster_metadata_version',
    'The metadata version that the cluster uses. It rises when the last node is upgraded. See millrace cluster versions.',
  ),
  isController: gauge('active_controller', '1 if this node is the controller. The sum over all nodes should be 1.'),
  knowsController: gauge(
    'controller_known',
    '1 if this node knows a controller. While it is 0, the other cluster metrics of this node may be out of date.',
  ),
  exceptions: counter(
    'controller_internal_errors',
    'Commands that failed on this node because of a bug. The node log has the stack trace.',
  ),
  leaders: gauge('leader_partitions', 'Partitions that this node leads.'),
  replicas: gauge('replicas', 'Partitions of which this node has a replica, including those that it leads.'),
  inSyncReplicas: gauge('in_sync_replicas', "This node's replicas that are in their partition's in-sync replica set."),
  underReplicated: gauge('under_replicated_partitions', 'Partitions led by this node that have a replica that is not in sync.'),
  underMinIsr: gauge(
    'under_min_isr_partitions',
    'Partitions led by this node with fewer in-sync replicas than min.insync.replicas, not counting those on full disks. They reject writes with acks=all.',
  ),
  reassigning: gauge('reassigning_partitions', 'Partitions led by this node that are being reassigned.'),
  moved: gauge(
    'moved_replicas',
    "This node's replicas that have been moved from their default shard. Each start moves them again.",
  ),
} as const;

export function clusterMetrics(view: ClusterView, exceptionsCount = 0): readonly Collected[] {
  const { nodeId, nodes, controllerId } = view;
  const metrics = clusterMetricDefinitions;
  const all = countPartitions(view);
  const led = countPartitions(view, ({ leader }) => leader === nodeId);
  const differences = policyDifferences(
    view.security.tables,
    view.nodeConfigs,
    nodes.map((node) => node.nodeId),
  );
  const byState = (metric: Metric, counted: ClusterView['nodes']) => ({
    metric,
    samples: metric.series.map((labels) => ({ labels, value: counted.filter(({ state }) => state === labels['state']).length })),
  });
  const failingLinks = nodes.flatMap(
    (node) => node.failingLinks?.map(({ to }) => ({ from: `${node.nodeId}`, to: `${to}` })) ?? [],
  );
  const voters = nodes.filter((node) => view.voters.includes(node.nodeId));
  return [
    byState(metrics.nodes, nodes),
    byState(metrics.voters, voters),
    { metric: metrics.failingLink, samples: failingLinks.map((labels) => ({ labels, value: 1 })) },
    unlabelled(metrics.isVoter, Number(view.voters.includes(nodeId))),
    unlabelled(metrics.offline, all.offline),
    unlabelled(metrics.notOnPreferredLeader, all.notOnPreferredLeader),
    unlabelled(metrics.securityDiffers, Number(differences.length > 0)),
    unlabelled(metrics.dynamicSettings, nodeConfigNames.filter((name) => dynamicValue(view.nodeConfigs, nodeId, name)).length),
    unlabelled(metrics.metadataVersion, view.metadataVersion),
    unlabelled(metrics.isController, Number(controllerId === nodeId)),
    unlabelled(metrics.knowsController, Number(controllerId !== noNode)),
    unlabelled(metrics.exceptions, exceptionsCount),
    unlabelled(metrics.leaders, led.partitions),
    unlabelled(metrics.replicas, countPartitions(view, ({ replicas }) => replicas.includes(nodeId)).partitions),
    unlabelled(metrics.inSyncReplicas, countPartitions(view, ({ isr }) => isr.includes(nodeId)).partitions),
    unlabelled(metrics.underReplicated, led.underReplicated),
    unlabelled(metrics.underMinIsr, led.underMinIsr),
    unlabelled(
      metrics.reassigning,
      countPartitions(view, ({ leader, reassignment }) => leader === nodeId && reassignment !== undefined).partitions,
    ),
    unlabelled(metrics.moved, countPartitions(view, ({ shards }) => shards?.[nodeId] !== undefined).partitions),
  ];
}

// Only the controller balances, so each of these metrics adds up over the nodes.

export const balanceMetricDefinitions = {
  electedLeaders: counter(
    'automatic_leader_elections',
    'Leaderships that this node, as the controller, gave back to their preferred replicas by itself.',
  ),
  completedMoves: counter('rebalance_completed_moves', 'Moves of rebalances that this node completed as the controller.'),
  remainingMoves: gauge('rebalance_remaining_moves', 'On the controller, the moves that the running rebalance has left.'),
  remainingSize: gauge('rebalance_remaining_bytes', 'On the controller, the bytes that those moves copy.'),
} as const;

export function balanceMetrics(counts: BalanceCounts | undefined): readonly Collected[] {
  return Object.entries(balanceMetricDefinitions).map(([name, metric]) =>
    unlabelled(metric, counts?.[name as keyof BalanceCounts] ?? 0),
  );
}
