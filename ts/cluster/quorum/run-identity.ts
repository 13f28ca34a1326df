// What a node says about itself when it opens a *control link*, and the rules for accepting it. That is the connection between
// two nodes' control planes, which carries Raft messages and commands to the controller.
//
// The rules keep out a node whose copy of the metadata log cannot be trusted. Raft knows a node by its *member ID*, which names
// one such copy: it is the node ID plus a generation, and a node that has lost its disk gets the next generation (members.ts).
// Say node 3 was given a new disk and generation 2. If the old disk is ever started again, it presents generation 1, and is
// rejected, because it could cast a second vote for node 3.

import type { ConsensusMember } from '../../native/raft.js';
import { type PeerIdentity, type Rejection, type VersionRange, versionRange } from '../../rpc/peer/hello.js';
import { array, count, matches, text, typed } from '../../rpc/schema.js';
import type { Image, NodeImage } from '../metadata/image.js';
import { newestMemberOf, nodeOf, noMember } from './members.js';

/** One run of a node, from its start to its exit. */
export interface RunIdentity {
  /** Empty until the node has founded or joined a cluster. */
  readonly clusterId: string;
  readonly nodeId: number;
  /** `noMember` while the node's metadata log is blank, or while the node waits for a new member ID. */
  readonly memberId: number;
  /** Random, and different in each run. */
  readonly runId: string;
  readonly directoryId: string;
  /** How often the data directory has been opened. */
  readonly startCount: number;
  /** The node IDs in the node's `--quorum` setting, in ascending order. */
  readonly quorum: readonly number[];
  readonly metadataVersions: VersionRange;
}

export const runDetails = typed<Omit<RunIdentity, 'clusterId' | 'nodeId'>>({
  memberId: count,
  runId: text,
  directoryId: text,
  startCount: count,
  quorum: array(count),
  metadataVersions: versionRange,
});

/** The fields of a hello or a welcome that describe this run. */
export function introduce({ clusterId, nodeId, ...details }: RunIdentity): {
  readonly from: PeerIdentity;
  readonly details: unknown;
} {
  return { from: { clusterId, nodeId, brokerEpoch: 0 }, details };
}

/** The inverse of `introduce`. Returns `undefined` if the details are malformed. */
export function runOf({ from, details }: { readonly from: PeerIdentity; readonly details?: unknown }): RunIdentity | undefined {
  if (!matches(runDetails, details)) return undefined;
  const run = { ...details, clusterId: from.clusterId, nodeId: from.nodeId };
  return run.memberId === noMember || nodeOf(run.memberId) === run.nodeId ? run : undefined;
}

/** Whether both runs hold copies of the same metadata log. Only then do they exchange Raft messages and commands. */
export function areFellowMembers(one: RunIdentity, other: RunIdentity): boolean {
  return one.clusterId !== '' && one.clusterId === other.clusterId && one.memberId !== noMember && other.memberId !== noMember;
}

/** What a node knows when it judges another. Its image may be old, which can only make it more lenient. */
export interface ClusterKnowledge {
  readonly own: RunIdentity;
  readonly image: Image;
  readonly members: readonly ConsensusMember[];
  /** The voters' member IDs. */
  readonly voters: readonly number[];
}

/** Returns why a run may not have a control link to this node, or `undefined` if it may. */
export function rejectionOf(run: RunIdentity, { own, image, members }: ClusterKnowledge): Rejection | undefined {
  const { nodeId, clusterId, memberId, metadataVersions } = run;
  // `millrace cluster recover` has replaced the node's cluster with this one. A survivor that took part is told the new cluster
  // ID in its rejection, and then connects again under that ID. Any other node of the old cluster stays out.
  if (image.recovery?.formerClusterIds.includes(clusterId))
    return (image.nodes.get(nodeId)?.directoryId === run.directoryId ? recovered : formerCluster)(run, own);
  if (clusterId !== '' && own.clusterId !== '' && clusterId !== own.clusterId) return wrongCluster(run, own);
  if (nodeId === own.nodeId) return duplicateNodeId(nodeId);
  if (image.removedNodes.has(nodeId)) return removedNode(nodeId);
  if (image.metadataVersion > metadataVersions.max) {
    const message = `node ${nodeId} reads metadata up to version ${metadataVersions.max}, but the cluster uses version ${image.metadataVersion}: upgrade the node, or raise its metadata-version-max`;
    return { rejected: 'unsupported-version', message };
  }
  const registered = image.nodes.get(nodeId);
  if (registered?.formerDirectoryIds.includes(run.directoryId)) return formerDirectory(registered);
  // A node with a blank log has no vote, so it may connect in order to ask for a member ID.
  if (memberId === noMember) return undefined;
  if (memberId < newestMemberOf(members, nodeId))
    return { rejected: 'replaced', message: `node ${nodeId} has since joined the cluster with another data directory` };
  // What remains is a new run under the registered member ID. It must have the registered directory, opened more often than at
  // its registration. Otherwise it runs on a restored copy, which may have forgotten votes and entries.
  if (registered?.memberId !== memberId || registered.runId === run.runId) return undefined;
  return run.directoryId !== registered.directoryId || run.startCount <= registered.startCount
    ? { rejected: 'replaced', message: `the data directory of node ${nodeId} is an older copy of the one that it last ran with` }
    : undefined;
}

function wrongCluster(other: Pick<RunIdentity, 'nodeId' | 'clusterId'>, own: RunIdentity): Rejection {
  return {
    rejected: 'wrong-cluster',
    message:
      `node ${other.nodeId} belongs to cluster ${other.clusterId}, but node ${own.nodeId} belongs to cluster ${own.clusterId}: ` +
      'check --data, --quorum and --join, or give the node that should join an empty data directory',
  };
}

function recovered({ nodeId }: RunIdentity, { clusterId }: RunIdentity): Rejection {
  const message = `the survivors of a lost quorum have formed cluster ${clusterId}, which node ${nodeId} joins with its data`;
  return { rejected: 'recovered', message, clusterId };
}

function formerCluster(other: RunIdentity, own: RunIdentity): Rejection {
  return {
    rejected: 'former-cluster',
    message:
      `node ${other.nodeId} belongs to cluster ${other.clusterId}, which millrace cluster recover has replaced with cluster ${own.clusterId}: ` +
      'this node took no part in that, so move its data directory away, since it may hold records that the new cluster lacks, and start the node with an empty one',
  };
}

function formerDirectory({ nodeId, peer }: NodeImage): Rejection {
  return {
    rejected: 'former-directory',
    message:
      `node ${nodeId} now belongs to the host at ${peer}, and this data directory is from the host that it replaced: keep this one stopped. ` +
      `To use it as node ${nodeId} again, stop the other host, move the old data off every drive, and start this one with --join`,
  };
}

export function removedNode(nodeId: number): Rejection {
  return {
    rejected: 'removed',
    message: `node ${nodeId} was removed from the cluster: to add this host again, start it with another --node-id, an empty data directory and --join`,
  };
}

export function duplicateNodeId(nodeId: number): Rejection {
  return {
    rejected: 'duplicate-node-id',
    message: `another running node already has the ID ${nodeId}: give each node its own --node-id`,
  };
}
