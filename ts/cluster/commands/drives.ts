// Commands about the drives of a node. drive-placement.ts then decides what follows for the replicas.

import { ok, type Result } from '@millrace/common/result';
import { driveStates } from '@millrace/protocol/admin/cluster-status';
import type { Failure } from '@millrace/protocol/errors';
import {
  type DriveReport,
  describeDrive,
  driveOfReplica,
  firstDriveId,
  isOffline,
  isReadable,
  type NodeDrive,
  takesReplicas,
} from '../../model/drives.js';
import { array, boolean, count, object, oneOf, partitionName, type TypeOf, text, typed } from '../../rpc/schema.js';
import type { Image, NodeImage } from '../metadata/image.js';
import type { MetadataRecord } from '../metadata/records/record.js';
import { nodeRun, repeatable, uint32 } from './command.js';
import { type Decision, invalidRequest, nodeOfRun, topicOfName } from './decision.js';
import { DriveChanges, replicasOfNode } from './drive-placement.js';

export const driveReports = array(
  typed<DriveReport>({
    id: uint32,
    path: text,
    state: oneOf(...driveStates),
    shardsCount: count,
    totalSize: count,
    freeSize: count,
  }),
);

const reportRequest = object({ ...nodeRun, drives: driveReports });
const arrivalRequest = object({ ...nodeRun, ...partitionName, leaderEpoch: count, drive: uint32 });
const drainRequest = object({ nodeId: count, path: text, isDraining: boolean });
const abandonRequest = object({ nodeId: count, path: text });
const driveMove = object({ topic: text, partition: count, nodeId: count, path: text });
type DriveMove = TypeOf<typeof driveMove>;

/** The commands that a node sends about itself. */
export const nodeDriveCommands = {
  reportDrives: repeatable(reportRequest, reportDrives),
  recordDrive: repeatable(arrivalRequest, recordDrive),
};

export const driveCommands = {
  drainDrive: repeatable(drainRequest, drainDrive),
  abandonDrive: repeatable(abandonRequest, abandonDrive),
  moveToDrives: repeatable(object({ moves: array(driveMove) }), moveToDrives),
};

/**
 * The drives of a node that registers, and the records that set them. `previous` is the node's last registration, unless it has
 * lost all its data since. A drive that the node no longer reports is kept, as removed, for as long as it holds a replica.
 */
export function registerDrives(image: Image, nodeId: number, previous: NodeImage | undefined, reports: readonly DriveReport[]) {
  const known = previous === undefined ? [] : (previous.drives ?? [firstDrive(previous)]);
  const changes = new DriveChanges(image);
  const used = new Set<number | undefined>();
  for (const replica of replicasOfNode(image.topics.values(), nodeId)) {
    const first = previous?.drives === undefined ? known[0] : undefined;
    if (first !== undefined) changes.set(replica, nodeId, first.id);
    used.add(first?.id ?? replica.state.drives?.[nodeId]?.drive);
  }
  const isDraining = (id: number) => known.some((drive) => drive.id === id && drive.isDraining);
  const removed = known.filter(({ id }) => used.has(id) && !reports.some((report) => report.id === id));
  const drives: readonly NodeDrive[] = [
    ...reports.map((report) => ({ ...report, isDraining: isDraining(report.id) })),
    ...removed.map((drive) => ({ ...drive, state: 'removed', shardsCount: 0, freeSize: 0 }) as const),
  ];
  const records: readonly MetadataRecord[] = [{ type: 'node-drives-set', nodeId, drives }, ...changes.records];
  const offline = new Set(drives.filter(isOffline).map(({ id }) => id));
  const isOnOfflineDrive = ({ drives: placed }: { readonly drives?: Readonly<Record<number, { drive: number }>> }) =>
    offline.has((previous?.drives === undefined ? known[0]?.id : placed?.[nodeId]?.drive) ?? -1);
  return { records, isOnOfflineDrive };
}

/** The data directory of a node that has had only one so far. */
function firstDrive({ directoryId }: NodeImage): NodeDrive {
  const id = firstDriveId(directoryId);
  return { id, path: 'first-drive', state: 'removed', shardsCount: 0, totalSize: 0, freeSize: 0, isDraining: false };
}

/** Records the states and free space of a running node's drives. */
function reportDrives(image: Image, request: TypeOf<typeof reportRequest>): Decision<undefined> {
  const node = nodeOfRun(image, request);
  if (node?.drives === undefined) return ok({ records: [], response: undefined });
  const drives = node.drives.map((drive) => {
    const { state, totalSize, freeSize } = request.drives.find(({ id }) => id === drive.id) ?? drive;
    return { ...drive, state, totalSize, freeSize };
  });
  const { nodeId } = node;
  const changes = new DriveChanges({ ...image, nodes: new Map(image.nodes).set(nodeId, { ...node, drives }) });
  for (const replica of replicasOfNode(image.topics.values(), nodeId)) {
    const drive = driveOfReplica({ nodeId, drives }, replica.state);
    if (drive === undefined || drive.state === driveOfReplica(node, replica.state)?.state) continue;
    // The partition's roles and routes depend on the drive's state.
    changes.partitions.change(replica, (draft) => {
      draft.touch();
      if (!isReadable(drive)) draft.fail(nodeId, false);
    });
  }
  return ok({ records: [{ type: 'node-drives-set', nodeId, drives }, ...changes.records], response: undefined });
}

/**
 * Records which drive holds a replica after a move has ended, and starts the leader epoch in which it serves again. The request
 * counts only in the leader epoch that the node saw. Otherwise a delayed duplicate could name a drive from which the node has
 * since deleted the replica.
 */
function recordDrive(image: Image, request: TypeOf<typeof arrivalRequest>): Decision<undefined> {
  const { nodeId, drive, leaderEpoch } = request;
  const changes = new DriveChanges(image);
  const state = changes.partitions.stateOf(request);
  const placed = state?.leaderEpoch === leaderEpoch ? state.drives?.[nodeId] : undefined;
  if (placed !== undefined && nodeOfRun(image, request)?.drives?.some(({ id }) => id === drive)) {
    changes.partitions.change(request, (draft) => draft.renewLeaderEpoch());
    changes.set(request, nodeId, drive, placed.target);
  }
  return ok({ records: changes.records, response: undefined });
}

/** Starts or stops moving a drive's replicas to the node's other drives. */
function drainDrive(image: Image, { nodeId, path, isDraining }: TypeOf<typeof drainRequest>): Decision<undefined> {
  const found = findDrive(image, nodeId, path);
  if (!found.ok) return found;
  const { node, drive } = found.value;
  const drives = (node.drives ?? []).map((each) => (each === drive ? { ...each, isDraining } : each));
  if (isDraining && !drives.some(takesReplicas))
    return invalidRequest(`Node ${nodeId} has no other working drive with free space. Add one, or drain the whole node.`);
  const changes = new DriveChanges(image);
  for (const replica of isDraining || !drive.isDraining ? [] : replicasOfNode(image.topics.values(), nodeId))
    if (driveOfReplica(node, replica.state) === drive) changes.setTarget(replica, nodeId, undefined);
  return ok({ records: [{ type: 'node-drives-set', nodeId, drives }, ...changes.records], response: undefined });
}

/**
 * Gives up the replicas on the offline drives at this path, even those that hold the only copy of their records. A partition
 * without another replica starts again, empty. Returns the number of replicas.
 */
function abandonDrive(image: Image, { nodeId, path }: TypeOf<typeof abandonRequest>): Decision<number> {
  const found = findDrive(image, nodeId, path);
  if (!found.ok) return found;
  const { node } = found.value;
  const lost = node.drives?.filter((drive) => drive.path === path && isOffline(drive)) ?? [];
  if (lost.length === 0)
    return invalidRequest(`The drive ${path} of node ${nodeId} is not offline. Drain it instead, which loses nothing.`);
  if (!node.drives?.some(takesReplicas))
    return invalidRequest(`Node ${nodeId} has no other working drive with free space. Add one first.`);
  const changes = new DriveChanges(image);
  let replicasCount = 0;
  for (const replica of replicasOfNode(image.topics.values(), nodeId)) {
    const chosen = lost.some((drive) => drive === driveOfReplica(node, replica.state))
      ? changes.choose(node, replica)
      : undefined;
    if (chosen === undefined) continue;
    replicasCount += 1;
    changes.set(replica, nodeId, chosen.id);
    changes.partitions.change(replica, (draft) => {
      draft.wipe(nodeId);
      if (replica.state.replicas.length > 1 || !draft.electUnclean()) draft.renewLeaderEpoch();
    });
  }
  return ok({ records: changes.records, response: replicasCount });
}

/** Gives replicas the drives that their nodes should copy them to. A move to a replica's own drive cancels an earlier one. */
function moveToDrives(image: Image, { moves }: { readonly moves: readonly DriveMove[] }): Decision<undefined> {
  const changes = new DriveChanges(image);
  for (const { topic: name, partition, nodeId, path } of moves) {
    const topic = topicOfName(image, name);
    const found = findDrive(image, nodeId, path);
    if (!topic.ok) return topic;
    if (!found.ok) return found;
    const { node, drive } = found.value;
    const state = topic.value.partitions[partition];
    const source = state && driveOfReplica(node, state);
    const refuse = (why: string) => invalidRequest(`Cannot move ${name}-${partition} to ${path} on node ${nodeId}: ${why}.`);
    if (state === undefined || source === undefined) return refuse('the node has no replica of that partition');
    if (!isReadable(source)) return refuse(describeDrive(nodeId, source));
    if (drive !== source && !takesReplicas(drive))
      return refuse(drive.isDraining ? 'that drive is being drained' : describeDrive(nodeId, drive));
    changes.setTarget({ topicId: topic.value.topicId, partition, topic: topic.value, state }, nodeId, drive.id);
  }
  return ok({ records: changes.records, response: undefined });
}

/**
 * Finds a drive by its path. If a removed drive and its replacement share the path, it finds the replacement, which is listed
 * first.
 */
function findDrive({ nodes }: Image, nodeId: number, path: string): Result<{ node: NodeImage; drive: NodeDrive }, Failure> {
  const node = nodes.get(nodeId);
  if (node === undefined) return invalidRequest(`The cluster has no node ${nodeId}.`);
  if (node.drives === undefined) return invalidRequest(`Node ${nodeId} has only one drive.`);
  const drive = node.drives.find((each) => each.path === path);
  const paths = [...new Set(node.drives.map((each) => each.path))].join(', ');
  return drive === undefined
    ? invalidRequest(`Node ${nodeId} has no drive ${path}. Its drives are ${paths}.`)
    : ok({ node, drive });
}
