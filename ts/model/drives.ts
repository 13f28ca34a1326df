// The drives of a node that has several data directories (docs/internals/drives.md).

import type { DriveState } from '@millrace/protocol/admin/cluster-status';

/** One data directory of a node, as the node reports it. */
export interface DriveReport {
  /** Random, and stored on the drive. A replacement at the same path gets a new ID. */
  readonly id: number;
  readonly path: string;
  readonly state: DriveState;
  /**
   * The number of shards, the storage threads, on this drive. A node numbers its shards through its drives in order. A drive that
   * was not opened has none.
   */
  readonly shardsCount: number;
  readonly totalSize: number;
  readonly freeSize: number;
}

/** A drive as its own node sees it. */
export interface DriveStatus extends DriveReport {
  /** Bytes left before the drive rejects producers. */
  readonly headroomSize: number;
  readonly problem?: string | undefined;
  /** Whether the drive's copy of the metadata log is kept up to date. */
  readonly hasMetadataCopy?: boolean;
  /** Equal for two open drives that are on one disk. */
  readonly device?: string | undefined;
}

/** A drive in the metadata. Its free space is updated only when that has changed by a twentieth of the drive. */
export interface NodeDrive extends DriveReport {
  /** An operator wants the drive's replicas on the node's other drives. */
  readonly isDraining: boolean;
}

/** The drive that holds a replica. */
export interface ReplicaDrive {
  readonly drive: number;
  /** The drive to which the node is copying the replica. */
  readonly target?: number | undefined;
}

/** The drives of a partition's replicas by node ID. Nodes with a single data directory are not listed. */
export type ReplicaDrives = Readonly<Record<number, ReplicaDrive>>;

type ReplicaCounts = Readonly<Record<'replicasCount' | 'leavingCount' | 'arrivingCount', number>>;

/** How a node's shards are divided among its drives. */
export interface ShardLayout {
  readonly nodeId: number;
  readonly shardsCount: number;
  /** The node's drives. Absent if the node has never had more than one data directory. */
  readonly drives?: readonly Pick<DriveReport, 'id' | 'shardsCount'>[] | undefined;
}

export interface ShardRange {
  readonly first: number;
  readonly count: number;
}

/** The most moves in one request or plan. */
export const driveMovesMax = 1000;

/** The directories in the value of the `data` setting. */
export function dataDirectories(setting: string): readonly string[] {
  return setting.split(',').map((path) => path.trim());
}

/** The ID of a node's first drive. It follows from the directory ID, under which the node registered before it had several. */
export function firstDriveId(directoryId: string): number {
  return Number.parseInt(directoryId.slice(0, 8), 16);
}

/** The shards of a drive. A drive without any gets an empty range after the node's last shard. */
export function shardsOfDrive({ shardsCount, drives }: ShardLayout, driveId: number | undefined): ShardRange {
  if (drives === undefined) return { first: 0, count: shardsCount };
  let first = 0;
  for (const { id, shardsCount: count } of drives) {
    if (id === driveId && count > 0) return { first, count };
    first += count;
  }
  return { first: shardsCount, count: 0 };
}

export function driveOfShard<Drive extends Pick<DriveReport, 'shardsCount'>>(drives: readonly Drive[], shard: number) {
  let end = 0;
  return drives.find(({ shardsCount }) => {
    end += shardsCount;
    return shard < end;
  });
}

/** The drive that holds a node's replica of the partition. `undefined` if the node has a single data directory. */
export function driveOfReplica(
  node: { readonly nodeId: number; readonly drives?: readonly NodeDrive[] | undefined } | undefined,
  partition: { readonly drives?: ReplicaDrives | undefined },
): NodeDrive | undefined {
  return node?.drives?.find(({ id }) => id === partition.drives?.[node.nodeId]?.drive);
}

/** Whether the drive's replicas are out of service until the node restarts. */
export function isOffline({ state }: Pick<DriveReport, 'state'>): boolean {
  return state === 'failed' || state === 'missing' || state === 'removed';
}

/** Whether the drive's replicas serve reads, and can be copied to another drive. */
export function isReadable({ state }: Pick<DriveReport, 'state'>): boolean {
  return state === 'online' || state === 'full';
}

/** Whether replicas may be created on the drive, or moved to it. */
export function takesReplicas({ state, isDraining }: NodeDrive): boolean {
  return state === 'online' && !isDraining;
}

const stateTexts: Readonly<Record<DriveState, string>> = {
  online: 'works',
  full: 'is full: free up disk space, reduce retention, or move replicas to another drive',
  stalled: 'has stopped responding: check the drive',
  failed: 'has failed: replace the drive and restart the node',
  missing: 'is not mounted: mount it and restart the node',
  removed: 'was removed or replaced: put it back, or give up its records with millrace drive abandon',
};

/** Says what is wrong with a drive, and what to do about it. */
export function describeDrive(nodeId: number, { path, state }: Pick<DriveReport, 'path' | 'state'>): string {
  return `the drive ${path} of node ${nodeId} ${stateTexts[state]}`;
}

/** Counts one node's replicas by drive. Returns a function that looks up a drive's counts. */
export function countReplicas(placed: Iterable<ReplicaDrive | undefined>): (driveId: number) => ReplicaCounts {
  const none = { replicasCount: 0, leavingCount: 0, arrivingCount: 0 };
  const counts = new Map<number, typeof none>();
  const countsOf = (id: number) => counts.getOrInsertComputed(id, () => ({ ...none }));
  for (const replica of placed) {
    if (replica === undefined) continue;
    countsOf(replica.drive).replicasCount += 1;
    if (replica.target === undefined) continue;
    countsOf(replica.drive).leavingCount += 1;
    countsOf(replica.target).arrivingCount += 1;
  }
  return countsOf;
}
