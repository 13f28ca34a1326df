// `millrace cluster recover`: turns the data directory of one stopped node into that of a new cluster.

import { once } from 'node:events';
import { connect } from 'node:net';
import { recoverCluster, type SurvivingCopy, survivingCopy } from '../cluster/commands/recover-cluster.js';
import { emptyImage, type Image, type NodeImage } from '../cluster/metadata/image.js';
import { decodeRecords, encodeRecords } from '../cluster/metadata/records/record.js';
import { reduce } from '../cluster/metadata/reducer.js';
import { nodeOf, noMember } from '../cluster/quorum/members.js';
import { introduce, runOf } from '../cluster/quorum/run-identity.js';
import { assert } from '../model/assert.js';
import { metadataVersions, noNode } from '../model/cluster.js';
import { parseAddress } from '../model/quantities.js';
import { failed, ok, type Result } from '../model/result.js';
import { DataDirectory } from '../native/log.js';
import type { Consensus } from '../native/raft.js';
import { dialPeer } from '../peer/dial.js';
import { systemClock, systemRandom } from './clock.js';
import { exitForOpenError, type NodeExit } from './log-directory.js';

export interface RecoveryOptions {
  readonly data: string;
  /** Reports what recovery would do, and leaves the node in its cluster. */
  readonly isDryRun: boolean;
  readonly quarantineCorrupt: boolean;
}

export interface RecoveredPartition {
  readonly topic: string;
  readonly partition: number;
  readonly copy: SurvivingCopy | 'damaged';
  /** The node holds the offsets from `start` to just below `end`. */
  readonly start: number;
  readonly end: number;
  /** The other nodes that had a replica. */
  readonly otherReplicas: readonly number[];
}

export interface ClusterRecoveryReport {
  readonly nodeId: number;
  readonly peer: string | undefined;
  readonly formerClusterId: string;
  /** Absent in a dry run. */
  readonly clusterId?: string;
  /** The index of the last metadata entry that the node has. Of several survivors, the one with the highest knows the most. */
  readonly metadataIndex: number;
  readonly formerNodes: readonly number[];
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
  { isDryRun }: RecoveryOptions,
): Promise<Result<ClusterRecoveryReport, NodeExit>> {
  const latest = latestImage(log);
  if (!latest.ok) return latest;
  const image = latest.value;
  const { member, lastIndex } = log.state();
  const nodeId = nodeOf(member);
  const survivor = image.nodes.get(nodeId);
  if (survivor?.directoryId !== directory.report.directoryId)
    return refused(
      image.removedNodes.has(nodeId)
        ? `node ${nodeId} was removed from its cluster and holds no records; use the directory of another node`
        : 'this directory never served as a node of a cluster, so it holds no records; use the directory of another node',
    );
  const others = [...image.nodes.values()].filter((node) => node !== survivor).sort((a, b) => a.nodeId - b.nodeId);
  const voters = log.members().flatMap(({ member, isVoter }) => (isVoter ? [member] : []));
  const running = (await Promise.all(others.map(async (node) => ((await isRunning(node, image, nodeId)) ? [node] : [])))).flat();
  const obstacle = recoveryObstacle(survivor, running, voters);
  if (obstacle !== undefined) return refused(obstacle);
  const report = {
    nodeId,
    peer: survivor.peer,
    formerClusterId: image.clusterId ?? '',
    metadataIndex: lastIndex,
    formerNodes: others.map((node) => node.nodeId),
    partitions: describePartitions(image, nodeId, directory),
  };
  if (isDryRun) return ok(report);
  const clusterId = Buffer.from(systemRandom.bytes(16)).toString('base64url');
  const records = recoverCluster(image, survivor, clusterId);
  const check = reduce(emptyImage, records);
  if (!check.ok) return refused(`the new cluster's metadata would be inconsistent: ${check.error}`);
  const failure = log.foundWith(encodeRecords(records));
  return failure === undefined ? ok({ ...report, clusterId }) : failed({ reason: 'diskOffline', message: failure.message });
}

const refused = (message: string) => failed<NodeExit>({ reason: 'failed', message });

/** Includes entries that are not known to be committed. The stored commit index lags, so the node may have acted on them. */
function latestImage(log: Consensus): Result<Image, NodeExit> {
  const records = decodeRecords(Buffer.concat([log.snapshot(), ...log.entries()].map(({ content }) => content)));
  if (!records.ok)
    return failed({ reason: records.error.reason === 'newer' ? 'failed' : 'corruption', message: records.error.message });
  const reduced = reduce(emptyImage, records.value);
  if (reduced.ok) return ok(reduced.value.after);
  return failed({ reason: 'corruption', message: `the metadata log is inconsistent: ${reduced.error}` });
}

function recoveryObstacle(survivor: NodeImage, running: readonly NodeImage[], voters: readonly number[]): string | undefined {
  const isMajority = (nodes: readonly NodeImage[]) =>
    2 * nodes.filter(({ memberId }) => voters.includes(memberId)).length > voters.length;
  const names = running.map(({ nodeId, peer }) => `node ${nodeId} at ${peer}`).join(', ');
  if (isMajority(running))
    return `the quorum is alive (${names}), and recovery would split the cluster in two; start node ${survivor.nodeId} as usual`;
  if (isMajority([survivor]))
    return `node ${survivor.nodeId} is the only voter, so the quorum is not lost; start it as usual, and replace or remove the nodes that are gone`;
  if (isMajority([survivor, ...running]))
    return `the quorum is not lost: it is alive again once node ${survivor.nodeId} is started beside ${names}`;
  if (running.length === 0) return undefined;
  return `a part of the old cluster is still running (${names}) and could accept writes that would be lost; stop it first`;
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

function describePartitions({ topics }: Image, nodeId: number, directory: DataDirectory): readonly RecoveredPartition[] {
  const logs = new Map(directory.recoveredLogs().map((log) => [`${log.topicId}/${log.partition}`, log]));
  const sorted = [...topics.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
  return sorted.flatMap((topic) =>
    topic.partitions.map((state, partition) => {
      const log = logs.get(`${topic.topicId}/${partition}`);
      const copy = log?.isDamaged === true ? 'damaged' : survivingCopy(topic, state, nodeId, log !== undefined);
      const otherReplicas = state.replicas.filter((replica) => replica !== nodeId);
      return { topic: topic.name, partition, copy, start: log?.start ?? 0, end: log?.end ?? 0, otherReplicas };
    }),
  );
}
