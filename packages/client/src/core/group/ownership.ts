// Carries out rebalances for one member of a consumer group: it starts the partitions that an assignment adds, and releases those
// that it revokes. Releasing is called a *handover*. `Membership` (membership.ts) creates an `Ownership` for each join. The
// *host* is the group consumer or request server that reads the records, and `Member` (member.ts) speaks the group protocol.
//
// A node that shuts down sends a *goodbye*. A consumer then commits and *moves* its membership to another node, which needs no
// rebalance. The member's *lease* is the time for which it can be sure that the coordinator has not expired it.

import { sleep } from '@millrace/common/async';
import { partitionKey, topicIdOf } from '@millrace/protocol/ids';
import type { GroupAssignment } from '@millrace/protocol/proto/generated/messages';
import type { TopicPartition } from '../consumer/batch.js';
import type { Position } from '../consumer/positions.js';
import { type Context, retryDelayMs } from '../context.js';
import { closedError, errorForName, type MillraceError, timedOut, toMillraceError } from '../errors.js';
import { Committer } from './committer.js';
import { Member } from './member.js';
import type { OffsetLookup } from './offset-lookup.js';
import type { GroupSettings } from './options.js';
import { type Commit, OwnedPartition } from './owned-partition.js';

/** Callbacks into the group consumer, which continues to exist after a membership ends. */
export interface OwnershipHost {
  readonly context: Context;
  readonly settings: GroupSettings;
  readonly offsets: Pick<OffsetLookup, 'committed' | 'resolve'>;
  startReading(partition: OwnedPartition): void;
  stopReading(partition: OwnedPartition): void;
  /** The partitions of an assignment are being read. */
  onStarted(): void;
  onReleased?(partition: OwnedPartition): void;
  /** Runs after a membership has ended, before its partitions are freed for other members. */
  beforeRejoin?(): Promise<unknown>;
  /** An error from which the consumer recovers. */
  onError(error: unknown): void;
  /** An error that closes the consumer. */
  onFailed(error: unknown): void;
}

/** How long a member that leaves at its node's shutdown waits for handlers. The node keeps the connection for 3 s. */
const goodbyeTimeoutMs = 1_500;

/**
 * The partitions of one member. It applies the member's assignments in order. A partition is handed over in these steps:
 *
 * 1. No more of its records are delivered.
 * 2. Those being processed finish, or the rebalance timeout aborts its signal.
 * 3. `onPartitionsRevoked` runs, and what has finished is committed.
 * 4. The member acknowledges the assignment. Only then can the coordinator give the partition to another member.
 */
export class Ownership {
  readonly member: Member;
  readonly committer: Committer;
  readonly partitions = new Map<string, OwnedPartition>();
  readonly #host: OwnershipHost;
  #steps: Promise<void> = Promise.resolve();
  #isLeaving = false;
  #cancelAutoCommit: () => void = () => undefined;

  constructor(host: OwnershipHost) {
    const { context, settings } = host;
    this.#host = host;
    this.member = new Member(context, settings, {
      onAssignment: (assignment) => void this.#enqueue(() => this.#apply(assignment)),
      // Only a request server sets `outlivesLease`. Its handlers run on after its membership ends, so it leaves instead of
      // moving.
      onGoodbye: () => (settings.outlivesLease || this.#isLeaving ? this.leave(goodbyeTimeoutMs) : this.#move()),
      onEnd: (reason) => this.#handleEnd(reason),
    });
    this.committer = new Committer(context, settings.group, this.member);
    if (settings.autoCommit && !settings.isAtMostOnce) this.#scheduleAutoCommit();
  }

  /**
   * Hands all partitions over and leaves the group. It waits up to `timeoutMs` for handlers, and then aborts their signals with
   * `reason` or a timeout error. It never throws.
   */
  async leave(timeoutMs: number, reason?: MillraceError): Promise<void> {
    const { member } = this;
    if (member.hasEnded) return;
    this.#isLeaving = true;
    const cancel = this.#stop([...this.partitions.values()], timeoutMs, reason);
    void member.handOver(timeoutMs, async () => {
      await this.#enqueue(() => this.#release([...this.partitions.values()]));
      await member.withRetries(() => member.leave());
      member.end(closedError('the membership'));
    });
    await member.ended;
    cancel();
  }

  /**
   * Ends the membership, and returns true, if a batch comes from a topic that was deleted and created again. The assignment was
   * for the old topic, so the new topic's partition may belong to another member.
   */
  endIfRecreated({ topic, topicId }: OwnedPartition, read: Position): boolean {
    if (read.topicId !== topicId) this.member.end(errorForName('stale-topic-id', `topic '${topic}' was recreated`));
    return read.topicId !== topicId;
  }

  /**
   * Moves the membership to another node. It commits first, because the cluster may stay unreachable for longer than the lease.
   */
  async #move(): Promise<void> {
    const { autoCommit, isAtMostOnce } = this.#host.settings;
    const committed = autoCommit && !isAtMostOnce ? this.#commitProgress() : undefined;
    await Promise.race([committed, sleep(this.#host.context.clock, goodbyeTimeoutMs)]);
    await this.member.move();
  }

  #enqueue(step: () => Promise<void>): Promise<void> {
    this.#steps = this.#steps.then(step);
    return this.#steps;
  }

  async #apply({ sequence, topics }: GroupAssignment): Promise<void> {
    const assigned = new Map<string, OwnedPartition>();
    for (const { topic, partitions, topicId: bytes } of topics) {
      const topicId = topicIdOf(bytes);
      for (const partition of partitions)
        if (topicId !== undefined)
          assigned.set(partitionKey({ topic, partition }), new OwnedPartition(topic, partition, topicId));
    }
    if (this.#isLeaving) return;
    const revoked = [...this.partitions.values()].filter((owned) => assigned.get(partitionKey(owned))?.topicId !== owned.topicId);
    if (revoked.length > 0) await this.#revoke(revoked, sequence);
    if (this.#isLeaving) return;
    const added = [...assigned.values()].filter((owned) => !this.partitions.has(partitionKey(owned)));
    for (const owned of added) this.partitions.set(partitionKey(owned), owned);
    // Starting can take long, for example behind an open transaction, and must not delay the next revocation.
    this.#start(added).catch((error: unknown) => this.member.hasEnded || this.#host.onFailed(error));
  }

  #revoke(revoked: readonly OwnedPartition[], sequence: number): Promise<void> {
    const { rebalanceTimeoutMs } = this.#host.settings;
    return this.member.handOver(rebalanceTimeoutMs, async () => {
      const cancel = this.#stop(revoked, rebalanceTimeoutMs);
      await this.#release(revoked);
      cancel();
      await this.member.acknowledge(sequence);
    });
  }

  /** Stops delivering, and aborts the partitions' signals after `timeoutMs` unless the returned function is called. */
  #stop(partitions: readonly OwnedPartition[], timeoutMs: number, reason?: MillraceError): () => void {
    for (const owned of partitions) this.#host.stopReading(owned);
    return this.#host.context.clock.after(timeoutMs, () => {
      for (const owned of partitions) owned.abort(reason ?? timedOut(`the handover of ${partitionKey(owned)}`, timeoutMs));
    });
  }

  async #release(partitions: readonly OwnedPartition[]): Promise<void> {
    const { settings } = this.#host;
    await Promise.all(partitions.map((owned) => owned.idle()));
    if (this.member.hasEnded) return;
    // From here on, even a manual commit does not pass a record that failed or is still running.
    for (const owned of partitions) owned.moveTo((settings.isAtMostOnce ? owned.position : owned.finished) ?? 'end');
    try {
      await this.#announceEnd(partitions, settings.onPartitionsRevoked);
      await this.committer.busy;
      // With at-most-once delivery, a batch is committed before it is delivered. This commit moves the offset back to the first
      // record that was not delivered, so that the next owner gets it.
      if (settings.autoCommit)
        await this.#autoCommit(partitions.filter((owned) => (settings.isAtMostOnce ? owned.checkpoint : owned.hasProgress)));
    } catch (error) {
      if (!this.member.hasEnded) this.#host.onFailed(error);
    }
    for (const owned of partitions) this.#drop(owned);
    // A commit that is still being retried must not outlive the ownership.
    await this.committer.busy;
  }

  #drop(owned: OwnedPartition, reason?: MillraceError): void {
    if (owned.phase === 'released') return;
    this.#host.stopReading(owned);
    owned.phase = 'released';
    this.partitions.delete(partitionKey(owned));
    this.#host.onReleased?.(owned);
    owned.abort(reason);
  }

  #handleEnd(reason: MillraceError): void {
    const { onPartitionsRevoked, onPartitionsLost = onPartitionsRevoked } = this.#host.settings;
    const lost = [...this.partitions.values()];
    this.#isLeaving = true;
    this.#cancelAutoCommit();
    for (const owned of lost) this.#drop(owned, reason);
    this.#announceEnd(lost, onPartitionsLost).catch((error: unknown) => this.#host.onError(error));
  }

  async #announceEnd(partitions: readonly OwnedPartition[], listener: GroupSettings['onPartitionsRevoked']): Promise<void> {
    const announced = partitions.filter(({ isAnnounced }) => isAnnounced);
    for (const owned of announced) owned.isAnnounced = false;
    if (announced.length > 0) await listener?.(announced.map(nameOf));
  }

  /** Starts each partition as soon as its position is known, so that one without a leader does not delay the others. */
  async #start(added: readonly OwnedPartition[]): Promise<void> {
    const { context, settings } = this.#host;
    for (let attempt = 0; added.some(isLoading); attempt++) {
      const failure = await this.#locate(added.filter(isLoading)).catch(toMillraceError);
      // Commit the start position of partitions that have no committed offset. Say `from` is 'end', which is offset 100 now. If
      // this member crashed before its first commit, the next owner might find the end at 150, and skip 50 records.
      if (settings.autoCommit && settings.from !== 'beginning')
        await this.#autoCommit(added.filter((owned) => isLoading(owned) && owned.hasProgress));
      await this.#announceStart(added.filter((owned) => isLoading(owned) && owned.checkpoint !== undefined));
      if (failure === undefined || !added.some(isLoading)) continue;
      if (!failure.retriable) throw failure;
      this.#host.onError(failure);
      await sleep(context.clock, retryDelayMs(context, failure, attempt));
    }
    if (!this.#isLeaving) this.#host.onStarted();
  }

  /** Gives each partition its committed offset, or else the start position. */
  async #locate(partitions: readonly OwnedPartition[]): Promise<undefined> {
    const { offsets, settings } = this.#host;
    const committed = await offsets.committed(partitions);
    for (const [owned, position] of committed) if (isLoading(owned)) owned.resetTo(position, true);
    const others = partitions.filter((owned) => !committed.has(owned));
    await offsets.resolve(others, settings.from, (owned, offset) => {
      if (isLoading(owned)) owned.resetTo(owned.positionAt(offset), false);
    });
  }

  async #announceStart(partitions: readonly OwnedPartition[]): Promise<void> {
    this.member.checkLease();
    if (partitions.length === 0 || this.member.hasEnded) return;
    const holds = partitions.map((owned) => {
      owned.phase = 'starting';
      owned.isAnnounced = true;
      return owned.hold();
    });
    try {
      await this.#host.settings.onPartitionsAssigned?.(partitions.map(nameOf));
    } finally {
      for (const hold of holds) hold.partition.settle(hold, true);
    }
    for (const owned of partitions) if (owned.phase === 'starting') this.#host.startReading(owned);
  }

  #scheduleAutoCommit(): void {
    const { context, settings } = this.#host;
    this.#cancelAutoCommit = context.clock.after(settings.autoCommitIntervalMs, () => {
      this.#scheduleAutoCommit();
      if (this.committer.busy === undefined) void this.#commitProgress();
    });
  }

  #commitProgress(): Promise<void> {
    return this.#autoCommit([...this.partitions.values()].filter((owned) => owned.phase === 'reading' && owned.hasProgress));
  }

  /** Commits what has finished. A failure is reported, not thrown: it only means that records may be repeated. */
  async #autoCommit(partitions: readonly OwnedPartition[]): Promise<void> {
    const commits = partitions.flatMap((owned): Commit[] => (owned.finished ? [owned.prepareCommit(owned.finished)] : []));
    await this.committer.commit(commits).catch((error: unknown) => this.#host.onError(error));
  }
}

const isLoading = ({ phase }: OwnedPartition) => phase === 'loading';

export const nameOf = ({ topic, partition }: TopicPartition): TopicPartition => ({ topic, partition });
