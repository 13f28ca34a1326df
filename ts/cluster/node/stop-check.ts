// Decides whether nodes can be stopped now, for `millrace cluster ok-to-stop`.
//
// The metadata alone is not enough: this node's copy may be behind, and a node that froze a moment ago is still in every ISR. So
// a check takes three steps:
//   1. It asks every node. A node that does not respond counts as down. The others say how far they have applied the metadata.
//   2. It asks the controller how much of the metadata log each voter has stored.
//   3. It waits until this node has applied as much as any of them, and decides on that image.

import type { Clock } from '@millrace/common/clock';
import { failed, ok, type Result } from '@millrace/common/result';
import type { StopCheck } from '@millrace/protocol/admin/generated/api';
import { requiredIsrCount } from '@millrace/protocol/admin/reassignment';
import type { Failure } from '@millrace/protocol/errors';
import { minInSyncReplicasOf } from '@millrace/protocol/topic-config';
import type { QuorumDescription } from '../../model/cluster.js';
import { unhealthyMax } from '../../model/cluster-health.js';
import { driveOfReplica, isOffline } from '../../model/drives.js';
import { PacedQueue } from '../../model/paced-queue.js';
import { type ControllerClient, probeCall } from '../controller/client.js';
import type { ControllerResponse } from '../controller/controller.js';
import type { Image } from '../metadata/image.js';
import { LinkFaults } from '../metadata/link-faults.js';
import type { ControlLink } from '../quorum/link.js';
import type { ControlLinks } from '../quorum/links.js';
import { nodeOf } from '../quorum/members.js';
import type { MetadataReplica } from '../raft/metadata-replica.js';
import type { Publications } from './publications.js';

export interface StopRequest {
  readonly nodeIds: readonly number[];
  /** A rack whose nodes would all stop too. */
  readonly rack?: string | undefined;
  /** Topics that may become unavailable. */
  readonly ignoredTopics: readonly string[];
}

/** The cluster at the time of a check. */
export interface ObservedCluster {
  readonly image: Image;
  /** The nodes whose registered run has just responded. */
  readonly responding: ReadonlySet<number>;
  readonly voters: readonly number[];
  /** The voters that have stored the recent metadata, and can therefore help to commit more. */
  readonly currentVoters: readonly number[];
}

export interface StopCheckerPorts {
  readonly nodeId: number;
  readonly replica: MetadataReplica;
  readonly client: ControllerClient;
  readonly links: ControlLinks;
  readonly publications: Publications;
  readonly clock: Clock;
}

const probeWaitMs = 2000;
const runningChecksMax = 64;

export class StopChecker {
  readonly #ports: StopCheckerPorts;
  /** A decision reads every partition, so it must not crowd out the heartbeats on this thread. */
  readonly #decisions: PacedQueue;
  #runningCount = 0;

  constructor(ports: StopCheckerPorts) {
    this.#ports = ports;
    this.#decisions = new PacedQueue(ports.clock, runningChecksMax);
  }

  async check(request: StopRequest): Promise<Result<StopCheck, Failure>> {
    if (this.#runningCount >= runningChecksMax) return failed({ error: 'overloaded' });
    this.#runningCount += 1;
    try {
      const observed = await this.#observe();
      if (!observed.ok) return observed;
      return await new Promise((resolve) => this.#decisions.add('', () => resolve(decideStop(observed.value, request))));
    } finally {
      this.#runningCount -= 1;
    }
  }

  async #observe(): Promise<Result<ObservedCluster, Failure>> {
    const { nodeId, replica, client, links, publications } = this.#ports;
    const startIndex = replica.raft.appliedIndex;
    const probed = await new Promise<ReadonlyMap<ControlLink, ControllerResponse>>((resolve) =>
      links.askMembers(probeCall, {}, probeWaitMs, resolve),
    );
    const { result, index } = await new Promise<ControllerResponse<QuorumDescription>>((resolve) =>
      client.call('describeQuorum', {}, resolve),
    );
    if (!result.ok) return result;
    const latestIndex = Math.max(index, ...probed.values().map((response) => response.index));
    const failure = await new Promise<Failure | undefined>((resolve) => publications.wait(latestIndex, undefined, resolve));
    if (failure !== undefined)
      return failed({ ...failure, message: `node ${nodeId} does not have the latest metadata; ask another node` });
    const { image, raft } = replica;
    const runIds = new Set(probed.keys().map(({ peer }) => peer.runId));
    const responding = [...image.nodes.values()].filter((node) => node.nodeId === nodeId || runIds.has(node.runId));
    const { voters } = raft;
    // The vote of a node that has lost its disk belongs to its former member ID, which no process has any more.
    const isCurrent = (member: number) =>
      image.nodes.get(nodeOf(member))?.memberId === member &&
      result.value.members.some((each) => each.nodeId === nodeOf(member) && each.logEnd >= startIndex);
    return ok({
      image,
      responding: new Set(responding.map((node) => node.nodeId)),
      voters: voters.map(nodeOf),
      currentVoters: voters.filter(isCurrent).map(nodeOf),
    });
  }
}

export function decideStop(cluster: ObservedCluster, request: StopRequest): Result<StopCheck, Failure> {
  const { image, responding, voters, currentVoters } = cluster;
  const problem = requestProblem(image, request);
  if (problem !== undefined) return failed({ error: 'invalid-request', message: problem });
  const nodes = [...image.nodes.values()].sort((a, b) => a.nodeId - b.nodeId);
  const stopping = nodes.filter(
    ({ nodeId, rack }) => request.nodeIds.includes(nodeId) || (rack !== undefined && rack === request.rack),
  );
  const others = nodes.filter((node) => !stopping.includes(node));
  const working = others.filter(({ nodeId, state }) => state === 'active' && responding.has(nodeId));
  const faults = new LinkFaults(new Map(working.map((node) => [node.nodeId, node])));
  // A node with a blame of 2 is the likely cause of failing network links, and counts as down. The others all reach each other.
  const staying = new Set(working.flatMap(({ nodeId }) => (faults.blameOf(nodeId) < 2 ? [nodeId] : [])));
  // A node that is already down takes nothing away. One that is catching up does, because its partitions may be waiting for it.
  const running = new Set(
    stopping.flatMap(({ nodeId, state }) => (state !== 'fenced' || responding.has(nodeId) ? [nodeId] : [])),
  );
  const nodeIds = stopping.map(({ nodeId }) => nodeId);
  const blocked = blockedPartitions(image, request.ignoredTopics, { nodeIds, running, staying });
  const quorum = {
    voters: voters.toSorted((a, b) => a - b),
    remaining: currentVoters.filter((voter) => staying.has(voter)).sort((a, b) => a - b),
    required: Math.floor(voters.length / 2) + 1,
  };
  return ok({
    isOk: blocked.partitionsCount === 0 && quorum.remaining.length >= quorum.required,
    nodeIds,
    unavailable: others.flatMap(({ nodeId }) => (staying.has(nodeId) ? [] : [nodeId])),
    quorum,
    ...blocked,
  });
}

function requestProblem({ nodes }: Image, { nodeIds, rack }: StopRequest): string | undefined {
  if (nodeIds.length === 0 && rack === undefined) return 'name at least one node, or a rack';
  const unknown = nodeIds.find((nodeId) => !nodes.has(nodeId));
  if (unknown !== undefined) return `node ${unknown} is not in the cluster; see millrace cluster status`;
  const isRackKnown = rack === undefined || [...nodes.values()].some((node) => node.rack === rack);
  return isRackKnown ? undefined : `no node is in the rack ${JSON.stringify(rack.slice(0, 100))}; see millrace cluster status`;
}

interface NodeSets {
  /** The nodes that would stop. */
  readonly nodeIds: readonly number[];
  /** Those of `nodeIds` that are not down already. */
  readonly running: ReadonlySet<number>;
  /** The other nodes that work, and reach each other. */
  readonly staying: ReadonlySet<number>;
}

function blockedPartitions(
  { nodes, topics, topicDefaults }: Image,
  ignoredTopics: readonly string[],
  { nodeIds, running, staying }: NodeSets,
): Pick<StopCheck, 'partitions' | 'partitionsCount' | 'tooFewReplicasCount'> {
  const ignored = new Set(ignoredTopics);
  const permanent: StopCheck['partitions'][number][] = [];
  const temporary: StopCheck['partitions'][number][] = [];
  let partitionsCount = 0;
  let tooFewReplicasCount = 0;
  for (const { name: topic, configs, partitions } of topics.values()) {
    if (ignored.has(topic)) continue;
    const minInSyncReplicas = minInSyncReplicasOf(configs, topicDefaults);
    for (const [partition, state] of partitions.entries()) {
      const { replicas, isr } = state;
      const hasDrive = (nodeId: number) => !isOffline(driveOfReplica(nodes.get(nodeId), state) ?? { state: 'online' });
      // Stopping a replica whose drive is offline takes nothing away, and replacing that drive needs a restart.
      if (!replicas.some((nodeId) => running.has(nodeId) && hasDrive(nodeId))) continue;
      const remaining = isr.filter((nodeId) => staying.has(nodeId) && !state.failed.includes(nodeId) && hasDrive(nodeId));
      const required = requiredIsrCount(state, minInSyncReplicas);
      if (remaining.length >= required) continue;
      const hasTooFewReplicas = replicas.filter((nodeId) => !nodeIds.includes(nodeId)).length < required;
      partitionsCount += 1;
      tooFewReplicasCount += Number(hasTooFewReplicas);
      const list = hasTooFewReplicas ? permanent : temporary;
      if (list.length < unhealthyMax) list.push({ topic, partition, replicas, inSyncReplicas: isr, remaining, required });
    }
  }
  return { partitions: [...permanent, ...temporary].slice(0, unhealthyMax), partitionsCount, tooFewReplicasCount };
}
