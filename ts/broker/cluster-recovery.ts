// `millrace cluster recover`: reports what a recovery from a lost quorum would keep, and requests one in the data directory of
// a stopped node. cluster/quorum/recovery.ts carries it out when the nodes start.

import { once } from 'node:events';
import { connect } from 'node:net';
import { assert } from '@millrace/common/assert';
import { parseAddress } from '@millrace/common/quantities';
import { failed, ok, type Result } from '@millrace/common/result';
import { isMajority, lostVoters, type SurvivingCopy, survivingCopy } from '../cluster/commands/recover-cluster.js';
import type { Image, NodeImage } from '../cluster/metadata/image.js';
import { nodeOf, noMember } from '../cluster/quorum/members.js';
import { introduce, runOf } from '../cluster/quorum/run-identity.js';
import { reduceStored } from '../cluster/raft/metadata-replica.js';
import { metadataVersions, noNode } from '../model/cluster.js';
import { DataDirectory } from '../native/log.js';
import type { Consensus, ConsensusMember } from '../native/raft.js';
import { dialPeer } from '../rpc/peer/dial.js';
import { systemClock } from './clock.js';
import { type DrivePlan, examineDirectory, isOneOfSeveralDrives, planDrives } from './drives/discovery.js';
import { checkFormats, exitForOpenError, inOpeningOrder, type NodeExit } from './log-directory.js';
import { readRecoveryRequest, writeRecoveryRequest } from './recovery-file.js';

export interface RecoveryOptions {
  /** Absolute paths. The other drives of a node that has several are found through these. */
  readonly directories: readonly string[];
  /** The nodes that have lost their data. */
  readonly gone: readonly number[];
  /** Reports what recovery would do, and requests none. */
  readonly isDryRun: boolean;
  readonly quarantineCorrupt: boolean;
}

export interface RecoveredPartition {
  readonly topic: string;
  readonly partition: number;
  /** The best copy on the nodes that are not gone, and the nodes that have it. */
  readonly copy: SurvivingCopy | 'damaged';
  readonly heldBy: readonly number[];
  /** This node holds the offsets from `start` to just below `end`. */
  readonly start: number;
  readonly end: number;
}

export interface ClusterRecoveryReport {
  readonly nodeId: number;
  readonly peer: string | undefined;
  readonly formerClusterId: string;
  /** The index of the last metadata entry that the node has. */
  readonly metadataIndex: number;
  readonly goneNodes: readonly number[];
  /** The other nodes that recovery waits for. */
  readonly awaitedNodes: readonly number[];
  /** The node's drives that could not be read. Their replicas are reported as missing. */
  readonly absentDrives: readonly string[];
  readonly partitions: readonly RecoveredPartition[];
}

const connectTimeoutMs = 2000;

/** A node's open data directories. The first has the newest copy of the metadata log. */
interface OpenDirectories {
  readonly opened: readonly { readonly id: number | undefined; readonly path: string; readonly directory: DataDirectory }[];
  readonly absent: readonly string[];
  readonly directoryId: string;
}

export async function recoverDirectory(options: RecoveryOptions): Promise<Result<ClusterRecoveryReport, NodeExit>> {
  const directories = openDirectories(options);
  if (!directories.ok) return directories;
  const { opened } = directories.value;
  const log = opened[0]?.directory.takeConsensus();
  assert(log?.ok === true, 'a newly opened data directory must have a metadata log');
  try {
    return await recover(directories.value, log.value, options);
  } finally {
    log.value.close();
    for (const { directory } of opened) directory.close();
  }
}

function openDirectories({ directories, quarantineCorrupt }: RecoveryOptions): Result<OpenDirectories, NodeExit> {
  const plan = findDrives(directories);
  if (!plan.ok) return failed({ reason: 'wrongUsage', message: plan.error });
  const { newest, drives } = plan.value;
  const refusal = checkFormats(drives.map(({ path }) => path));
  if (refusal !== undefined) return failed(refusal);
  const opened: OpenDirectories['opened'][number][] = [];
  // Nothing is appended, and the node's next start sizes the journals by its own settings.
  const layout = { shards: 1, journalSize: 64 << 20, batchSizeMax: 1 << 20 };
  for (const { id, path } of inOpeningOrder(drives)) {
    const home = opened[0] && { catalog: opened[0].path };
    const result = DataDirectory.open({
      data: path,
      ...home,
      ...layout,
      clock: systemClock(),
      quarantineCorrupt,
      mustExist: true,
    });
    if (!result.ok) {
      for (const { directory } of opened) directory.close();
      return failed(exitForOpenError({ ...result.error, message: `${newest ? `${path}: ` : ''}${result.error.message}` }));
    }
    opened.push({ id, path, directory: result.value });
  }
  const [home] = opened;
  if (home === undefined) return refused('none of the directories holds data');
  const absent = drives.filter(({ action }) => action !== 'open').map(({ path }) => path);
  return ok({ opened, absent, directoryId: newest?.directoryId ?? home.directory.report.directoryId });
}

/** Adds the drives that the given ones list, because one of those may have a newer copy of the metadata log. */
function findDrives(directories: readonly string[]): Result<DrivePlan, string> {
  const [only = '', ...others] = directories;
  if (others.length === 0 && !isOneOfSeveralDrives(only))
    return ok({ newest: undefined, drives: [{ path: only, pathInFilesystem: '', action: 'open' }] });
  const given = directories.map(examineDirectory);
  const files = given.flatMap(({ contents }) => (contents.kind === 'drive' ? [contents.file] : []));
  const listed = files.toSorted((a, b) => b.version - a.version)[0]?.drives ?? [];
  const further = listed.filter(({ id, path }) => !directories.includes(path) && !files.some(({ driveId }) => driveId === id));
  return planDrives([...given, ...further.map(({ path }) => examineDirectory(path))], true);
}

async function recover(
  { opened, absent, directoryId }: OpenDirectories,
  log: Consensus,
  options: RecoveryOptions,
): Promise<Result<ClusterRecoveryReport, NodeExit>> {
  const stored = reduceStored([log.snapshot(), ...log.entries()]);
  if (!stored.ok) return stored;
  const { image, position } = stored.value;
  const { member } = log.state();
  const nodeId = nodeOf(member);
  const survivor = image.nodes.get(nodeId);
  if (survivor?.directoryId !== directoryId)
    return refused(
      image.removedNodes.has(nodeId)
        ? `node ${nodeId} was removed from its cluster and holds no records; use the directory of another node`
        : 'this directory never served as a node of a cluster, so it holds no records; use the directory of another node',
    );
  const others = [...image.nodes.values()].filter((node) => node !== survivor).sort((a, b) => a.nodeId - b.nodeId);
  if (options.gone.includes(nodeId)) return refused(`--gone names node ${nodeId}, but this is its data directory`);
  const clusterId = image.clusterId ?? '';
  // After an earlier request, the other nodes are running because they wait for this one.
  const isRepeated = opened.some(({ path }) => readRecoveryRequest(path)?.clusterId === clusterId);
  const probed = isRepeated ? [] : others;
  const running = (await Promise.all(probed.map(async (node) => ((await isRunning(node, image, nodeId)) ? [node] : [])))).flat();
  const obstacle = recoveryObstacle({ ...survivor, memberId: member }, running, log.members());
  if (obstacle !== undefined) return refused(obstacle);
  const gone = [...new Set([...options.gone, ...lostVoters(image, log.members(), [member])])].sort((a, b) => a - b);
  const awaitedNodes = others.map((node) => node.nodeId).filter((other) => !gone.includes(other));
  try {
    for (const { path } of options.isDryRun ? [] : opened) writeRecoveryRequest(path, { clusterId, gone: options.gone });
  } catch (error) {
    return failed({ reason: 'diskOffline', message: (error as Error).message });
  }
  return ok({
    nodeId,
    peer: survivor.peer,
    formerClusterId: clusterId,
    metadataIndex: position.index,
    goneNodes: gone,
    awaitedNodes,
    absentDrives: absent,
    partitions: describePartitions(image, nodeId, awaitedNodes, opened),
  });
}

const refused = (message: string) => failed<NodeExit>({ reason: 'failed', message });

function recoveryObstacle(
  survivor: NodeImage,
  running: readonly NodeImage[],
  members: readonly ConsensusMember[],
): string | undefined {
  const hasMajority = (nodes: readonly NodeImage[]) =>
    isMajority(
      members,
      nodes.map(({ memberId }) => memberId),
    );
  const names = running.map(({ nodeId, peer }) => `node ${nodeId} at ${peer}`).join(', ');
  const ifBlank = '. With TLS between nodes, a running node whose data is lost looks the same: stop such nodes first';
  if (hasMajority(running))
    return `the quorum is alive (${names}), and recovery would split the cluster in two; start node ${survivor.nodeId} as usual${ifBlank}`;
  if (hasMajority([survivor]))
    return `node ${survivor.nodeId} is the only voter, so the quorum is not lost; start it as usual, and replace or remove the nodes that are gone`;
  if (hasMajority([survivor, ...running]))
    return `the quorum is not lost: it is alive again once node ${survivor.nodeId} is started beside ${names}${ifBlank}`;
  if (running.length === 0) return undefined;
  return `a part of the old cluster is still running (${names}); stop all nodes first`;
}

/**
 * Whether the node's address accepts connections, unless what answers there is blank or of another cluster. A node that is
 * frozen, or that demands TLS, therefore counts as running.
 */
async function isRunning({ peer }: NodeImage, { clusterId }: Image, nodeId: number): Promise<boolean> {
  const address = parseAddress(peer ?? '');
  if (peer === undefined || address === undefined) return false;
  const socket = connect(address).on('error', () => undefined);
  const isOpen = await once(socket, 'connect', { signal: AbortSignal.timeout(connectTimeoutMs) }).then(Boolean, () => false);
  socket.destroy();
  if (!isOpen) return false;
  // A blank run gets no Raft messages and no role.
  const blank = { clusterId: '', memberId: noMember, runId: 'recovery', directoryId: '', startCount: 0, quorum: [] };
  const dialed = await dialPeer(peer, {
    ...introduce({ ...blank, nodeId, metadataVersions }),
    to: noNode,
    plane: { kind: 'control' },
  });
  if (!dialed.ok) return dialed.error.code !== 'refused';
  dialed.value.socket.destroy();
  return (runOf(dialed.value.welcome)?.clusterId ?? clusterId) === clusterId;
}

function describePartitions(
  image: Image,
  nodeId: number,
  awaitedNodes: readonly number[],
  opened: OpenDirectories['opened'],
): readonly RecoveredPartition[] {
  const logs = new Map(
    opened.map(({ id, directory }) => [
      id,
      new Map(directory.recoveredLogs().map((log) => [`${log.topicId}/${log.partition}`, log])),
    ]),
  );
  const sorted = [...image.topics.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
  return sorted.flatMap((topic) =>
    topic.partitions.map((state, partition) => {
      const log = logs.get(state.drives?.[nodeId]?.drive ?? opened[0]?.id)?.get(`${topic.topicId}/${partition}`);
      const best = survivingCopy(image, topic, state, log?.isDamaged === false ? [nodeId, ...awaitedNodes] : awaitedNodes);
      const copy = best.copy === 'missing' && log?.isDamaged === true ? 'damaged' : best.copy;
      return { topic: topic.name, partition, copy, heldBy: best.heldBy, start: log?.start ?? 0, end: log?.end ?? 0 };
    }),
  );
}
