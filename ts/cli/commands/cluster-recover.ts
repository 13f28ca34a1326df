import { resolve } from 'node:path';
import { type ClusterRecoveryReport, type RecoveredPartition, recoverDirectory } from '../../broker/cluster-recovery.js';
import { remoteSegmentsTopic } from '../../model/internal-topics.js';
import { columns, counted } from '../client/columns.js';
import { defineCommand } from '../command.js';
import { UsageError } from '../usage-error.js';

export const command = defineCommand({
  summary: 'Rebuild a cluster from one stopped node after a majority of the voters has lost its data; says what may be lost',
  example: 'millrace cluster recover --data ./data --dry-run',
  options: {
    data: { kind: 'text', short: 'd', value: 'DIR', help: 'the data directory of the surviving node, which must be stopped' },
    'dry-run': { kind: 'flag', help: 'only report what would be kept and lost; the node stays in its cluster' },
    'quarantine-corrupt': { kind: 'flag', help: 'recover the other partitions if some are corrupt' },
    json: { kind: 'flag', help: 'print JSON' },
  },
  async run({ options }, terminal) {
    if (options.data === undefined) throw new UsageError('--data is required: the data directory of the surviving node');
    const data = resolve(options.data);
    const result = await recoverDirectory({
      data,
      isDryRun: options['dry-run'],
      quarantineCorrupt: options['quarantine-corrupt'],
    });
    if (!result.ok) {
      terminal.error(`millrace: cannot recover from ${data}: ${result.error.message}\n`);
      return result.error.reason;
    }
    terminal.out(options.json ? `${JSON.stringify(result.value)}\n` : describe(result.value));
    return 'done';
  },
});

function lossOf({ copy, end }: RecoveredPartition): string {
  switch (copy) {
    case 'in-sync':
      return 'nothing';
    case 'unsynced':
      return `offsets from ${end}, if this node lost power`;
    case 'behind':
      return `offsets from ${end}`;
    case 'missing':
    case 'damaged':
      return 'all records';
  }
}

function tieringWarning(partitions: readonly RecoveredPartition[]): readonly string[] {
  const catalog = partitions.find(({ topic }) => topic === remoteSegmentsTopic);
  if (catalog === undefined) return [];
  return [
    `Tiered topics also depend on ${remoteSegmentsTopic}, whose copy is ${catalog.copy}. Records in the bucket are no longer served`,
    'if that copy does not list them, or if they lie after the offsets kept. They are not deleted.',
  ];
}

function describe(report: ClusterRecoveryReport): string {
  const { nodeId, peer = 'PEER_ADDRESS', clusterId, formerClusterId, metadataIndex, formerNodes, partitions } = report;
  const rows = partitions.map((each) => {
    const { topic, partition, copy, start, end, otherReplicas } = each;
    return [topic, partition, copy, end > start ? `${start}-${end - 1}` : 'none', otherReplicas.join(',') || '-', lossOf(each)];
  });
  const atRisk = partitions.filter(({ copy }) => copy !== 'in-sync').length;
  const others = `node${formerNodes.length === 1 ? '' : 's'} ${formerNodes.join(', ')}`;
  const lines = [
    rows.length > 0
      ? columns(['topic', 'partition', 'copy', 'offsets kept', 'other replicas', 'may be lost'], rows)
      : 'no topics\n',
    `${atRisk} of ${counted(partitions.length, 'partition')} may have lost acknowledged records, by this node's metadata (entry ${metadataIndex}).`,
    `If the cluster kept running after node ${nodeId} had stopped or was cut off, then what it did meanwhile is lost too:`,
    'records after the offsets above, committed offsets, and changes to topics, configs, users, ACLs and quotas.',
    'Records that were acknowledged with acks=1 may be lost in any partition that another node led.',
    ...tieringWarning(partitions),
    '',
    ...(clusterId === undefined
      ? [`Dry run: node ${nodeId} still belongs to cluster ${formerClusterId}. Repeat without --dry-run to recover.`]
      : [
          `Node ${nodeId} is now the only node of the new cluster ${clusterId}, which replaces ${formerClusterId}. Next:`,
          `  1. Start node ${nodeId} with its usual command.`,
          `  2. Start ${others}, or new ones, with empty data directories and --join ${peer}`,
          '     in place of --quorum. Their old directories are rejected.',
          '     Topics regain their replication factors as nodes join.',
          '  3. Restart the clients. Session tokens of the old cluster are no longer valid.',
        ]),
  ];
  return `${lines.join('\n')}\n`;
}
