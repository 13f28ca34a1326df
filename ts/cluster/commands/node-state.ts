// Commands that change the state of a running node. One entry changes the state, the ISRs and the leaders together.

import { ok } from '@millrace/common/result';
import type { NodeState } from '@millrace/protocol/admin/cluster-status';
import type { FailingLink } from '../../model/cluster.js';
import { array, boolean, object, partitionName, type TypeOf, typed } from '../../rpc/schema.js';
import type { Image } from '../metadata/image.js';
import type { MetadataRecord } from '../metadata/records/record.js';
import { nodeRun, repeatable } from './command.js';
import { type Decision, type NodeRun, nodeOfRun } from './decision.js';
import { PartitionChanges } from './partition-changes.js';
import type { PartitionDraft } from './partition-rules.js';

const diskState = object({ ...nodeRun, isFull: boolean });
const failedReplicas = object({
  ...nodeRun,
  partitions: array(object(partitionName)),
  /** Whether the replicas may lack records that they have acknowledged. */
  isDataLost: boolean,
});

export const nodeStateCommands = {
  unfenceNode: repeatable(typed<NodeRun>(nodeRun), unfenceNode),
  stopNode: repeatable(typed<NodeRun>(nodeRun), stopNode),
  failReplicas: repeatable(failedReplicas, failReplicas),
  setDiskFull: repeatable(diskState, setDiskFull),
};

/** Fences nodes that have stopped or cannot be reached. They lose their leaderships and leave every ISR. */
export function fenceNodes(image: Image, runs: readonly NodeRun[]): Decision<undefined> {
  const unfenced = runs.filter((run) => (nodeOfRun(image, run)?.state ?? 'fenced') !== 'fenced');
  return changeState(image, unfenced, 'fenced', (draft, nodeId) => draft.leaveIsr(nodeId));
}

/** Makes a fenced node active again in the same run. It is elected for offline partitions for which it is eligible. */
export function unfenceNode(image: Image, run: NodeRun): Decision<undefined> {
  return changeState(image, nodeOfRun(image, run)?.state === 'fenced' ? [run] : [], 'active', () => undefined);
}

/** Controlled shutdown. The node keeps only the partitions that have no other in-sync replica. */
export function stopNode(image: Image, run: NodeRun): Decision<undefined> {
  const runs = nodeOfRun(image, run)?.state === 'active' ? [run] : [];
  return changeState(image, runs, 'stopping', (draft, nodeId) => draft.stop(nodeId));
}

function changeState(
  image: Image,
  runs: readonly NodeRun[],
  state: NodeState,
  edit: (draft: PartitionDraft, nodeId: number) => void,
): Decision<undefined> {
  if (runs.length === 0) return ok({ records: [], response: undefined });
  const nodes = new Map(image.nodes);
  const records: MetadataRecord[] = [];
  for (const { nodeId, brokerEpoch } of runs) {
    const node = nodes.get(nodeId);
    if (node !== undefined) nodes.set(nodeId, { ...node, state });
    records.push({ type: 'node-state-changed', nodeId, brokerEpoch, state });
  }
  const changes = new PartitionChanges({ ...image, nodes });
  changes.changeReplicasOf(new Set(runs.map(({ nodeId }) => nodeId)), edit);
  return ok({ records: [...records, ...changes.records], response: undefined });
}

/** Records whether a node's disk is full. Its partitions get new epochs, because their roles and routes depend on that. */
export function setDiskFull(image: Image, request: TypeOf<typeof diskState>): Decision<undefined> {
  const { nodeId, isFull } = request;
  const node = nodeOfRun(image, request);
  if (node === undefined || (node.isDiskFull ?? false) === isFull) return ok({ records: [], response: undefined });
  const changes = new PartitionChanges(image);
  changes.changeReplicasOf(new Set([nodeId]), (draft) => draft.touch());
  return ok({ records: [{ type: 'node-disk-changed', nodeId, isFull }, ...changes.records], response: undefined });
}

/** Replaces the failing links of all nodes, and moves leaders away from them. Responds with whether a link has recovered. */
export function setFailingLinks(image: Image, byNode: ReadonlyMap<number, readonly FailingLink[]>): Decision<boolean> {
  const nodes = new Map(image.nodes);
  const records: MetadataRecord[] = [];
  let hasRecovered = false;
  for (const [nodeId, node] of image.nodes) {
    const before = node.failingLinks ?? [];
    const failingLinks = byNode.get(nodeId) ?? [];
    if (JSON.stringify(before) === JSON.stringify(failingLinks)) continue;
    hasRecovered ||= failingLinks.length < before.length;
    nodes.set(nodeId, { ...node, failingLinks });
    records.push({ type: 'node-links-set', nodeId, failingLinks });
  }
  const changes = new PartitionChanges({ ...image, nodes });
  changes.avoidFailingLinks();
  return ok({ records: [...records, ...changes.records], response: hasRecovered });
}

/**
 * Takes a running node's replicas out of service, because their shard or their files have failed. Repeating it changes nothing.
 */
export function failReplicas(image: Image, request: TypeOf<typeof failedReplicas>): Decision<undefined> {
  const { nodeId, isDataLost } = request;
  const changes = new PartitionChanges(image);
  for (const name of nodeOfRun(image, request) === undefined ? [] : request.partitions) {
    if (changes.stateOf(name)?.replicas.includes(nodeId)) changes.change(name, (draft) => draft.fail(nodeId, isDataLost));
  }
  return ok({ records: changes.records, response: undefined });
}
