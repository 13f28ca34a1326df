// The rules for a partition's leader, in-sync replicas (ISR) and eligible leader replicas (ELR). Every command that changes
// a partition does so through this file.
//
// The leader commits a record only when every ISR member has it. A replica that leaves the ISR joins the ELR (KIP-966), and the
// leader commits nothing while there is such a candidate, which therefore keeps every committed record. These candidates are
// dropped only when the leader itself proposes an ISR of at least min.insync.replicas. So a cluster that stops, or that fences
// and registers its nodes one by one after a power cut, forgets no replica that is complete.
//
// A candidate that restarts after a crash moves to the *last known ELR*, because it may have lost the end of its log. One that
// loses its disk is *emptied*, and is no candidate at all until it has rejoined the ISR.
//
// A leader is elected from the first of these that applies:
//   1. the ISR;
//   2. the ELR;
//   3. the last known ELR, by comparing logs (elect-longest-logs.ts);
//   4. any replica, if the topic or an operator allows an unclean election.
//
// A replica that has reported a failure but kept its data leads only while no other candidate is available. That costs
// nothing if the failure is permanent, and brings the partition back without a restart if it was a stall.
//
// A reassignment adds its new replicas at once, as followers outside the ISR. It completes in the first entry after which
// `#obstacleTo` finds nothing: that entry moves the leadership if it must, and drops the old replicas. Each step follows from
// the image, so a new controller has nothing to resume.

import type { NodeState } from '@millrace/protocol/admin/cluster-status';
import { replicationFactorOf, requiredIsrCount } from '@millrace/protocol/admin/reassignment';
import { noNode } from '../../model/cluster.js';
import { leaderEpochFrom } from '../../model/read-only.js';
import type { PartitionImage } from '../metadata/image.js';
import type { LinkFaults } from '../metadata/link-faults.js';
import { areSameNodes } from '../metadata/partition-state.js';

/** What the rules need to know about a partition's topic and cluster. */
export interface PartitionContext {
  /** `min.insync.replicas`, before it is capped by the number of replicas. */
  readonly minInSyncReplicas: number;
  readonly allowsUncleanElection: boolean;
  readonly isReadOnly: boolean;
  stateOf(nodeId: number): NodeState | undefined;
  /** Whether the node is being drained or removed. It then leads only while no other in-sync replica can. */
  isLeaving(nodeId: number): boolean;
  readonly linkFaults: LinkFaults;
  /** Chooses the new leader among one or more equally safe candidates. */
  choose(candidates: readonly number[]): number;
}

/**
 * How many leader epochs an election skips if it goes ahead while a candidate is down. If a disk has lost the last entries of the
 * metadata log, that candidate may have led in epoch 8 while the metadata says 7. An epoch must never be used twice.
 */
const epochsSkipped = 100;

/** The next state of one partition. A command calls the methods for what has happened, and then `finish`. */
export class PartitionDraft {
  readonly #before: PartitionImage;
  readonly #context: PartitionContext;
  readonly #next: { -readonly [K in keyof PartitionImage]: PartitionImage[K] };
  #hasLeaderProposed = false;
  #epochsSkipped = 0;
  /** The replica that was passed to `doubtLeader`. */
  #doubting: number | undefined;

  constructor(before: PartitionImage, context: PartitionContext) {
    this.#before = before;
    this.#context = context;
    this.#next = { ...before };
  }

  /** Raises the partition epoch even if nothing else changes, which invalidates requests that are in flight. */
  touch(): void {
    this.#next.partitionEpoch = this.#before.partitionEpoch + 1;
  }

  /** Takes a replica out of the ISR, with its data intact. */
  leaveIsr(nodeId: number): void {
    const next = this.#next;
    if (!next.isr.includes(nodeId)) return;
    this.#remove('isr', nodeId);
    this.#add('elr', nodeId);
    if (next.leader === nodeId) this.#setLeader(noNode);
  }

  /** The replica's node is stopping, or the replica has failed. If it leads, it stays until `finish` finds a successor. */
  stop(nodeId: number): void {
    if (this.#next.leader !== nodeId) this.leaveIsr(nodeId);
  }

  /**
   * The replica's node has started again with the same disk. After a crash, it moves to the last known ELR so that its log is
   * compared with the others. That is skipped for a partition's only replica if it synced its writes, as there is no other log.
   */
  restart(nodeId: number, previousRun: 'clean' | 'crashed' | 'crashed unsynced'): void {
    const mayHaveLostRecords = previousRun === 'crashed' ? this.#next.replicas.length > 1 : previousRun !== 'clean';
    this.leaveIsr(nodeId);
    this.#remove('failed', nodeId);
    if (!mayHaveLostRecords || !this.#next.elr.includes(nodeId)) return;
    this.#remove('elr', nodeId);
    this.#add('lastKnownElr', nodeId);
  }

  /**
   * Makes this replica keep any records that it truncates, as after an unclean election, unless it is the leader. This is needed
   * if the metadata log may have lost the entry that made another replica ineligible. That replica could then have been elected
   * cleanly, although it lacks committed records that this one has.
   */
  doubtLeader(nodeId: number): void {
    if (this.#next.replicas.length > 1) this.#doubting = nodeId;
  }

  /** The replica's node has started again with an empty disk. */
  wipe(nodeId: number): void {
    this.#loseData(nodeId);
    this.#remove('failed', nodeId);
  }

  /** The replica cannot be used, although its node is running. A sole replica keeps leading, and reports its own errors. */
  fail(nodeId: number, isDataLost: boolean): void {
    const next = this.#next;
    if (next.replicas.length === 1) return;
    const isKnown = next.failed.includes(nodeId) && (!isDataLost || next.emptied.includes(nodeId));
    if (isKnown) return;
    this.#add('failed', nodeId);
    if (isDataLost) {
      this.#loseData(nodeId);
      // The broker epoch stays the same. Only a new leader epoch makes the leader forget how far this replica had come.
      this.#setLeader(next.leader);
    } else {
      this.stop(nodeId);
    }
  }

  /** A damaged leader passes the partition to an intact replica that has every committed record. Returns false if it cannot. */
  handOverTo(nodeId: number, successor: number): boolean {
    const { leader, isr, elr } = this.#next;
    if (leader !== nodeId || successor === nodeId || !this.#electable([...isr, ...elr]).includes(successor)) return false;
    this.#elect(successor);
    return true;
  }

  /**
   * A damaged follower is about to delete its log. Returns false unless `source`, which it has found intact, leads. A leader
   * is never discarded, so two replicas cannot each rely on the other. Nor is a follower that the ISR cannot spare.
   */
  discard(nodeId: number, source: number): boolean {
    if (source === nodeId || !this.#electable([this.#next.leader]).includes(source)) return false;
    if (isNeededInIsr(this.#next, nodeId, this.#context.minInSyncReplicas)) return false;
    this.#loseData(nodeId);
    this.#setLeader(source);
    return true;
  }

  /** Replaces the ISR with a set that the leader has proposed, and that includes the leader. */
  setIsr(isr: readonly number[]): void {
    const next = this.#next;
    this.#hasLeaderProposed = true;
    for (const nodeId of next.isr) if (!isr.includes(nodeId)) this.leaveIsr(nodeId);
    for (const nodeId of isr) {
      if (next.isr.includes(nodeId)) continue;
      this.#joinIsr(nodeId);
      // Replication has just worked between these two.
      for (const recovered of [nodeId, next.leader]) this.#remove('failed', recovered);
    }
  }

  /** Moves the leadership to the preferred replica. Returns false if that replica is not in sync, or is less fit to lead. */
  electPreferred(): boolean {
    const [preferred = noNode] = this.#next.replicas;
    if (!this.#electable(this.#next.isr).includes(preferred) || this.#context.isLeaving(preferred)) return false;
    if (this.#unfitnessOf(preferred) > this.#unfitnessOf(this.#next.leader)) return false;
    this.#setLeader(preferred);
    return true;
  }

  /** Elects one of these replicas, whose logs are the longest that are left. Committed records may be missing from them. */
  electLongest(nodes: readonly number[], absent: readonly number[] = []): void {
    if (absent.length > 0) this.#epochsSkipped = epochsSkipped;
    // The new leader's log now defines what is committed, and an eligible replica may disagree with it.
    for (const nodeId of this.#next.elr) this.#add('lastKnownElr', nodeId);
    this.#next.elr = [];
    this.#elect(this.#choose(nodes) ?? this.#context.choose(nodes));
    this.#next.uncleanEpoch = this.#next.leaderEpoch;
  }

  /**
   * Elects a replica that may lack committed records: one of `longest` if the logs were compared. Returns false if none is
   * available.
   */
  electUnclean(longest: readonly number[] = [], absent: readonly number[] = []): boolean {
    const next = this.#next;
    const intact = next.replicas.filter((nodeId) => !next.emptied.includes(nodeId));
    const candidates = [longest, next.lastKnownElr, intact, next.replicas].map((nodes) => this.#electable(nodes));
    const best = candidates.find((nodes) => nodes.length > 0);
    if (best === undefined) return false;
    this.leaveIsr(next.leader);
    next.elr = [];
    next.lastKnownElr = [];
    this.electLongest(best, absent);
    return true;
  }

  /** Starts a new epoch under the same leader, in which every follower opens a new session. */
  renewLeaderEpoch(): void {
    this.#setLeader(this.#next.leader);
  }

  /** Starts a reassignment, or gives the one in progress a new target. */
  reassign(target: readonly number[], throttle?: number): void {
    const next = this.#next;
    const original = next.reassignment?.original ?? next.replicas;
    if (next.reassignment === undefined && areSameNodes(target, original)) return;
    // A replica that only an earlier target wanted stays for as long as it may be needed for its records.
    const others = next.replicas.filter((nodeId) => original.includes(nodeId) || this.#isCandidate(nodeId));
    const wasAlone = next.replicas.length === 1;
    this.#setReplicas([...new Set([...target, ...others])]);
    // Code that serves a partition without followers takes shortcuts, and checks for followers only when a leader epoch starts.
    if (wasAlone && next.replicas.length > 1) this.renewLeaderEpoch();
    next.reassignment = throttle === undefined ? { original, target } : { original, target, throttle };
  }

  /** Restores the original replicas, or returns the reason why that would lose records or availability. */
  cancelReassignment(): string | undefined {
    const original = this.#next.reassignment?.original ?? this.#next.replicas;
    const obstacle = this.#obstacleTo(original);
    if (obstacle === undefined) this.#endReassignment(original);
    return obstacle;
  }

  /** Elects a leader if one is needed and possible, and returns the new state, or `undefined` if nothing has changed. */
  finish(): PartitionImage | undefined {
    const next = this.#next;
    if (next.leader !== noNode) this.#handOver();
    if (next.leader === noNode) this.#electIfLeaderless();
    this.#relieveUnfitLeader();
    if (this.#doubting !== undefined && this.#doubting !== next.leader) {
      next.uncleanEpoch = next.leaderEpoch;
      this.touch();
    }
    const target = next.reassignment?.target;
    if (target !== undefined && next.leader !== noNode && this.#obstacleTo(target) === undefined) this.#endReassignment(target);
    const mayCommit = this.#hasLeaderProposed && next.isr.length >= requiredIsrCount(next, this.#context.minInSyncReplicas);
    if (mayCommit && next.elr.length + next.lastKnownElr.length > 0) {
      next.elr = [];
      next.lastKnownElr = [];
      this.touch();
    }
    return next.partitionEpoch === this.#before.partitionEpoch ? undefined : next;
  }

  /** Why the partition cannot have exactly these of its replicas now, or `undefined` if it can. */
  #obstacleTo(target: readonly number[]): string | undefined {
    const { replicas, isr, leader, reassignment } = this.#next;
    const original = reassignment?.original ?? replicas;
    const copying = target.find((nodeId) => !original.includes(nodeId) && !isr.includes(nodeId));
    if (copying !== undefined) return `node ${copying} has not caught up yet`;
    const dropped = replicas.filter((nodeId) => !target.includes(nodeId));
    const dropsCandidate = dropped.some((nodeId) => this.#isCandidate(nodeId));
    if (leader === noNode) {
      // Without a candidate, even an incomplete replica may be the best that is left.
      const mayHoldRecords = dropped.length > 0 && !target.some((nodeId) => this.#isCandidate(nodeId));
      return dropsCandidate || mayHoldRecords ? `the partition is offline, and may need the records on [${dropped}]` : undefined;
    }
    if (!dropsCandidate && target.length <= original.length) return undefined;
    // The partition must accept writes afterwards, and must not have fewer in-sync replicas than without the change.
    const inSyncBefore = isr.filter((nodeId) => original.includes(nodeId)).length;
    const required = Math.min(target.length, Math.max(this.#context.minInSyncReplicas, inSyncBefore));
    const inSync = this.#electable(isr).filter((nodeId) => target.includes(nodeId)).length;
    return inSync >= required ? undefined : `only ${inSync} of the replicas [${target}] are in sync, and ${required} must be`;
  }

  #endReassignment(target: readonly number[]): void {
    const next = this.#next;
    this.#setReplicas(target);
    delete next.reassignment;
    if (next.leader !== noNode && !target.includes(next.leader)) this.#setLeader(this.#electable(next.isr)[0] ?? noNode);
  }

  #setReplicas(replicas: readonly number[]): void {
    const next = this.#next;
    // A dropped replica deletes its log. Only a new leader epoch makes sure that the leader forgets how far it had come.
    const dropsReplica = next.replicas.some((nodeId) => !replicas.includes(nodeId));
    // A partition that had one replica needs a new epoch too, for the reason given in `reassign`.
    if (dropsReplica || next.replicas.length === 1) this.#setLeader(next.leader);
    next.replicas = replicas;
    for (const list of nodeLists) next[list] = replicas.filter((nodeId) => next[list].includes(nodeId));
    this.touch();
  }

  #isCandidate(nodeId: number): boolean {
    const { isr, elr, lastKnownElr } = this.#next;
    return [isr, elr, lastKnownElr].some((nodes) => nodes.includes(nodeId));
  }

  /** A leader that is stopping or has failed keeps the partition only until another replica can take over. */
  #handOver(): void {
    const { leader, isr, elr, failed } = this.#next;
    const hasFailed = failed.includes(leader);
    if (!hasFailed && this.#context.stateOf(leader) !== 'stopping') return;
    if (this.#electable(hasFailed ? [...isr, ...elr] : isr).length > 0) this.leaveIsr(leader);
    else if (hasFailed && this.#context.allowsUncleanElection) this.electUnclean();
  }

  /**
   * Replaces a working leader if another complete replica is fitter to lead (`#unfitnessOf`). The former leader stays in the ISR
   * if it reaches the new one, because the partition needs its copy.
   */
  #relieveUnfitLeader(): void {
    const { linkFaults } = this.#context;
    const { leader, isr, elr } = this.#next;
    const unfitness = this.#unfitnessOf(leader);
    if (unfitness === 0) return;
    // A leader with failing links may have expelled the healthy followers.
    const candidates = this.#electable([...isr, ...elr.filter((nodeId) => linkFaults.cutFrom(leader).has(nodeId))]);
    const least = Math.min(...candidates.map((nodeId) => this.#unfitnessOf(nodeId)));
    if (least >= unfitness) return;
    const successor = this.#context.choose(candidates.filter((nodeId) => this.#unfitnessOf(nodeId) === least));
    this.#elect(successor);
    this.#hasLeaderProposed = false;
    for (const nodeId of linkFaults.cutFrom(successor)) this.leaveIsr(nodeId);
  }

  /**
   * Scores how bad a leader the node would be, where 0 is fit. The weights put three faults in order: it reaches too few replicas
   * to commit (100), it is to blame for failing network links (10 or 20), or it is being drained or removed (1).
   */
  #unfitnessOf(nodeId: number): number {
    const { linkFaults, isLeaving, minInSyncReplicas } = this.#context;
    const cut = linkFaults.cutFrom(nodeId);
    const reachedCount = () => this.#electable(this.#next.replicas).filter((other) => !cut.has(other)).length;
    const cannotCommit = cut.size > 0 && reachedCount() < requiredIsrCount(this.#next, minInSyncReplicas);
    return 100 * Number(cannotCommit) + 10 * linkFaults.blameOf(nodeId) + Number(isLeaving(nodeId));
  }

  #electIfLeaderless(): void {
    const next = this.#next;
    const leader = this.#choose(next.isr) ?? this.#choose(next.elr);
    if (leader !== undefined) {
      this.#elect(leader);
      return;
    }
    const { stateOf, allowsUncleanElection, choose } = this.#context;
    const restarted = next.lastKnownElr.filter((nodeId) => stateOf(nodeId) === 'active');
    const isOnlyCopy = restarted.length === 1 && next.replicas.length - next.emptied.length === 1;
    if (isOnlyCopy) this.electLongest(restarted);
    if (restarted.length > 0 || (allowsUncleanElection && this.electUnclean())) return;
    const failed = next.elr.filter((nodeId) => stateOf(nodeId) === 'active');
    if (failed.length > 0) this.#elect(choose(failed));
  }

  #loseData(nodeId: number): void {
    this.leaveIsr(nodeId);
    this.#remove('elr', nodeId);
    this.#remove('lastKnownElr', nodeId);
    this.#add('emptied', nodeId);
  }

  #elect(nodeId: number): void {
    this.#joinIsr(nodeId);
    this.#setLeader(nodeId);
  }

  #joinIsr(nodeId: number): void {
    for (const list of ['elr', 'lastKnownElr', 'emptied'] as const) this.#remove(list, nodeId);
    this.#add('isr', nodeId);
  }

  #setLeader(nodeId: number): void {
    this.#next.leader = nodeId;
    this.#next.leaderEpoch = leaderEpochFrom(this.#before.leaderEpoch + 1 + this.#epochsSkipped, this.#context.isReadOnly);
    this.touch();
  }

  #choose(nodes: readonly number[]): number | undefined {
    const candidates = this.#electable(nodes);
    return candidates.length === 0 ? undefined : this.#context.choose(candidates);
  }

  #electable(nodes: readonly number[]): readonly number[] {
    return nodes.filter((nodeId) => this.#context.stateOf(nodeId) === 'active' && !this.#next.failed.includes(nodeId));
  }

  /** Every list is kept in the order of the replicas. */
  #add(list: NodeList, nodeId: number): void {
    const members = this.#next[list];
    if (members.includes(nodeId)) return;
    this.#next[list] = this.#next.replicas.filter((replica) => replica === nodeId || members.includes(replica));
    this.touch();
  }

  #remove(list: NodeList, nodeId: number): void {
    if (!this.#next[list].includes(nodeId)) return;
    this.#next[list] = this.#next[list].filter((member) => member !== nodeId);
    this.touch();
  }
}

const nodeLists = ['isr', 'elr', 'lastKnownElr', 'failed', 'emptied'] as const;
type NodeList = (typeof nodeLists)[number];

/**
 * Whether the partition would reject writes without this replica, or keep them on one node only, until another replica has
 * caught up. False if no other is left to wait for.
 */
export function isNeededInIsr(partition: PartitionImage, nodeId: number, minInSyncReplicas: number): boolean {
  const { isr } = partition;
  return isr.includes(nodeId) && isr.length <= Math.max(minInSyncReplicas, 2) && isr.length < replicationFactorOf(partition);
}
