// Changes of a topic's replication factor. Each partition keeps as many of its replicas as it can, and is then reassigned.

import { failed, ok } from '@millrace/common/result';
import {
  type PartitionTarget,
  type ReplicationFactorChange,
  replicationFactorOf,
  targetReplicas,
} from '@millrace/protocol/admin/reassignment';
import { noNode } from '../../model/cluster.js';
import { number, optional, text, typed } from '../../rpc/schema.js';
import { internalReplication, type MinimumReplication } from '../controller/settings.js';
import type { Image, PartitionImage, TopicImage } from '../metadata/image.js';
import { once } from './command.js';
import { type ClusterDefaults, type Decision, topicOfName } from './decision.js';
import { replicasOn } from './place.js';
import { reassignPartitions } from './reassign-partitions.js';
import { cheapest, Tally } from './tally.js';

export const replicationFactorCommands = {
  changeReplicationFactor: once(
    typed<ReplicationFactorChange>({ topic: text, replicationFactor: number, throttle: optional(number) }),
    (image, body, settings) =>
      changeReplicationFactor(image, body, settings.defaults, internalReplication(settings).get(body.topic)),
  ),
};

/**
 * Changes every partition of the topic or none, and responds with the number of reassignments that it started. Repeating a change
 * that is in progress changes its throttle. `minimum` is given for an internal topic that the controller grows by itself.
 */
export function changeReplicationFactor(
  image: Image,
  { topic: name, replicationFactor, throttle }: ReplicationFactorChange,
  defaults: ClusterDefaults,
  minimum?: MinimumReplication,
): Decision<number> {
  const topic = topicOfName(image, name);
  if (!topic.ok) return topic;
  const error = 'invalid-replication-factor';
  if (!Number.isInteger(replicationFactor) || replicationFactor < 1)
    return failed({ error, message: 'Replication factor must be larger than 0.' });
  if (minimum !== undefined && replicationFactor < minimum.factor && availableNodes(image).length >= minimum.factor) {
    const message = `The controller would raise ${name} to ${minimum.factor} replicas again; first start all voters with ${minimum.setting}=${replicationFactor}.`;
    return failed({ error, message });
  }
  const partitions = replicationFactorTargets(image, topic.value, replicationFactor);
  const short = partitions.find(({ replicas }) => replicas.length < replicationFactor);
  if (short !== undefined) {
    const message = `The target replication factor of ${replicationFactor} cannot be reached because only ${short.replicas.length} node(s) are available; start or add nodes first.`;
    return failed({ error, message });
  }
  const running = topic.value.partitions.flatMap((state, partition) => {
    const replicas = targetReplicas(state);
    const isChanging = replicas.length === replicationFactor && replicationFactorOf(state) !== replicationFactor;
    return isChanging && state.leader !== noNode ? [{ topic: name, partition, replicas }] : [];
  });
  const decision = reassignPartitions(image, { partitions: [...partitions, ...running], throttle }, defaults);
  if (!decision.ok) return decision;
  const failure = decision.value.response.find((result) => result.failure !== undefined)?.failure;
  return failure === undefined ? ok({ records: decision.value.records, response: partitions.length }) : failed(failure);
}

/**
 * Starts the reassignments that give these topics at least their wanted number of replicas, once the cluster has enough
 * nodes. Partitions that are offline or already being reassigned wait for a later call.
 */
export function growTopics(
  image: Image,
  wanted: ReadonlyMap<string, number>,
  defaults: ClusterDefaults,
  throttle?: number,
): Decision<unknown> {
  const partitions = [...wanted].flatMap(([name, factor]) => {
    const topic = image.byName.get(name);
    if (topic === undefined || !needsGrowth(image, name, factor)) return [];
    return replicationFactorTargets(image, topic, factor, (state) => mayGrow(state, factor));
  });
  return reassignPartitions(image, { partitions, throttle: throttle || undefined }, defaults);
}

export function needsGrowth(image: Image, name: string, factor: number): boolean {
  return (
    image.byName.get(name)?.partitions.some((state) => mayGrow(state, factor)) === true && availableNodes(image).length >= factor
  );
}

/** The nodes that may take new replicas. */
function availableNodes({ nodes }: Image): readonly number[] {
  return [...nodes.values()]
    .filter(({ state, departure }) => state === 'active' && departure === undefined)
    .map(({ nodeId }) => nodeId);
}

function mayGrow({ replicas, reassignment, leader }: PartitionImage, factor: number): boolean {
  return replicas.length < factor && reassignment === undefined && leader !== noNode;
}

/** The new replicas of the partitions whose replication factor differs. With too few nodes, a list is too short. */
function replicationFactorTargets(
  image: Image,
  { name, partitions }: TopicImage,
  factor: number,
  isWanted: (state: PartitionImage) => boolean = () => true,
): readonly (PartitionTarget & { readonly replicas: readonly number[] })[] {
  const available = availableNodes(image);
  const inTopic = new Tally();
  for (const nodeId of partitions.flatMap(targetReplicas)) inTopic.add(nodeId, 0);
  return partitions.flatMap((state, partition) => {
    let replicas = targetReplicas(state);
    if (replicas.length === factor || !isWanted(state)) return [];
    const rackOf = (nodeId: number) => image.nodes.get(nodeId)?.rack;
    const crowding = [
      (nodeId: number) =>
        rackOf(nodeId) === undefined ? 0 : replicas.filter((other) => rackOf(other) === rackOf(nodeId)).length,
      (nodeId: number) => inTopic.onNode(nodeId),
      (nodeId: number) => replicasOn(image, nodeId),
    ];
    while (replicas.length > factor) {
      const dropped = cheapest(replicas, [
        (nodeId) => Number(state.isr.includes(nodeId)),
        (nodeId) => Number(image.nodes.get(nodeId)?.departure === undefined),
        (nodeId) => Number(nodeId === replicas[0]),
        ...crowding.map((cost) => (nodeId: number) => -cost(nodeId)),
      ]);
      inTopic.add(dropped, 0, -1);
      replicas = replicas.filter((nodeId) => nodeId !== dropped);
    }
    while (replicas.length < factor) {
      const candidates = available.filter((nodeId) => !replicas.includes(nodeId));
      if (candidates.length === 0) break;
      const added = cheapest(candidates, crowding);
      inTopic.add(added, 0);
      replicas = [...replicas, added];
    }
    return [{ topic: name, partition, replicas }];
  });
}
