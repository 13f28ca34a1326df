// The text that `millrace cluster status` prints: the health verdict, a summary, and tables of the nodes and of what is wrong.
// commands/cluster.ts gathers the report.

import type { NodeReport } from '@millrace/client/admin';
import { durationText } from '@millrace/common/quantities';
import {
  type ClusterStatus,
  clockProblems,
  downNodesText,
  type NodeStatus,
  nodesShownMax,
  troubledFirst,
} from '@millrace/protocol/admin/cluster-status';
import { type ClusterHealth, consumerText, mergedProblems, problemText } from '@millrace/protocol/admin/health';
import type { NodeScrubStatus } from '@millrace/protocol/admin/scrub';
import { columns, counted, nodeIdText, printable, sizeText } from '../client/columns.js';
import { damageTable, droppedTable } from './scrub-page.js';

/** What `millrace cluster status` has found. */
export interface StatusReport {
  readonly health: ClusterHealth;
  readonly cluster: ClusterStatus;
  /** The node that responded. */
  readonly node: NodeReport;
  /** Nodes whose gateway did not respond to this command. They are only checked while there is no controller. */
  readonly unreachable: readonly number[];
  readonly scrub: readonly NodeScrubStatus[];
  readonly runbooksUrl: string;
}

const unhealthyShownMax = 20;

export function statusPage(report: StatusReport): string {
  const { cluster } = report;
  return [
    healthLines(report),
    summary(report),
    nodeTable(report),
    unhealthyTable(cluster),
    damageTable(report.scrub),
    droppedTable(report.scrub),
    consumerLines(report),
    nodeFacts(report),
  ]
    .filter((part) => part !== '')
    .join('\n');
}

/** The node's state in the metadata, unless that is out of date and the node is known to be down. */
export function stateOf({ unreachable }: StatusReport, { nodeId, state, departure, replicas }: NodeStatus): string {
  const known = state !== 'fenced' && unreachable.includes(nodeId) ? 'unreachable' : state;
  if (departure === undefined) return known;
  const step = departure === 'draining' && replicas === 0 ? 'drained' : departure;
  return known === 'active' ? step : `${known},${step}`;
}

/** Replaces Kafka's term "fenced" with "down". The --json and --tsv output keeps "fenced". */
export const plainState = (state: string) => state.replace('fenced', 'down');

/** The node's role in the metadata quorum and its metadata lag. Only the controller knows them. */
export function quorumCells({ controllerId, quorum }: ClusterStatus, nodeId: number): readonly [string, number | '-'] {
  const member = quorum?.members.find((each) => each.nodeId === nodeId);
  const role = member === undefined ? '-' : member.isVoter ? 'voter' : 'learner';
  return [nodeId === controllerId ? 'controller' : role, member?.lag ?? '-'];
}

function healthLines({ health, runbooksUrl }: StatusReport): string {
  const problems = mergedProblems(health.problems);
  const lines = problems.slice(0, unhealthyShownMax).map((problem) => {
    const { severity, summary, sinceMs, alert } = problem;
    const since = `since ${new Date(sinceMs).toISOString().slice(0, 19)}Z (${durationText(Math.max(0, Date.now() - sinceMs))})`;
    const details = `${problem.details ? ':' : ''} ${problemText(problem)}`.trimEnd();
    return `  ${severity}: ${summary}${details}\n    ${since}; runbook: ${runbooksUrl}#${alert.toLowerCase()}\n`;
  });
  const more = problems.length > lines.length ? `  and ${problems.length - lines.length} more; see --json\n` : '';
  return `health: ${health.verdict}\n${lines.join('')}${more}`;
}

function summary({ cluster, node }: StatusReport): string {
  const { topics, partitions, underReplicated, underMinIsr, offline, notOnPreferredLeader } = cluster.counts;
  const clockLines = cluster.clocks === undefined ? [] : clockProblems(cluster.clocks);
  if (node.isStarting && topics === 0) {
    const heading = `cluster ${cluster.clusterId || '(unknown)'}: ${counted(cluster.nodes.length, 'node')}`;
    const unknown = `partitions: unknown until node ${node.nodeId} has started`;
    return `${[heading, controllerLine(cluster, node.nodeId), unknown, ...clockLines].join('\n')}\n`;
  }
  const counts = [counted(cluster.nodes.length, 'node'), counted(topics, 'topic'), counted(partitions, 'partition')];
  const lines = [
    `cluster ${cluster.clusterId}: ${counts.join(', ')}`,
    controllerLine(cluster, node.nodeId),
    `partitions: ${underReplicated} under-replicated, ${underMinIsr} below min.insync.replicas, ${offline} offline`,
  ];
  const down = downNodesText(cluster.nodes);
  if (down !== '' && cluster.nodes.length > nodesShownMax) lines.push(`nodes that are down: ${down}`);
  const canElect = cluster.controllerId !== 0;
  if (offline > 0) lines.push('start the nodes that hold the offline partitions');
  if (offline > 0 && canElect)
    lines.push('if their data is gone for good: millrace cluster elect-leaders --unclean --topic NAME --partition N');
  if (notOnPreferredLeader > 0 && canElect)
    lines.push(
      `${counted(notOnPreferredLeader, 'partition')} can return to the preferred leader: millrace cluster elect-leaders`,
    );
  return `${[...lines, ...[cluster.linkProblems, cluster.driveProblems, clockLines].flatMap(firstFew)].join('\n')}\n`;
}

const firstFew = (lines: readonly string[] = []) =>
  lines.length > 6 ? [...lines.slice(0, 5), `and ${lines.length - 5} more like these`] : lines;

function controllerLine({ controllerId, quorum, nodes }: ClusterStatus, nodeId: number): string {
  // A node that was never a member has nothing to recover.
  if (controllerId === 0 && !nodes.some((node) => node.nodeId === nodeId))
    return `controller: none; node ${nodeId} has not joined a cluster yet, and the note below says what it waits for`;
  if (controllerId === 0)
    return (
      `controller: none; node ${nodeId} cannot reach a majority of the voters, or an election is in progress\n` +
      'start the voters that are down; if a majority has lost its data for good: millrace cluster recover\n' +
      `leaders and in-sync replicas cannot change until there is one; what follows is the last state that node ${nodeId} learned`
    );
  if (quorum === undefined) return `controller: node ${controllerId}, which did not respond in time`;
  const voters = quorum.members.filter(({ isVoter }) => isVoter).length;
  const learners = quorum.members.length - voters;
  const members = counted(voters, 'voter') + (learners > 0 ? ` and ${counted(learners, 'learner')}` : '');
  return `controller: node ${controllerId}, in a quorum of ${members} at epoch ${quorum.epoch}`;
}

function nodeTable(report: StatusReport): string {
  const heading = [
    'node',
    'state',
    'quorum',
    'metadata lag',
    'leaders',
    'replicas',
    'rack',
    'version',
    'gateway',
    'kafka',
    'peer',
  ];
  const { nodes } = report.cluster;
  const rows = troubledFirst(nodes)
    .slice(0, nodesShownMax)
    .map((node) => {
      const { nodeId, leaders, replicas, rack = '-', version, gateway, kafka, peer = '-' } = node;
      const addresses = [gateway, kafka.join(',') || '-', peer];
      return [
        nodeId,
        plainState(stateOf(report, node)),
        ...quorumCells(report.cluster, nodeId),
        leaders,
        replicas,
        rack,
        version,
        ...addresses,
      ];
    });
  return columns(heading, rows) + (nodes.length > rows.length ? `and ${nodes.length - rows.length} more; see --tsv\n` : '');
}

function unhealthyTable({ unhealthy, counts }: ClusterStatus): string {
  if (unhealthy.length === 0) return '';
  const shown = unhealthy.slice(0, unhealthyShownMax);
  const hasReasons = shown.some(({ reason }) => reason !== undefined);
  const rows = shown.map(({ topic, partition, health, leaderId, replicas, inSyncReplicas, reason = '-' }) => {
    const cells = [topic, partition, health, nodeIdText(leaderId), replicas.join(','), inSyncReplicas.join(',') || '-'];
    return hasReasons ? [...cells, reason] : cells;
  });
  const more = counts.underReplicated + counts.offline - rows.length;
  const table = columns(
    ['topic', 'partition', 'health', 'leader', 'replicas', 'isr', ...(hasReasons ? ['why offline'] : [])],
    rows,
  );
  return more > 0 ? `${table}and ${more} more; see millrace topic list\n` : table;
}

function consumerLines({ health: { consumers } }: StatusReport): string {
  const lines = consumers.map((each) => `  ${printable(`${each.group}: ${consumerText(each, Date.now())}`)}\n`);
  return lines.length === 0 ? '' : `consumers that are behind:\n${lines.join('')}`;
}

function nodeFacts({ node, health }: StatusReport): string {
  const memory = health.nodes.find(({ nodeId }) => nodeId === node.nodeId)?.memory;
  const uses = memory?.uses.map(({ name, size }) => `${sizeText(size)} ${name}`).join(', ');
  return columns(
    [`node ${node.nodeId}`, node.isReady ? 'ready' : 'not ready'],
    [
      ['version', node.version],
      ['uptime', durationText(node.uptimeMs)],
      ['shards', String(node.shards)],
      ['connections', String(node.connections)],
      ['subscriptions', String(node.subscriptions)],
      ...(memory ? [['memory', `${sizeText(memory.residentSize)} of ${sizeText(memory.limitSize)}: ${uses}`]] : []),
      ['topic data', sizeText(node.dataSize)],
      ['disk free', sizeText(node.diskFree)],
      ...[...node.reasons, ...(node.driveProblems ?? [])].map((reason) => ['note', reason]),
    ],
  );
}
