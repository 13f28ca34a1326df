// Decides whether a starting node founds a cluster or joins one (docs/internals/cluster.md#founding-and-joining).
//
// An empty disk does not show whether the cluster is new or the node has lost its data. Say node 1 starts blank while nodes 2
// and 3 are down. Founding a cluster now could make a second one, so it waits for them. If both are blank too, it founds the
// cluster. If one is a member, node 1 asks it for admission, and gets a new member ID (members.ts).

import { noNode } from '../../model/cluster.js';
import type { ExitReason } from '../../model/exit-codes.js';
import { count, matches, object } from '../../rpc/schema.js';
import { controllerResponse } from '../controller/client.js';
import type { ControllerResponse } from '../controller/controller.js';
import { type Admission, admission, offer } from '../controller/requests.js';
import { emptyImage } from '../metadata/image.js';
import type { RaftHost } from '../raft/host.js';
import type { MetadataReplica } from '../raft/metadata-replica.js';
import type { ControlLinks } from './links.js';
import { nodeOf, noMember } from './members.js';
import type { ClusterKnowledge, RunIdentity } from './run-identity.js';

/** Asks any member for admission. The result is an `Offer` or an `Admission`. */
export const joinCall = { name: 'join', request: object({ memberId: count }), response: controllerResponse };

/** How a node finds its cluster. With neither setting, a blank node founds a cluster of its own. */
export interface BootstrapSettings {
  /** The voters, including this node, each with its peer address. */
  readonly quorum: readonly { readonly nodeId: number; readonly address: string }[];
  /** The peer address of any member. */
  readonly join: string | undefined;
}

export interface BootstrapPorts {
  readonly replica: MetadataReplica;
  readonly links: ControlLinks;
  readonly settings: BootstrapSettings;
  readonly identity: Omit<RunIdentity, 'clusterId' | 'memberId' | 'quorum'>;
  isRegistered(): boolean;
  /** See `QuorumRecovery.isPending`. */
  isRecovering(): boolean;
  onFatal(reason: ExitReason, message: string): void;
}

/**
 * The previous run of a node looks alive for up to a session after its host lost power, so a duplicate ID must persist 2 s
 * longer.
 */
const duplicateExtraTicks = 20;
/**
 * If all voters of a cluster have lost their disks, its other nodes still dial them every 250 ms. A blank voter waits this many
 * ticks of 100 ms for such a call before it founds a second cluster.
 */
const foundingTicksMin = 4;

/**
 * Makes this node a member of a cluster, and knows who it is.
 *
 * A node whose metadata log is blank asks any member to admit it. Only the lowest node in `--quorum` may found a cluster
 * instead, and only when all the others have said that they are blank too. A founder whose disk was wiped therefore joins
 * like any other node, however long the rest of the cluster takes to start.
 */
export class Bootstrap {
  readonly #ports: BootstrapPorts;
  readonly #raft: RaftHost;
  readonly #quorum: readonly number[];
  #own: RunIdentity | undefined;
  #needsAdmission = false;
  #isAsking = false;
  #offeredMemberId = noMember;
  #admission: Admission | undefined;
  /**
   * After a lost quorum, `millrace cluster recover` makes the surviving nodes form a new cluster (recovery.ts). This is its ID,
   * if this node is such a *survivor* and joins it with its data.
   */
  #successorId: string | undefined;
  /**
   * The addresses that this node dialled before a recovery. It keeps dialling them, because a node that returns with an empty
   * disk may have no survivor's address in its settings.
   */
  #formerTargets: readonly { readonly nodeId: number; readonly address: string }[] = [];
  /** The cluster ID under which the current links were opened. */
  #linkedClusterId = '';
  #isRejectedAsDuplicate = false;
  #duplicateTicks = 0;
  #lastAdmissionFailure: string | undefined;

  constructor(ports: BootstrapPorts) {
    this.#ports = ports;
    this.#raft = ports.replica.raft;
    this.#quorum = ports.settings.quorum.map(({ nodeId }) => nodeId).sort((a, b) => a - b);
    this.#needsAdmission = this.#raft.isBlank;
  }

  get own(): RunIdentity {
    const clusterId = this.#successorId ?? this.#ports.replica.image.clusterId ?? this.#admission?.clusterId ?? '';
    const memberId = this.#needsAdmission ? noMember : this.#raft.state.member;
    if (this.#own?.clusterId !== clusterId || this.#own.memberId !== memberId)
      this.#own = { ...this.#ports.identity, clusterId, memberId, quorum: this.#quorum };
    return this.#own;
  }

  /** Whether this node may campaign and register. */
  get isMember(): boolean {
    return !this.#needsAdmission && !this.#hasFormerLog;
  }

  get knowledge(): ClusterKnowledge {
    const { own } = this;
    return this.#hasFormerLog
      ? { own, image: emptyImage, members: [], voters: [] }
      : { own, image: this.#ports.replica.image, members: this.#raft.members, voters: this.#raft.voters };
  }

  /**
   * A survivor has the old cluster's log until the new one's snapshot arrives. Its member IDs mean nothing in the new cluster.
   */
  get #hasFormerLog(): boolean {
    return this.#successorId !== undefined && this.#successorId !== this.#ports.replica.image.clusterId;
  }

  /**
   * Whether the cluster that the settings describe exists. A new cluster waits for all nodes in `--quorum`, because the
   * default replication factor depends on their number. One that already has topics must not keep their replicas waiting.
   */
  get isComplete(): boolean {
    const { nodes, topics, removedNodes, recovery, voterChoice } = this.#ports.replica.image;
    if ((nodes.size > 1 && topics.size > 0) || removedNodes.size > 0 || (recovery ?? voterChoice) !== undefined) return true;
    return this.#missingVoters().length === 0 && (this.#ports.settings.join === undefined || nodes.size > 1);
  }

  /** The addresses to keep links to, each with the node that is expected there. */
  get targets(): ReadonlyMap<string, number> {
    const { replica, settings, identity } = this.#ports;
    const { nodes, removedNodes } = replica.image;
    const registered = [...nodes.values()].flatMap(({ nodeId, peer }) => (peer === undefined ? [] : [{ nodeId, address: peer }]));
    const isJoining = settings.join !== undefined && !(this.isComplete && this.#ports.isRegistered());
    const hints = this.#ports.isRegistered() ? [] : (this.#admission?.peers ?? []);
    const former = this.#formerTargets.filter(({ nodeId }) => !nodes.has(nodeId));
    const all = [
      ...former,
      ...(isJoining ? [{ nodeId: noNode, address: settings.join }] : []),
      ...hints,
      ...settings.quorum,
      ...registered,
    ];
    const others = all.filter(({ nodeId }) => nodeId !== identity.nodeId && !removedNodes.has(nodeId));
    return new Map(others.map(({ nodeId, address }) => [address, nodeId]));
  }

  /** What this node is still waiting for, for the operator. */
  get obstacle(): string {
    const { replica, links, settings } = this.#ports;
    if (this.#needsAdmission) {
      const other = links.all.find(({ peer }) => peer.memberId === noMember && !this.#hasSameQuorum(peer));
      if (other !== undefined)
        return `node ${other.peer.nodeId} has another --quorum (${other.peer.quorum.join(', ') || 'none'}); give all founding nodes the same`;
      if (this.#clusterIdsSeen().size > 1)
        return `the other nodes belong to different clusters: ${[...this.#clusterIdsSeen()].join(', ')}`;
      if (this.#lastAdmissionFailure !== undefined) return this.#lastAdmissionFailure;
      return settings.join === undefined
        ? 'start the other nodes in --quorum, and check that it lists their --peer addresses'
        : `no member answers at ${settings.join}; --join needs the --peer address of a running node`;
    }
    const voters = replica.raft.voters.map(nodeOf);
    const wiped = voters.filter((voter) => links.all.some(({ peer }) => peer.nodeId === voter && peer.clusterId === ''));
    if (!this.#ports.isRegistered() && 2 * wiped.length >= voters.length && wiped.length > 0)
      return `too many voters (nodes ${wiped.join(', ')}) run with empty data directories; if their data is gone for good, see millrace cluster recover --help`;
    if (voters.length === 0) return "this node has been admitted, and is waiting for the cluster's metadata";
    if (!this.#ports.isRegistered())
      return `a majority of the voters (nodes ${voters.sort((a, b) => a - b).join(', ')}) must be running and reachable; they then wait up to controller.quorum.recovery.timeout.ms for the rest`;
    const missing = this.#missingVoters();
    return missing.length > 0
      ? `these nodes in --quorum have not joined yet: ${missing.join(', ')}`
      : 'this data directory already holds a cluster of its own, so --join needs an empty one';
  }

  /** Whether the cluster has removed this node. The other nodes may say so before this node's own metadata does. */
  get isRemoved(): boolean {
    const { replica, links, identity } = this.#ports;
    return replica.image.removedNodes.has(identity.nodeId) || links.failures.some(({ code }) => code === 'removed');
  }

  /** Takes the next step. Called on every tick, and when the links or the metadata have changed. */
  review(): void {
    const recovered = this.#ports.links.failures.find(({ code }) => code === 'recovered');
    if (recovered?.clusterId !== undefined && !this.#ports.isRegistered()) {
      this.leaveFormerCluster();
      this.#successorId = recovered.clusterId;
      this.#needsAdmission = true;
    } else if (this.#needsAdmission) {
      this.#joinOrFound();
    }
    const { clusterId } = this.own;
    if (clusterId === this.#linkedClusterId) return;
    this.#linkedClusterId = clusterId;
    this.#ports.links.reintroduce();
  }

  /** Stops the node if the other nodes keep rejecting it. A node that serves clients is stopped only if it was replaced. */
  tick(isReady: boolean): void {
    const { replica, links, settings, onFatal } = this.#ports;
    const { failures } = links;
    const former = failures.find(({ code }) => code === 'former-cluster' || code === 'former-directory');
    const replaced = failures.find(({ code }) => code === 'replaced');
    if (former !== undefined) onFatal('wrongUsage', former.message);
    else if (replaced !== undefined) this.onReplaced(replaced.message);
    if (isReady) return;
    const duplicate = failures.find(({ code }) => code === 'duplicate-node-id')?.message;
    const message = duplicate ?? (this.#isRejectedAsDuplicate ? this.#lastAdmissionFailure : undefined);
    this.#duplicateTicks = message === undefined ? 0 : this.#duplicateTicks + 1;
    if (message !== undefined && this.#duplicateTicks >= links.silentTicksMax + duplicateExtraTicks)
      onFatal('wrongUsage', message);
    // A single refusal may come from a node that is misconfigured itself. This node exits only if the `--join` address or a
    // majority of `--quorum` refuses it. After a recovery, `wrong-cluster` never counts: it comes from nodes that are still in
    // the old cluster, however many they are.
    const isRecovery = replica.image.recovery !== undefined || this.#successorId !== undefined || this.#ports.isRecovering();
    const codes = isRecovery ? ['unsupported-version'] : ['wrong-cluster', 'unsupported-version'];
    const refusals = failures.filter(({ code }) => codes.includes(code));
    const voterCount = refusals.filter(({ nodeId }) => this.#quorum.includes(nodeId)).length;
    const decisive = refusals.find(({ address }) => address === settings.join || voterCount > this.#quorum.length / 2);
    if (decisive !== undefined) onFatal('wrongUsage', `cannot join the cluster at ${decisive.address}: ${decisive.message}`);
  }

  /**
   * This node's copy of the metadata log is not the one that the cluster knows under its member ID. It must not vote or
   * acknowledge in that name, so it joins again, and the controller no longer trusts its replicas to be complete.
   */
  onReplaced(reason: string): void {
    if (this.#needsAdmission) return;
    // A sole voter has led its own log, which may since have forked from the cluster's.
    if (this.#ports.isRegistered() || this.#raft.members.length === 1) {
      this.#ports.onFatal(
        'wrongUsage',
        `${reason}: if this node should be in the cluster, start it with an empty data directory`,
      );
      return;
    }
    this.#needsAdmission = true;
    this.#ports.links.reintroduce();
  }

  /** This node is about to found or join the cluster that replaces its own. */
  leaveFormerCluster(): void {
    this.#formerTargets = [...this.targets].flatMap(([address, nodeId]) => (nodeId === noNode ? [] : [{ nodeId, address }]));
    this.#needsAdmission = false;
  }

  #missingVoters(): readonly number[] {
    const isVoter = (nodeId: number) => this.#raft.members.some(({ member, isVoter }) => isVoter && nodeOf(member) === nodeId);
    return this.#quorum.filter((nodeId) => !isVoter(nodeId) || !this.#ports.replica.image.nodes.has(nodeId));
  }

  #hasSameQuorum({ quorum }: RunIdentity): boolean {
    return quorum.join() === this.#quorum.join();
  }

  #clusterIdsSeen(): ReadonlySet<string> {
    return new Set(this.#ports.links.all.map(({ peer }) => peer.clusterId).filter((clusterId) => clusterId !== ''));
  }

  #joinOrFound(): void {
    if (this.#isAsking) return;
    if (this.#mayFound()) {
      this.#needsAdmission = false;
      this.#raft.campaign();
    } else if (this.#clusterIdsSeen().size === 1) {
      this.#askForAdmission();
    }
  }

  #mayFound(): boolean {
    const { links, settings, identity } = this.#ports;
    const [lowest = identity.nodeId, ...others] = this.#quorum;
    const isBlank = (run: RunIdentity) => run.memberId === noMember && run.clusterId === '';
    const hasAgreed = (nodeId: number) => links.all.some(({ peer }) => peer.nodeId === nodeId && this.#hasSameQuorum(peer));
    const isEligible = settings.join === undefined && lowest === identity.nodeId && this.#raft.state.member === identity.nodeId;
    const hasWaited = others.length === 0 || links.ticks >= foundingTicksMin;
    return (
      isEligible && hasWaited && this.#raft.isBlank && others.every(hasAgreed) && links.all.every(({ peer }) => isBlank(peer))
    );
  }

  #askForAdmission(): void {
    const members = this.#ports.links.all.filter(({ peer }) => peer.clusterId !== '' && peer.memberId !== noMember);
    // Rotate through the members, because one may be cut off from the controller.
    const link = members[this.#ports.links.ticks % members.length];
    const request = { memberId: this.#offeredMemberId };
    this.#isAsking = link?.request(joinCall, request, (response) => this.#onAdmissionResponse(response?.result)) === true;
  }

  #onAdmissionResponse(result: ControllerResponse['result'] | undefined): void {
    if (result?.ok === true && matches(offer, result.value) && result.value.offeredMemberId !== this.#offeredMemberId) {
      this.#offeredMemberId = result.value.offeredMemberId;
      this.#askForAdmission();
      return;
    }
    if (
      result?.ok === true &&
      matches(admission, result.value) &&
      nodeOf(result.value.memberId) === this.#ports.identity.nodeId
    ) {
      this.#admission = result.value;
      this.#raft.join(result.value.memberId);
      this.#needsAdmission = false;
      this.#linkedClusterId = this.own.clusterId;
      this.#ports.links.setTargets(this.targets);
      this.#ports.links.reintroduce();
    }
    const failure = result?.ok === false ? result.error : undefined;
    this.#isRejectedAsDuplicate = failure?.error === 'invalid-request';
    this.#lastAdmissionFailure = failure && (failure.message ?? 'the cluster has no controller that could admit this node');
    this.#isAsking = false;
  }
}
