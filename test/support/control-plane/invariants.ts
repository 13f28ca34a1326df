// What must hold at every moment of a control-plane simulation, and what must hold once its faults have healed.

import { isDeepStrictEqual } from 'node:util';
import { shardOf } from '../../../ts/cluster/assignments/shard-of.js';
import { emptyImage, type Image, stayingNodes } from '../../../ts/cluster/metadata/image.js';
import { nodeOf } from '../../../ts/cluster/quorum/members.js';
import { noNode } from '../../../ts/model/cluster.js';
import type { PartitionRole } from '../../../ts/model/replication.js';
import type { ConsensusMember } from '../../../ts/native/raft.js';
import { keyOf, type NodeRun } from './node-run.js';

export class SafetyChecker {
  /** The members as of the highest committed index that any node has applied. */
  members: readonly ConsensusMember[] = [];
  /** The image at the highest index that any node has applied. */
  latestImage = emptyImage;
  #membersIndex = 0;
  readonly #images = new Map<number, Image>();
  readonly #checked = new WeakMap<NodeRun, Image>();
  readonly #controllers = new Map<number, NodeRun>();
  readonly #leaders = new Map<string, NodeRun>();
  readonly #producerIds = new Set<number>();

  afterEvent(run: NodeRun): void {
    const { isLeader, quorumEpoch, commitIndex, lastIndex } = run.log.state();
    // A sole voter leads before its epoch is durable. It sends and commits nothing until then, so a crash may repeat the epoch.
    const isProvisional = () => commitIndex < lastIndex && run.log.members().filter(({ isVoter }) => isVoter).length === 1;
    if (isLeader && !isProvisional()) claim(this.#controllers, quorumEpoch, run, 'quorum epoch');
    if (commitIndex > this.#membersIndex) [this.#membersIndex, this.members] = [commitIndex, run.log.members()];
    const { image } = run.controlPlane;
    if (this.#checked.get(run) === image || image.clusterId === undefined) return;
    this.#checked.set(run, image);
    if (!isDeepStrictEqual(this.#images.get(commitIndex) ?? image, image))
      throw new Error(`node ${run.nodeId} has another image at index ${commitIndex} than the others`);
    this.#images.set(commitIndex, image);
    if (commitIndex < this.#membersIndex) return;
    const problem = departureProblem(this.latestImage, image, this.members);
    if (problem !== undefined) throw new Error(problem);
    this.latestImage = image;
  }

  /** A recovered cluster reuses the indexes and quorum epochs that only the lost nodes knew. */
  forgetQuorum(): void {
    this.#membersIndex = 0;
    this.#images.clear();
    this.#controllers.clear();
  }

  onRole(run: NodeRun, role: PartitionRole): void {
    if (role.leader === run.nodeId) claim(this.#leaders, `${role.leaderEpoch} of ${keyOf(role)}`, run, 'leader epoch');
  }

  onProducerId(producerId: number): void {
    if (this.#producerIds.has(producerId)) throw new Error(`producer ID ${producerId} was issued twice`);
    this.#producerIds.add(producerId);
  }
}

function departureProblem(before: Image, after: Image, members: readonly ConsensusMember[]): string | undefined {
  const removed = members.find(({ member, isVoter }) => isVoter && after.removedNodes.has(nodeOf(member)));
  if (removed !== undefined) return `node ${nodeOf(removed.member)} was removed while it had a vote`;
  for (const { nodeId, departure } of after.nodes.values()) {
    if (departure === undefined || before.nodes.get(nodeId)?.departure === undefined) continue;
    for (const { topicId, name, partitions } of after.topics.values()) {
      const had = (partition: number) => before.topics.get(topicId)?.partitions[partition]?.replicas.includes(nodeId) === true;
      if (partitions.some(({ replicas }, partition) => replicas.includes(nodeId) && !had(partition)))
        return `node ${nodeId} got a replica of ${name} while it was ${departure}`;
    }
  }
  return undefined;
}

/** A leaving node may keep only replicas that are offline or that no other node could take. */
function resizingProblem(image: Image, voters: readonly number[]): string | undefined {
  const staying = stayingNodes(image).map(({ nodeId }) => nodeId);
  if (staying.length >= 3 && voters.filter((voter) => staying.includes(voter)).length < 3) return `the voters are ${voters}`;
  const partitions = [...image.topics.values()].flatMap((topic) => topic.partitions);
  for (const { nodeId, departure } of image.nodes.values()) {
    const held = partitions.filter(({ replicas }) => replicas.includes(nodeId));
    const isMovable = held.some(
      ({ leader, replicas }) => leader !== noNode && staying.some((other) => !replicas.includes(other)),
    );
    if ((departure !== undefined && isMovable) || (departure === 'removing' && held.length === 0))
      return `node ${nodeId} is still ${departure}`;
  }
  return undefined;
}

function claim<K>(holders: Map<K, NodeRun>, key: K, run: NodeRun, what: string): void {
  const holder = holders.get(key) ?? run;
  if (holder !== run) throw new Error(`${what} ${key} was given to a run of node ${holder.nodeId} and one of node ${run.nodeId}`);
  holders.set(key, run);
}

/** Returns the first way in which the cluster is not healthy, or `undefined` if it is. Without `wantedVoters`, any will do. */
export function healthProblem(runs: readonly NodeRun[], wantedVoters: readonly number[] | undefined): string | undefined {
  const controllers = runs.filter(({ log }) => log.state().isLeader);
  const [controller] = controllers;
  if (controller === undefined || controllers.length > 1) return `there are ${controllers.length} controllers`;
  const members = controller.log.members();
  const voters = wantedVoters ?? members.filter(({ isVoter }) => isVoter).map(({ member }) => nodeOf(member));
  const wanted = runs.map(({ log, nodeId }) => `${log.state().member} ${voters.includes(nodeId)}`).sort();
  if (!isDeepStrictEqual(members.map(({ member, isVoter }) => `${member} ${isVoter}`).sort(), wanted))
    return `the members are ${describeMembers(members)}`;
  for (const run of runs) {
    const problem = nodeProblem(run, controller);
    if (problem !== undefined) return `node ${run.nodeId} ${problem}`;
  }
  for (const { name, partitions } of controller.controlPlane.image.topics.values()) {
    const behind = partitions.find(({ leader, isr, replicas, elr, lastKnownElr, emptied, reassignment }) =>
      // A partition whose candidates were all wiped waits for an operator.
      leader === noNode
        ? elr.length + lastKnownElr.length > 0 || emptied.length === 0
        : isr.length < replicas.length || reassignment !== undefined,
    );
    if (behind !== undefined) return `topic ${name} has the partition ${JSON.stringify(behind)}`;
  }
  return resizingProblem(controller.controlPlane.image, voters);
}

export function describeMembers(members: readonly ConsensusMember[]): string {
  return members
    .map(({ member, isVoter }) => `${nodeOf(member)}.${Math.floor(member / 2 ** 32)}${isVoter ? '' : ' (learner)'}`)
    .join(', ');
}

function nodeProblem(
  { nodeId, isReady, view, roles, throttles, disk, controlPlane }: NodeRun,
  controller: NodeRun,
): string | undefined {
  const { image } = controlPlane;
  if (!isReady) return 'is not ready';
  if (view.controllerId !== controller.nodeId) return `takes node ${view.controllerId} for the controller`;
  if (view.deadNodes.length > 0) return `takes nodes ${view.deadNodes} for dead`;
  if (view.nodes.some(({ state }) => state !== 'active')) return 'sees a node that is not active';
  if (!isDeepStrictEqual(image, controller.controlPlane.image)) return 'has another image than the controller';
  if ([...view.topics()].length !== image.topics.size) return 'has other topics in its view than in its image';
  if ([...throttles.values()].flat().length > 0) return 'still throttles a follower';
  let replicasCount = 0;
  for (const { topicId, partitions } of image.topics.values()) {
    for (const [partition, { leader, isr, replicas, partitionEpoch, shards }] of partitions.entries()) {
      const key = keyOf({ topicId, partition });
      const route = view.topicById(topicId)?.partitions[partition];
      if (route?.leader !== leader || !isDeepStrictEqual(route.isr, isr) || route.handle >= 0 !== (leader === nodeId))
        return `has a stale route for ${key}`;
      if (!replicas.includes(nodeId)) continue;
      replicasCount += 1;
      if (roles.get(key)?.partitionEpoch !== partitionEpoch || !disk.hosted.has(key))
        return `lacks the role or the files of ${key}`;
      const shard = shards?.[nodeId] ?? shardOf(topicId, partition, image.nodes.get(nodeId)?.shardsCount ?? 1);
      if (disk.hosted.get(key)?.shard !== shard || route.shard !== shard) return `does not have ${key} on shard ${shard}`;
    }
  }
  return disk.hosted.size === replicasCount ? undefined : 'holds files of partitions that do not exist';
}
