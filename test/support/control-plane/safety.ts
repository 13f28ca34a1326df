// The safety rules of the control plane. The cluster simulator and the directed tests both report to this checker what their
// nodes do.

import { isDeepStrictEqual } from 'node:util';
import type { ControlPlane } from '../../../ts/cluster/control-plane.js';
import { emptyImage, type Image } from '../../../ts/cluster/metadata/image.js';
import { nodeOf } from '../../../ts/cluster/quorum/members.js';
import type { PartitionRole } from '../../../ts/model/replication.js';
import type { Consensus, ConsensusMember } from '../../../ts/native/raft.js';

/** One run of a node, from its start to its exit. */
export interface NodeIncarnation {
  readonly nodeId: number;
  readonly controlPlane: ControlPlane;
}

export class SafetyChecker {
  /** The metadata at the highest index that any node has applied. */
  latestImage = emptyImage;
  latestIndex = 0;
  #isRecovered = false;
  readonly #onViolation: (kind: string, description: string) => void;
  readonly #images = new Map<number, Image>();
  readonly #checked = new WeakMap<NodeIncarnation, Image>();
  readonly #controllers = new Map<string, NodeIncarnation>();
  readonly #leaders = new Map<string, NodeIncarnation>();
  readonly #producerIds = new Set<number>();

  constructor(onViolation: (kind: string, description: string) => void) {
    this.#onViolation = onViolation;
  }

  checkRaftState(run: NodeIncarnation, log: Consensus): void {
    const { isLeader, quorumEpoch, commitIndex, lastIndex } = log.state();
    // A sole voter leads before its epoch is durable. It sends and commits nothing until then, so a crash may repeat the epoch.
    const isProvisional = () => commitIndex < lastIndex && log.members().filter(({ isVoter }) => isVoter).length === 1;
    if (isLeader && !isProvisional()) this.#claim(this.#controllers, `quorum epoch ${quorumEpoch}`, run);
  }

  /** Checks a node's metadata against that of the others. `members` returns the Raft members at its last applied entry. */
  checkImage(run: NodeIncarnation, members: () => readonly ConsensusMember[]): void {
    const { image, appliedIndex: index } = run.controlPlane;
    if (this.#checked.get(run) === image || image.clusterId === undefined) return;
    this.#checked.set(run, image);
    if (!isDeepStrictEqual(this.#images.get(index) ?? image, image))
      this.#onViolation('metadata-differs', `node ${run.nodeId} has other metadata at index ${index} than a node before it`);
    this.#images.set(index, image);
    if (index <= this.latestIndex) return;
    const regression = this.#isRecovered ? undefined : findRegression(this.latestImage, image);
    const problem = regression ?? findDepartureProblem(this.latestImage, image, members());
    if (problem !== undefined) this.#onViolation('metadata-rule', `at index ${index}, ${problem}`);
    [this.latestImage, this.latestIndex] = [image, index];
  }

  checkRole(run: NodeIncarnation, { topicId, partition, leader, leaderEpoch }: PartitionRole): void {
    if (leader === run.nodeId) this.#claim(this.#leaders, `leader epoch ${leaderEpoch} of ${topicId}-${partition}`, run);
  }

  checkProducerId(producerId: number): void {
    if (this.#producerIds.has(producerId)) this.#onViolation('producer-id-reused', `producer ID ${producerId} was issued twice`);
    this.#producerIds.add(producerId);
  }

  /** Resets the checks after a recovery from a lost quorum, which reuses log indexes and epochs that only lost nodes knew. */
  forgetQuorum(): void {
    [this.latestIndex, this.#isRecovered] = [0, true];
    this.#images.clear();
    this.#controllers.clear();
  }

  #claim(holders: Map<string, NodeIncarnation>, epoch: string, run: NodeIncarnation): void {
    const holder = holders.get(epoch) ?? run;
    holders.set(epoch, run);
    if (holder !== run)
      this.#onViolation('epoch-reused', `${epoch} was given to a run of node ${holder.nodeId} and to one of node ${run.nodeId}`);
  }
}

/** Describes an epoch or a counter that is lower in the later image. */
function findRegression(before: Image, after: Image): string | undefined {
  if (after.producerIdsEnd < before.producerIdsEnd) return 'the end of the issued producer IDs has decreased';
  for (const { nodeId, brokerEpoch } of after.nodes.values())
    if (brokerEpoch < (before.nodes.get(nodeId)?.brokerEpoch ?? 0)) return `the broker epoch of node ${nodeId} has decreased`;
  for (const { topicId, name, partitions } of after.topics.values()) {
    const lowered = before.topics.get(topicId)?.partitions.findIndex((earlier, index) => {
      const { leaderEpoch = -1, partitionEpoch = -1 } = partitions[index] ?? {};
      return leaderEpoch < earlier.leaderEpoch || partitionEpoch < earlier.partitionEpoch;
    });
    if (lowered !== undefined && lowered >= 0) return `an epoch of ${name}-${lowered} has decreased`;
  }
  return undefined;
}

/** Describes a removed node that has a vote, or a leaving node that has gained a replica. */
function findDepartureProblem(before: Image, after: Image, members: readonly ConsensusMember[]): string | undefined {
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
