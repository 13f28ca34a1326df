// Opens and recovers a node's data directories. Each drive is a complete data directory with shards of its own, and any one of
// them is enough to start the node (docs/internals/drives.md).

import { randomInt } from 'node:crypto';
import { resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { Clock } from '@millrace/common/clock';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Logger } from 'pino';
import type { BrokerConfig } from '../model/config/broker-config.js';
import { dataDirectories, describeDrive, firstDriveId } from '../model/drives.js';
import type { ExitReason } from '../model/exit-codes.js';
import type { Failure } from '../native/failure.js';
import { lockHolder } from '../native/lock-holder.js';
import { DataDirectory, type DataDirectoryOptions } from '../native/log.js';
import { takeCleanStop } from './clean-stop.js';
import {
  type DriveFile,
  examineDirectory,
  isOneOfSeveralDrives,
  type PlannedDrive,
  planDrives,
  realPathOf,
  unmountedDisk,
  writeDriveFile,
} from './drives/discovery.js';
import { removeUnfinishedCopies } from './drives/replica-copy.js';
import { consumerReserve } from './health/consumer-reserve.js';
import { removeNodeFile } from './node-file.js';

export interface NodeExit {
  readonly reason: ExitReason;
  readonly message: string;
}

export interface OpenDrive {
  readonly id: number;
  readonly path: string;
  readonly directory: DataDirectory;
  readonly shardsCount: number;
}

/** A drive that the node runs without. */
export interface AbsentDrive {
  readonly id: number;
  readonly path: string;
  readonly state: 'missing' | 'failed';
  readonly problem?: string | undefined;
}

export interface NodeStorage {
  /** In the order of their shards. */
  readonly drives: readonly OpenDrive[];
  readonly absent: readonly AbsentDrive[];
  /** The drive whose copy of the metadata log is open. It also holds the node's own small files. */
  readonly home: OpenDrive;
  /** Whether the node has, or once had, several drives. Only then does the metadata list them. */
  readonly hasSeveralDrives: boolean;
  readonly directoryId: string;
  readonly startCount: number;
  readonly hasStoppedCleanly: boolean;
}

/** How the native code reports ENOSPC. */
const noSpaceText = '(os error 28)';

/** Opens and recovers the data directories with the broker's settings, and logs what the operator should know about them. */
export function openStorage(config: BrokerConfig, shardsCount: number, clock: Clock, log: Logger): Result<NodeStorage, NodeExit> {
  const paths = dataDirectories(config.data).map((path) => resolve(path));
  const refusal = checkFormats(paths);
  if (refusal !== undefined) return failed(refusal);
  const [only] = paths;
  const open: Open = (path, shards, catalog) => {
    const place = { data: path, shards, nodeShards: shardsCount, ...(catalog && { catalog }) };
    let opened = openDirectory(config, clock, place);
    // The node keeps placeholder files, so that consumers can commit offsets on a full disk. A node that does not start serves no
    // consumer, so those files are deleted one by one until recovery has enough space.
    while (!opened.ok && opened.error.message.includes(noSpaceText) && consumerReserve(path).releasePart())
      opened = openDirectory(config, clock, place);
    if (!opened.ok) return opened;
    // Remove the files only once we hold the lock. Before that, they could belong to a running node.
    removeNodeFile(path, log);
    removeUnfinishedCopies(path);
    if (opened.value.report.isFresh && catalog === undefined) logNewDirectory(path, config, log);
    logRecoveryReport(opened.value, config, paths.length > 1 ? log.child({ drive: path }) : log);
    return opened;
  };
  if (only === undefined || paths.length > 1 || isOneOfSeveralDrives(only))
    return openDrives(config, paths, shardsCount, open, log);
  const opened = open(only, shardsCount);
  if (!opened.ok) return failed(exitForDirectory(config, opened.error));
  const { directoryId, incarnation: startCount } = opened.value.report;
  const home = { id: firstDriveId(directoryId), path: only, directory: opened.value, shardsCount };
  const hasStoppedCleanly = takeCleanStop(only, opened.value);
  return ok({ drives: [home], absent: [], home, hasSeveralDrives: false, directoryId, startCount, hasStoppedCleanly });
}

/** Refuses a directory of another format. Call this before opening any of the directories, because opening one changes it. */
export function checkFormats(paths: readonly string[]): NodeExit | undefined {
  for (const path of paths) {
    const failure = DataDirectory.checkFormat(path);
    if (failure !== undefined) return exitForOpenError({ ...failure, message: `${path}: ${failure.message}` });
  }
  return undefined;
}

/** With `catalog`, the path of the home drive, the directory's own copy of the metadata log is ignored. */
type Open = (path: string, shards: number, catalog?: string) => Result<DataDirectory, Failure>;

/** The errors that say something about the node or its settings, and not about one drive. */
const nodeWideErrors: ReadonlySet<string> = new Set(['in-use', 'wrong-setting', 'unsupported-format', 'no-io']);

const olderCopyText =
  'a drive holds an older copy of its data. Partitions without a replica on another node lack their newer records, or start empty. ' +
  'If you have the current drive, stop the node and put it back';

function openDrives(
  config: BrokerConfig,
  paths: readonly string[],
  shardsCount: number,
  open: Open,
  log: Logger,
): Result<NodeStorage, NodeExit> {
  const overlap = findOverlap(paths);
  const plan = overlap === undefined ? planDrives(paths.map(examineDirectory), config['data-must-exist']) : failed(overlap);
  if (!plan.ok) return failed({ reason: 'wrongUsage', message: plan.error });
  const { newest, drives: planned } = plan.value;
  const shardsOf = (drive: PlannedDrive) => Math.ceil((shardsCount - planned.indexOf(drive)) / planned.length);
  const opened = new Map<PlannedDrive, DataDirectory>();
  const problems = new Map<PlannedDrive, string>();
  let home: PlannedDrive | undefined;
  let lastError: NodeExit | undefined;
  for (const drive of inOpeningOrder(planned)) {
    // A blank metadata log on a new drive must not take the place of one that could not be opened.
    if (home === undefined && drive.action !== 'open' && lastError !== undefined) break;
    const result = open(drive.path, shardsOf(drive), home?.path);
    if (result.ok) {
      opened.set(drive, result.value);
      home ??= drive;
      continue;
    }
    lastError = exitForDirectory(config, { ...result.error, message: `${drive.path}: ${result.error.message}` });
    if (drive.id === undefined || nodeWideErrors.has(result.error.code)) return failed(lastError);
    problems.set(drive, result.error.message);
  }
  const homeDirectory = home && opened.get(home);
  if (home === undefined || homeDirectory === undefined) return failed(lastError as NodeExit);

  const directoryId = newest?.directoryId ?? homeDirectory.report.directoryId;
  const isFirst = (drive: PlannedDrive) => newest === undefined && drive === home;
  const ids = new Map(
    planned.map((drive) => [drive, drive.id ?? (isFirst(drive) ? firstDriveId(directoryId) : randomInt(2 ** 32))]),
  );
  const idOf = (drive: PlannedDrive) => ids.get(drive) as number;
  const startsOf = (drive: PlannedDrive) => (opened.get(drive)?.report.incarnation ?? 0) + (drive.file?.startsMissed ?? 0);
  const startCount = Math.max(...[...opened.keys()].map(startsOf));
  const list = planned.map((drive) => ({ id: idOf(drive), path: drive.path, pathInFilesystem: drive.pathInFilesystem }));
  const version = (newest?.version ?? 0) + Number(JSON.stringify(list) !== JSON.stringify(newest?.drives));
  const latest = planned.find((drive) => drive.file !== undefined && opened.has(drive) && startsOf(drive) === startCount)?.file;
  const shared = { directoryId, version, drives: list, opened: [...opened.keys()].map(idOf).sort((a, b) => a - b) };
  let hasStoppedCleanly = true;
  for (const [drive, directory] of opened) {
    if (drive.action === 'open')
      hasStoppedCleanly = takeCleanStop(drive.path, directory) && startsOf(drive) === startCount && hasStoppedCleanly;
    if (startsOf(drive) < startCount && latest?.opened.includes(idOf(drive))) log.error({ drive: drive.path }, olderCopyText);
    const startsMissed = startCount - directory.report.incarnation;
    const failure = updateDriveFile(drive, { ...shared, driveId: idOf(drive), startsMissed }, log);
    if (failure !== undefined) return failed(failure);
  }

  const drives = planned.flatMap((drive) => {
    const directory = opened.get(drive);
    return directory === undefined ? [] : [{ id: idOf(drive), path: drive.path, directory, shardsCount: shardsOf(drive) }];
  });
  const absent = planned
    .filter((drive) => !opened.has(drive))
    .map((drive): AbsentDrive => {
      const state = drive.action === 'missing' ? 'missing' : 'failed';
      return { id: idOf(drive), path: drive.path, state, problem: drive.problem ?? problems.get(drive) };
    });
  for (const drive of absent)
    log.error(
      { drive: drive.path, problem: drive.problem },
      `starting without a drive; ${describeDrive(config['node-id'], drive)}`,
    );
  for (const { path } of newest?.drives.filter(({ id }) => !list.some((drive) => drive.id === id)) ?? [])
    log.warn(
      { drive: path },
      'a drive was removed or replaced; any replicas that it still held are copied again from other nodes that have them',
    );
  const homeDrive = drives.find(({ directory }) => directory === homeDirectory) as OpenDrive;
  return ok({ drives, absent, home: homeDrive, hasSeveralDrives: true, directoryId, startCount, hasStoppedCleanly });
}

function findOverlap(paths: readonly string[]): string | undefined {
  const real = paths.map((path) => `${realPathOf(path)}/`);
  for (const [index, path] of real.entries()) {
    const other = real.findIndex((outer, otherIndex) => otherIndex !== index && path.startsWith(outer));
    if (other >= 0)
      return `the data directories ${paths[index]} and ${paths[other]} overlap: give each drive a directory of its own`;
  }
  return undefined;
}

/** The drive with the newest copy of the metadata log comes first, and empty drives last. */
export function inOpeningOrder(planned: readonly PlannedDrive[]): readonly PlannedDrive[] {
  const ranked = planned.flatMap((drive) => {
    if (drive.action !== 'open') return drive.action === 'new' || drive.action === 'replacement' ? [{ drive, rank: -1 }] : [];
    const sequence = DataDirectory.metadataSequence(drive.path);
    return [{ drive, rank: sequence.ok ? sequence.value : 0 }];
  });
  return ranked.sort((a, b) => b.rank - a.rank).map(({ drive }) => drive);
}

/** A drive that already has a file can do without the update, for example because it is full. */
function updateDriveFile({ path, file: stored, action }: PlannedDrive, file: DriveFile, log: Logger): NodeExit | undefined {
  try {
    if (!isDeepStrictEqual(stored, file)) writeDriveFile(path, file);
    if (action !== 'open')
      log.info({ drive: path }, action === 'new' ? 'added a drive' : 'found a new drive in the place of a known one');
  } catch (error) {
    const message = `could not write drives.json in ${path}: ${(error as Error).message}`;
    if (stored === undefined) return { reason: 'failed', message };
    log.warn({ drive: path }, message);
  }
  return undefined;
}

function openDirectory(
  config: BrokerConfig,
  clock: Clock,
  place: Pick<DataDirectoryOptions, 'data' | 'catalog' | 'shards' | 'nodeShards'>,
) {
  return DataDirectory.open({
    ...place,
    journalSize: config.journal,
    batchSizeMax: config['message-size-max'],
    clock,
    io: config.io,
    ...(config['io-trace'] !== undefined && { ioTrace: config['io-trace'] }),
    tuning: {
      journalWritesMax: config['journal-writes-max'],
      journalWriteSizeMin: config['journal-write-size-min'],
      segmentWritesMax: config['segment-writes-max'],
      segmentPreallocateMax: config['segment-preallocate-max'],
      checkpointIntervalMs: config['checkpoint-interval-ms'],
      replicaStallMaxMs: config['replica.stall.time.max.ms'],
      replicaLagMaxMs: config['replica.lag.time.max.ms'],
      producerExpirationMs: config['producer.id.expiration.ms'],
      writesInline: config.peer === undefined,
    },
    mustExist: config['data-must-exist'],
    quarantineCorrupt: config['quarantine-corrupt'],
    nodeId: config['node-id'],
  });
}

function exitForDirectory(config: BrokerConfig, error: Failure): NodeExit {
  if (error.message.includes(noSpaceText))
    return { reason: 'failed', message: `${error.message}. Enlarge the disk, or delete files outside the data directory` };
  const isInCluster = config.join !== undefined || (config.quorum?.length ?? 1) > 1;
  return error.code === 'corrupt' && isInCluster
    ? { reason: 'corruption', message: `${error.message}. ${clusterAdvice}` }
    : exitForOpenError(error);
}

/**
 * Builds the exit error for a node that could not claim a port. If the same node is started twice, the port conflict is
 * detected first, but the useful message is that the data directory is in use.
 */
export function exitForPortError(config: BrokerConfig, problem: string): NodeExit {
  for (const data of dataDirectories(config.data)) {
    const holder = lockHolder(data);
    if (holder !== undefined)
      return { reason: 'directoryInUse', message: `the data directory ${resolve(data)} is in use by process ${holder}` };
  }
  return { reason: 'failed', message: problem };
}

function logRecoveryReport({ report }: DataDirectory, config: BrokerConfig, log: Logger): void {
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

function logNewDirectory(data: string, config: BrokerConfig, log: Logger): void {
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
