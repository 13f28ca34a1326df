import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Clock } from '@millrace/common/clock';
import { failed, type Result } from '@millrace/common/result';
import type { Logger } from 'pino';
import type { BrokerConfig } from '../model/config/broker-config.js';
import type { ExitReason } from '../model/exit-codes.js';
import { lockHolder } from '../native/lock-holder.js';
import { DataDirectory } from '../native/log.js';
import { removeNodeFile } from './node-file.js';

/**
 * Returns the mount point that `fstab` lists above the absolute `path` but `mounts` lacks, if any. A data directory created
 * there lands on the filesystem underneath, and the real data reappears over it once the disk is mounted.
 */
export function unmountedDisk(path: string, fstab = read('/etc/fstab'), mounts = read('/proc/self/mounts')): string | undefined {
  const mounted = new Set(mountPoints(mounts));
  return mountPoints(fstab).find((point) => `${path}/`.startsWith(`${point}/`) && !mounted.has(point));
}

/** The second field of each line, except for the root and for swap. Both files escape a space as \040. */
function mountPoints(table: string): readonly string[] {
  return [...table.matchAll(/^[ \t]*[^#\s]\S*[ \t]+(\/\S*[^\s/])\/*[ \t]/gm)].map(([, point = '']) =>
    point.replaceAll('\\040', ' '),
  );
}

function read(file: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch {
    // Containers often have no fstab.
    return '';
  }
}

export interface NodeExit {
  readonly reason: ExitReason;
  readonly message: string;
}

/** Opens and recovers the data directory with the broker's settings, and logs what the operator should know about it. */
export function openLogDirectory(
  config: BrokerConfig,
  shardsCount: number,
  clock: Clock,
  log: Logger,
): Result<DataDirectory, NodeExit> {
  const opened = DataDirectory.open({
    data: config.data,
    shards: shardsCount,
    journalSize: config.journal,
    batchSizeMax: config['message-size-max'],
    clock,
    io: config.io,
    pageCache: config['page-cache'],
    sync: config.sync,
    tuning: {
      journalWritesMax: config['journal-writes-max'],
      journalWriteSizeMin: config['journal-write-size-min'],
      directAppendSizeMin: config['direct-append-size-min'],
      segmentWritesMax: config['segment-writes-max'],
      segmentPreallocateMax: config['segment-preallocate-max'],
      checkpointIntervalMs: config['checkpoint-interval-ms'],
      replicaLagMaxMs: config['replica.lag.time.max.ms'],
      writesInline: config.peer === undefined,
    },
    mustExist: config['data-must-exist'],
    quarantineCorrupt: config['quarantine-corrupt'],
    nodeId: config['node-id'],
  });
  const isInCluster = config.join !== undefined || (config.quorum?.length ?? 1) > 1;
  if (!opened.ok && opened.error.code === 'corrupt' && isInCluster)
    return failed({ reason: 'corruption', message: `${opened.error.message}. ${clusterAdvice}` });
  if (!opened.ok) return failed(exitForOpenError(opened.error));
  // Remove the file only once we hold the lock. Before that, it could belong to a running node.
  removeNodeFile(config.data, log);
  logRecoveryReport(opened.value, config, log);
  return opened;
}

/**
 * Builds the exit error for a node that could not claim a port. If the same node is started twice, the port conflict is
 * detected first, but the useful message is that the data directory is in use.
 */
export function exitForPortError(data: string, problem: string): NodeExit {
  const holder = lockHolder(data);
  if (holder === undefined) return { reason: 'failed', message: problem };
  return { reason: 'directoryInUse', message: `the data directory ${resolve(data)} is in use by process ${holder}` };
}

function logRecoveryReport({ report }: DataDirectory, config: BrokerConfig, log: Logger): void {
  if (report.isFresh) logNewDirectory(config, log);
  log.info({ recovery: report, profile: config.profile }, 'data directory opened');
  if (report.damaged.length > 0) {
    const text =
      'started without damaged parts of the data directory; check the disk. Replicas copy what they lack from other nodes, ' +
      'and millrace cluster scrub lists those that cannot';
    log.error({ damaged: report.damaged.slice(0, 20) }, text);
  }
  const { batchSizeMax } = report;
  if (batchSizeMax < config['message-size-max']) {
    const text =
      'the journal is too small for a batch of message-size-max, so batches above batchSizeMax are rejected; raise journal or lower message-size-max';
    log.warn({ batchSizeMax, journal: config.journal, messageSizeMax: config['message-size-max'] }, text);
  }
}

function logNewDirectory(config: BrokerConfig, log: Logger): void {
  const data = resolve(config.data);
  const mountPoint = unmountedDisk(data);
  const isAlone = config.join === undefined && (config.quorum?.length ?? 1) === 1;
  const text = `created a new data directory${isAlone ? ' and a new cluster' : ''}`;
  if (mountPoint === undefined) log.info({ data }, text);
  else log.warn({ data, mountPoint }, `${text}, but the disk that /etc/fstab lists for ${mountPoint} is not mounted`);
}

const clusterAdvice =
  'Check that all disks are mounted. Then start with --quarantine-corrupt: the other nodes restore the damaged replicas. ' +
  'If that fails too and the other nodes are healthy, move the data directory aside and start the node again: ' +
  'it is refilled, except for topics with one replica';

export function exitForOpenError({ code, message }: { readonly code: string; readonly message: string }): NodeExit {
  const reasons: Readonly<Record<string, ExitReason>> = {
    'in-use': 'directoryInUse',
    corrupt: 'corruption',
    'disk-failed': 'diskOffline',
    'wrong-setting': 'wrongUsage',
  };
  return { reason: reasons[code] ?? 'failed', message };
}
