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
import { exitForOpenError, type NodeExit } from './log-directory.js';
import { readRecoveryRequest, writeRecoveryRequest } from './recovery-file.js';

export interface RecoveryOptions {
  readonly data: string;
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
  readonly partitions: readonly RecoveredPartition[];
}

const connectTimeoutMs = 2000;

export async function recoverDirectory(options: RecoveryOptions): Promise<Result<ClusterRecoveryReport, NodeExit>> {
  const { data, quarantineCorrupt } = options;
  // Nothing is appended, and the node's next start sizes the journals by its own settings.
  const layout = { shards: 1, journalSize: 64 << 20, batchSizeMax: 1 << 20 };
  const opened = DataDirectory.open({
    data,
    ...layout,
    clock: systemClock(),
    quarantineCorrupt,
    mustExist: true,
    allowsReplicated: true,
  });
  if (!opened.ok) return failed(exitForOpenError(opened.error));
  const directory = opened.value;
  const log = directory.takeConsensus();
  assert(log.ok, 'a newly opened data directory must have a metadata log');
  try {
    return await recover(directory, log.value, options);
  } finally {
    log.value.close();
    directory.close();
  }
}

async function recover(
  directory: DataDirectory,
  log: Consensus,
  options: RecoveryOptions,
): Promise<Result<ClusterRecoveryReport, NodeExit>> {
  const stored = reduceStored([log.snapshot(), ...log.entries()]);
  if (!stored.ok) return stored;
  const { image, position } = stored.value;
  const { member } = log.state();
  const nodeId = nodeOf(member);
  const survivor = image.nodes.get(nodeId);
  if (survivor?.directoryId !== directory.report.directoryId)
    return refused(
      image.removedNodes.has(nodeId)
        ? `node ${nodeId} was removed from its cluster and holds no records; use the directory of another node`
        : 'this directory never served as a node of a cluster, so it holds no records; use the directory of another node',
    );
  const others = [...image.nodes.values()].filter((node) => node !== survivor).sort((a, b) => a.nodeId - b.nodeId);
  if (options.gone.includes(nodeId)) return refused(`--gone names node ${nodeId}, but this is its data directory`);
  const clusterId = image.clusterId ?? '';
  // After an earlier request, the other nodes are running because they wait for this one.
  const isRepeated = readRecoveryRequest(options.data)?.clusterId === clusterId;
  const probed = isRepeated ? [] : others;
  const running = (await Promise.all(probed.map(async (node) => ((await isRunning(node, image, nodeId)) ? [node] : [])))).flat();
  const obstacle = recoveryObstacle({ ...survivor, memberId: member }, running, log.members());
  if (obstacle !== undefined) return refused(obstacle);
  const gone = [...new Set([...options.gone, ...lostVoters(image, log.members(), [member])])].sort((a, b) => a - b);
  const awaitedNodes = others.map((node) => node.nodeId).filter((other) => !gone.includes(other));
  try {
    if (!options.isDryRun) writeRecoveryRequest(options.data, { clusterId, gone: options.gone });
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
    partitions: describePartitions(image, nodeId, awaitedNodes, directory),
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
  directory: DataDirectory,
): readonly RecoveredPartition[] {
  const logs = new Map(directory.recoveredLogs().map((log) => [`${log.topicId}/${log.partition}`, log]));
  const sorted = [...image.topics.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
  return sorted.flatMap((topic) =>
    topic.partitions.map((state, partition) => {
      const log = logs.get(`${topic.topicId}/${partition}`);
      const best = survivingCopy(image, topic, state, log?.isDamaged === false ? [nodeId, ...awaitedNodes] : awaitedNodes);
      const copy = best.copy === 'missing' && log?.isDamaged === true ? 'damaged' : best.copy;
      return { topic: topic.name, partition, copy, heldBy: best.heldBy, start: log?.start ?? 0, end: log?.end ?? 0 };
    }),
  );
}
