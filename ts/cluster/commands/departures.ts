// Draining and removing nodes. A request only marks the node. Each next step follows from the image alone, so a new
// controller resumes them (balance/drainer.ts):
//
//   marked ─► leaderships move ─► replicas are reassigned ─► its vote is given up (quorum/voters.ts) ─► removed

import { failed, ok } from '@millrace/common/result';
import type { Departure } from '@millrace/protocol/admin/cluster-status';
import { removingReplicas, targetReplicas } from '@millrace/protocol/admin/reassignment';
import type { Failure } from '@millrace/protocol/errors';
import { type DepartureRequest, noNode } from '../../model/cluster.js';
import { count, number, oneOf, optional, typed } from '../../rpc/schema.js';
import { manualBalancing } from '../balance/settings.js';
import { type Image, type NodeImage, stayingNodes } from '../metadata/image.js';
import type { MetadataRecord } from '../metadata/records/record.js';
import { repeatable } from './command.js';
import { type ClusterDefaults, type Decision, invalidRequest, securityEntry } from './decision.js';
import { type HeldReplica, replicasOfNode } from './drive-placement.js';
import { raiseMetadataVersion } from './metadata-version.js';
import { PartitionChanges } from './partition-changes.js';
import { replicasOn } from './place.js';

interface Limits extends Pick<ClusterDefaults, 'partitionsMax'> {
  /** The throttle in bytes per second, for a request that names none. 0 is unlimited. */
  readonly throttle: number;
}

export const departureCommands = {
  /** Starts or undoes the drain or removal of a node. It resolves once that is recorded, and not when it has completed. */
  setDeparture: repeatable(
    typed<DepartureRequest>({ nodeId: count, departure: optional(oneOf('draining', 'removing')), throttle: optional(number) }),
    (image, body, { defaults, balance = manualBalancing }) => setDeparture(image, body, { ...defaults, ...balance.limits }),
  ),
};

/** Starts or undoes a node's departure. Repeating a request changes nothing, except for its throttle. */
export function setDeparture(image: Image, request: DepartureRequest, limits: Limits): Decision<undefined> {
  const { nodeId } = request;
  const node = image.nodes.get(nodeId);
  if (node === undefined) {
    const isRemoved = image.removedNodes.has(nodeId);
    if (isRemoved && request.departure === 'removing') return ok({ records: [], response: undefined });
    return invalidRequest(`node ${nodeId} ${isRemoved ? 'was removed from' : 'is not in'} the cluster`);
  }
  const rate = request.throttle ?? (node.departure === undefined ? limits.throttle : (node.drainThrottle ?? 0));
  if (!Number.isSafeInteger(rate) || rate < 0)
    return invalidRequest(`the throttle must be a number of bytes per second, not ${rate}`);
  const throttle = rate || undefined;
  if (request.departure === undefined) return ok({ records: undo(image, node), response: undefined });
  const departure = node.departure === 'removing' ? node.departure : request.departure;
  const after = { ...image, nodes: new Map(image.nodes).set(nodeId, { ...node, departure }) };
  const obstacle = obstacleTo(after, node, request.departure, limits);
  if (obstacle !== undefined) return failed(refusal(request.departure, nodeId, obstacle));
  const changes = new PartitionChanges(after);
  // The edit is empty, because every change ends by applying the rules for leaders, which move the leadership off a leaving node.
  changes.changeReplicasOf(new Set([nodeId]), () => undefined);
  for (const { topicId, partition, state } of request.throttle === undefined
    ? []
    : replicasOfNode(image.topics.values(), nodeId)) {
    if (removingReplicas(state).includes(nodeId))
      changes.change({ topicId, partition }, (draft) => draft.reassign(targetReplicas(state), throttle));
  }
  const record = { type: 'node-departure-set', nodeId, departure, throttle } as const;
  return ok({ records: [record, ...changes.records], response: undefined });
}

export function refusal(departure: Departure, nodeId: number, reason: string): Failure {
  return {
    error: 'invalid-request',
    message: `cannot ${departure === 'draining' ? 'drain' : 'remove'} node ${nodeId}: ${reason}`,
  };
}

/** Replicas that have already moved stay where they are, and so does a move that cannot be cancelled safely. */
function undo(image: Image, { nodeId, departure }: NodeImage): readonly MetadataRecord[] {
  if (departure === undefined) return [];
  const changes = new PartitionChanges(image);
  for (const { topicId, partition, state } of replicasOfNode(image.topics.values(), nodeId)) {
    if (removingReplicas(state).includes(nodeId))
      changes.change({ topicId, partition }, (draft) => void draft.cancelReassignment());
  }
  return [{ type: 'node-departure-set', nodeId }, ...changes.records];
}

/** `image` already marks the node as leaving, and `node` is its state before that. */
function obstacleTo(image: Image, node: NodeImage, departure: Departure, { partitionsMax }: Limits): string | undefined {
  const { nodeId } = node;
  const running = stayingNodes(image).filter(({ state }) => state === 'active');
  if (running.length === 0) return 'no other running node would be left; add one first';
  const held = [...replicasOfNode(image.topics.values(), nodeId)];
  const namesOf = (found: readonly HeldReplica[]) =>
    `${found[0]?.topic.name}-${found[0]?.partition}${found.length > 1 ? ` and ${found.length - 1} more` : ''}`;
  const offline = held.filter(({ state }) => state.leader === noNode);
  if (offline.length > 0)
    return (
      `it may hold the last complete replica of ${namesOf(offline)}, which no node leads now; start a node that holds it, ` +
      'or give its records up by deleting the topic or with millrace cluster elect-leaders --unclean'
    );
  if (departure === 'removing' && node.state !== 'fenced' && node.departure === undefined && held.length > 0) {
    const sole = held.filter(({ state }) => state.replicas.length === 1);
    const what = sole.length > 0 ? `the last replica of ${namesOf(sole)}` : `replicas of ${namesOf(held)}`;
    return `it is running and holds ${what}; first run millrace cluster drain ${nodeId}`;
  }
  const unmoved = held.filter(({ state }) => targetReplicas(state).includes(nodeId));
  const stuck = unmoved.filter(({ state }) => {
    const target = targetReplicas(state);
    const leavingCount = target.filter((replica) => image.nodes.get(replica)?.departure !== undefined).length;
    return running.filter((other) => !target.includes(other.nodeId)).length < leavingCount;
  });
  const [first] = stuck;
  if (first !== undefined)
    return (
      `${namesOf(stuck)} would fall below the replication factor of ${targetReplicas(first.state).length}, because no other running ` +
      'node is free to take the replica; add or start a node, or lower the replication factor'
    );
  const room = running.reduce((sum, other) => sum + Math.max(0, partitionsMax - replicasOn(image, other.nodeId)), 0);
  return room < unmoved.length
    ? `partitions-max leaves room for only ${room} of its ${unmoved.length} replicas; add a node`
    : undefined;
}

export function leavingNodes({ nodes }: Image): readonly NodeImage[] {
  return [...nodes.values()].filter(({ departure }) => departure !== undefined);
}

/** Whether a leaving node has a replica that no reassignment is taking away yet. */
export function hasUnmovedReplicas(image: Image): boolean {
  return leavingNodes(image).some(
    ({ nodeId }) =>
      replicasOn(image, nodeId) > 0 &&
      [...replicasOfNode(image.topics.values(), nodeId)].some(({ state }) => targetReplicas(state).includes(nodeId)),
  );
}

/** The lowest throttle of the nodes that are still being emptied. */
export function drainThrottleOf(image: Image): number | undefined {
  const throttles = leavingNodes(image).flatMap(({ nodeId, drainThrottle = [] }) =>
    replicasOn(image, nodeId) > 0 ? drainThrottle : [],
  );
  return throttles.length === 0 ? undefined : Math.min(...throttles);
}

/** A node to remove that has neither a replica nor a vote. `voters` are node IDs, or `undefined` while they may be changing. */
export function removableNode(image: Image, voters: readonly number[] | undefined): NodeImage | undefined {
  return leavingNodes(image).find(
    ({ nodeId, departure }) => departure === 'removing' && voters?.includes(nodeId) === false && replicasOn(image, nodeId) === 0,
  );
}

export function completeRemoval(image: Image, voters: readonly number[] | undefined): Decision<undefined> {
  const node = removableNode(image, voters);
  if (node === undefined) return ok({ records: [], response: undefined });
  const { nodeId, brokerEpoch } = node;
  const nodes = new Map([...image.nodes].filter(([other]) => other !== nodeId));
  const records: readonly MetadataRecord[] = [
    { type: 'node-removed', nodeId, brokerEpoch },
    ...(image.security.nodes.has(String(nodeId)) ? [securityEntry('nodes', String(nodeId), undefined)] : []),
    ...raiseMetadataVersion({ ...image, nodes }),
  ];
  return ok({ records, response: undefined });
}
