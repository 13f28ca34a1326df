// `millrace cluster recover`, the last resort when the metadata quorum cannot come back because most voters have lost their
// disks. It runs offline, on the data directories of one surviving node. It reports what each partition may lose, and leaves a
// request there. The recovery itself happens when the nodes next start.

import { resolve } from 'node:path';
import { remoteSegmentsTopic } from '@millrace/protocol/internal-topics';
import { type ClusterRecoveryReport, type RecoveredPartition, recoverDirectory } from '../../broker/cluster-recovery.js';
import { printResult } from '../client/bootstrap.js';
import { columns, counted } from '../client/columns.js';
import { defineCommand, failWith } from '../command.js';
import { requestedDirectories } from '../settings.js';
import { UsageError } from '../usage-error.js';

export const command = defineCommand({
  summary: 'Rebuild a cluster from its surviving nodes after a majority of the voters has lost its data; says what may be lost',
  example: 'millrace cluster recover --data ./data --gone 1,2 --dry-run',
  options: {
    data: { kind: 'text', short: 'd', value: 'DIR,…', help: 'the data directories of any surviving node, which must be stopped' },
    gone: { kind: 'text', value: 'N,…', help: 'the nodes that have lost their data; recovery does not wait for them' },
    'dry-run': { kind: 'flag', help: 'only report what would be kept and lost' },
    'quarantine-corrupt': { kind: 'flag', help: 'recover the other partitions if some are corrupt' },
    json: { kind: 'flag', help: 'print JSON' },
  },
  async run({ options }, terminal) {
    if (options.data === undefined) throw new UsageError('--data is required: the data directory of a surviving node');
    if (options.gone !== undefined && !/^\d{1,9}(,\d{1,9})*$/.test(options.gone))
      throw new UsageError(`--gone must be a list of node IDs such as 1,2, not ${options.gone}`);
    const directories = requestedDirectories(options.data).map((path) => resolve(path));
    const isDryRun = options['dry-run'];
    const gone = options.gone?.split(',').map(Number) ?? [];
    const result = await recoverDirectory({ directories, gone, isDryRun, quarantineCorrupt: options['quarantine-corrupt'] });
    if (!result.ok)
      return failWith(terminal, `cannot recover from ${directories.join()}: ${result.error.message}`, result.error.reason);
    return printResult(terminal, options, result.value, () => describe(result.value, isDryRun));
  },
});

const named = (nodes: readonly number[]) => `node${nodes.length === 1 ? '' : 's'} ${nodes.join(', ')}`;

function lossOf({ copy, end, heldBy }: RecoveredPartition, nodeId: number): string {
  const latest = heldBy.includes(nodeId) ? `offsets from ${end}` : 'the latest records';
  switch (copy) {
    case 'in-sync':
      return 'nothing';
    case 'unsynced':
      return `${latest}, after a power cut`;
    case 'behind':
      return latest;
    case 'missing':
    case 'damaged':
      return 'all records';
  }
}

function tieringWarning(partitions: readonly RecoveredPartition[]): readonly string[] {
  const catalog = partitions.find(({ topic }) => topic === remoteSegmentsTopic);
  if (catalog === undefined) return [];
  return [
    `Tiered topics also depend on ${remoteSegmentsTopic}, whose best copy is ${catalog.copy}. Records in the bucket are no longer served`,
    'if that copy does not list them, or if they lie after the offsets kept. They are not deleted.',
  ];
}

function nextSteps({ nodeId, peer = 'PEER_ADDRESS', awaitedNodes }: ClusterRecoveryReport): readonly string[] {
  return [
    'Recovery is requested, and happens when the nodes start. Next:',
    awaitedNodes.length === 0
      ? `  1. Start node ${nodeId} with its usual command.`
      : `  1. Start ${named([nodeId, ...awaitedNodes])} with their usual commands and their data. None is ready before all have started.`,
    `  2. Start the nodes that lost their data with empty directories, and add --join ${peer} to their commands.`,
    '     Topics regain their replication factors as nodes join.',
    '  3. Restart the clients. Session tokens of the old cluster are no longer valid.',
  ];
}

function describe(report: ClusterRecoveryReport, isDryRun: boolean): string {
  const { nodeId, metadataIndex, goneNodes, awaitedNodes, partitions } = report;
  const rows = partitions.map((each) => {
    const { topic, partition, copy, start, end, heldBy } = each;
    return [topic, partition, copy, heldBy.join(',') || '-', end > start ? `${start}-${end - 1}` : 'none', lossOf(each, nodeId)];
  });
  const atRisk = partitions.filter(({ copy }) => copy !== 'in-sync').length;
  const lines = [
    rows.length > 0
      ? columns(['topic', 'partition', 'best copy', 'on nodes', 'offsets here', 'may be lost'], rows)
      : 'no topics\n',
    `${atRisk} of ${counted(partitions.length, 'partition')} may have lost acknowledged records, by this node's metadata (entry ${metadataIndex}).`,
    ...report.absentDrives.map(
      (path) => `The drive ${path} is missing or unreadable. If you can, mount it and repeat the command.`,
    ),
    ...(goneNodes.length > 0 ? [`This counts the data of ${named(goneNodes)} as lost.`] : []),
    ...(awaitedNodes.length > 0
      ? [`It relies on the data of ${named(awaitedNodes)}. If any of that is lost, repeat the command with --gone.`]
      : []),
    'If the cluster kept running after all survivors had stopped or were cut off, then what it did meanwhile is lost too:',
    'records, committed offsets, and changes to topics, configs, users, ACLs and quotas.',
    'Records that were acknowledged with acks=1 may be lost in any partition that a lost node led.',
    ...tieringWarning(partitions),
    '',
    ...(isDryRun ? ['Dry run: no recovery was requested. Repeat without --dry-run to recover.'] : nextSteps(report)),
  ];
  return `${lines.join('\n')}\n`;
}
