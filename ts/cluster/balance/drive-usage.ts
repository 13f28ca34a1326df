// Describes the nodes' drives, and plans the moves that even them out. Both are pure functions of the metadata and the usage
// reports.

import { ok, type Result } from '@millrace/common/result';
import type { DriveDescription, PlannedDriveMove } from '@millrace/protocol/admin/generated/api';
import type { Failure } from '@millrace/protocol/errors';
import { unhealthyMax } from '../../model/cluster-health.js';
import {
  countReplicas,
  describeDrive,
  driveMovesMax,
  driveOfReplica,
  isOffline,
  type NodeDrive,
  takesReplicas,
} from '../../model/drives.js';
import { invalidRequest } from '../commands/decision.js';
import { type HeldReplica, replicasOfNode } from '../commands/drive-placement.js';
import { cheapest } from '../commands/tally.js';
import type { Image, NodeImage } from '../metadata/image.js';
import type { DriveUsage, UsageReport, UsageReports } from './usage-collector.js';

const sortedNodes = ({ nodes }: Image) => [...nodes.values()].sort((a, b) => a.nodeId - b.nodeId);

/**
 * A removed drive is listed for as long as it holds a replica. The metadata does not list the drive of a node that has only one.
 */
export function describeDrives(image: Image, reports: UsageReports): readonly DriveDescription[] {
  return sortedNodes(image).flatMap((node) => {
    const { nodeId, shardsCount } = node;
    const reported = reports.get(nodeId)?.drives;
    const drives = node.drives ?? reported?.map((drive) => ({ ...drive, shardsCount, isDraining: false })) ?? [];
    const replicas = [...replicasOfNode(image.topics.values(), nodeId)];
    const placeOf = ({ state }: HeldReplica) => state.drives?.[nodeId] ?? { drive: drives[0]?.id ?? 0 };
    const countsOf = countReplicas(replicas.map(placeOf));
    return drives
      .filter(({ id, state }) => state !== 'removed' || countsOf(id).replicasCount > 0)
      .map((drive) => {
        const usage = reported?.find(({ id }) => id === drive.id);
        const onlyCopies = isOffline(drive)
          ? replicas.filter((replica) => placeOf(replica).drive === drive.id && isOnlyCopy(image, nodeId, replica))
          : [];
        return {
          ...describe(nodeId, drive, usage),
          ...countsOf(drive.id),
          onlyCopiesCount: onlyCopies.length,
          onlyCopies: onlyCopies.slice(0, unhealthyMax).map(({ topic, partition, state }) => {
            return { topic: topic.name, partition, otherReplicas: state.replicas.filter((other) => other !== nodeId) };
          }),
        };
      });
  });
}

function describe(nodeId: number, drive: NodeDrive, usage: DriveUsage | undefined) {
  const { path, state, isDraining, shardsCount } = drive;
  const { totalSize, freeSize } = usage ?? drive;
  const problem =
    state === 'online' ? usage?.problem : describeDrive(nodeId, drive) + (usage?.problem ? ` (${usage.problem})` : '');
  return { nodeId, path, state, isDraining, shardsCount, totalSize, freeSize, dataSize: usage?.dataSize, problem };
}

/** Whether no other replica on a working drive is known to hold every committed record. */
function isOnlyCopy({ nodes }: Image, nodeId: number, { state }: HeldReplica): boolean {
  const isComplete = (other: number) => {
    const drive = driveOfReplica(nodes.get(other), state);
    return other !== nodeId && (drive === undefined || !isOffline(drive));
  };
  return !state.emptied.includes(nodeId) && ![...state.isr, ...state.elr].some(isComplete);
}

interface SizedReplica {
  readonly topic: string;
  readonly partition: number;
  readonly size: number;
}

/** A working drive, as it will be once the moves that have started are complete. */
export interface DriveLoad {
  readonly path: string;
  readonly totalSize: number;
  freeSize: number;
  /** Bytes that the drive can still take. It is negative for a drive that takes no replicas. */
  headroomSize: number;
  size: number;
  count: number;
  /** The replicas that may move, smallest first. */
  readonly movable: SizedReplica[];
}

/** Plans for one node, or for all that are active and have several drives. */
export function planDriveMoves(
  image: Image,
  reports: UsageReports,
  only: number | undefined,
): Result<readonly PlannedDriveMove[], Failure> {
  if (only !== undefined && !image.nodes.has(only)) return invalidRequest(`The cluster has no node ${only}.`);
  const moves: PlannedDriveMove[] = [];
  for (const node of sortedNodes(image)) {
    const { nodeId } = node;
    if (node.drives === undefined || (only === undefined ? node.state !== 'active' : nodeId !== only)) continue;
    const report = reports.get(nodeId);
    if (report === undefined)
      return invalidRequest(`Node ${nodeId} did not report the sizes of its replicas. Try again, or name another node.`);
    for (const move of evenOutDrives(loadsOf(image, node, report)))
      if (moves.push({ nodeId, ...move }) === driveMovesMax) return ok(moves);
  }
  return ok(moves);
}

function loadsOf({ topics }: Image, { nodeId, drives = [] }: NodeImage, report: UsageReport): readonly DriveLoad[] {
  const loads = new Map<number, DriveLoad>();
  for (const drive of drives.filter(({ state, isDraining }) => (state === 'online' || state === 'full') && !isDraining)) {
    const { totalSize = 0, freeSize = 0, headroomSize = 0 } = report.drives?.find(({ id }) => id === drive.id) ?? {};
    const room = takesReplicas(drive) ? headroomSize : -1;
    if (totalSize > 0)
      loads.set(drive.id, { path: drive.path, totalSize, freeSize, headroomSize: room, size: 0, count: 0, movable: [] });
  }
  const sizes = new Map(Object.entries(report.sizes).map(([topicId, pairs]) => [topicId, new Map(pairs)]));
  for (const { topicId, topic, partition, state } of replicasOfNode(topics.values(), nodeId)) {
    const { drive = -1, target } = state.drives?.[nodeId] ?? {};
    const load = loads.get(target ?? drive);
    const size = sizes.get(topicId)?.get(partition) ?? 0;
    if (load === undefined) continue;
    load.size += size;
    load.count += 1;
    if (target === undefined) load.movable.push({ topic: topic.name, partition, size });
    else Object.assign(load, { headroomSize: load.headroomSize - size, freeSize: load.freeSize - size });
  }
  for (const { movable } of loads.values()) movable.sort((a, b) => a.size - b.size);
  return [...loads.values()];
}

/** A drive's bytes count as even while they are within a twentieth of its share, or within this many bytes of it. */
const toleranceMin = 64 << 20;

type Move = Omit<PlannedDriveMove, 'nodeId'>;

/**
 * Yields the moves that even out one node's drives, and applies them to `drives`. No replica moves twice.
 *   1. A full drive gives up replicas until it accepts records again. If another program has filled it, that may be all of them.
 *   2. Each drive gets a share of the bytes in proportion to the space that other programs leave. Large replicas move first.
 *   3. The replica counts are evened out with the smallest replicas, for as long as the bytes stay even.
 */
export function* evenOutDrives(drives: readonly DriveLoad[]): Generator<Move> {
  const capacity = ({ size, freeSize }: DriveLoad) => Math.max(1, size + freeSize);
  const sum = (select: (drive: DriveLoad) => number) => drives.reduce((total, drive) => total + select(drive), 0);
  const fill = sum(({ size }) => size) / sum(capacity);
  const surplus = (drive: DriveLoad) => drive.size - fill * capacity(drive);
  const tolerance = (drive: DriveLoad) => Math.max(toleranceMin, (fill * capacity(drive)) / 20);

  yield* moveWhilePossible(
    drives,
    ({ headroomSize }) => -headroomSize,
    (from, to) => {
      // Negative headroom alone does not show that `from` is full, because `loadsOf` gives -1 to any drive that takes no
      // replicas. All drives of a node must keep the same share free, so that share is read off `to`. The extra 5 % covers the 2
      // % beyond it that a full drive needs before it accepts records again.
      const wantedShare = (to.freeSize - to.headroomSize) / to.totalSize + 0.05;
      const isFull = from.headroomSize < 0 && from.freeSize < wantedShare * from.totalSize;
      return isFull ? from.movable.findLastIndex(({ size }) => size <= to.headroomSize) : -1;
    },
  );
  yield* moveWhilePossible(
    drives,
    (drive) => drive.size / capacity(drive),
    (from, to) => {
      if (surplus(from) <= tolerance(from) && -surplus(to) <= tolerance(to)) return -1;
      const wanted = Math.min(surplus(from), -surplus(to), to.headroomSize);
      const largest = from.movable.findLastIndex(({ size }) => size <= wanted);
      if ((from.movable[largest]?.size ?? 0) > 0) return largest;
      // A replica that is larger than wanted still helps if the target ends up less full than the source was.
      const size = from.movable[largest + 1]?.size ?? Number.POSITIVE_INFINITY;
      const isBetter = (to.size + size + tolerance(to)) / capacity(to) < from.size / capacity(from);
      return size > 0 && size <= to.headroomSize && isBetter ? largest + 1 : -1;
    },
  );
  yield* moveWhilePossible(
    drives,
    ({ count }) => count,
    (from, to) => {
      const size = from.movable[0]?.size ?? Number.POSITIVE_INFINITY;
      const staysEven = size === 0 || (size - surplus(from) <= tolerance(from) && surplus(to) + size <= tolerance(to));
      return from.count - to.count > 1 && size <= to.headroomSize && staysEven ? 0 : -1;
    },
  );
}

/** Moves replicas from the most loaded drives to the least loaded ones. `pick` returns an index into `from.movable`, or -1. */
function* moveWhilePossible(
  drives: readonly DriveLoad[],
  loadOf: (drive: DriveLoad) => number,
  pick: (from: DriveLoad, to: DriveLoad) => number,
): Generator<Move> {
  for (;;) {
    const possible = drives.flatMap((from) =>
      drives.flatMap((to) => {
        const index = loadOf(from) > loadOf(to) ? pick(from, to) : -1;
        return index < 0 ? [] : [{ from, to, index }];
      }),
    );
    if (possible.length === 0) return;
    const { from, to, index } = cheapest(possible, [({ from, to }) => loadOf(to) - loadOf(from)]);
    const [replica] = from.movable.splice(index, 1) as [SizedReplica];
    from.size -= replica.size;
    from.freeSize += replica.size;
    from.count -= 1;
    to.size += replica.size;
    to.freeSize -= replica.size;
    to.count += 1;
    to.headroomSize -= replica.size;
    yield { ...replica, from: from.path, path: to.path };
  }
}
