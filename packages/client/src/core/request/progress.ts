// Tracks which requests a *server* has started and finished, and commits that to the group's coordinator. A server reads requests
// from a topic in a consumer group (`client.serve`). Its dispatcher (dispatcher.ts) owns this state.
//
// Handlers finish in any order, and may outlive the ownership of their partition, so one offset cannot describe the progress. Say
// a server has read up to offset 10, and 7 and 9 are still running. It commits `next: 10, running: [7, 9]`. The coordinator now
// *lists* 7 and 9 as unfinished. A later commit has `running: [9], finished: [7]`. If the server then stops committing for
// `timeoutMs`, 9 is *abandoned*, and the partition's owner runs it again.
//
// The coordinator merges the commits of all servers; see ts/coordinator/groups/machine/request-progress.ts.

import { coalesced } from '@millrace/common/async';
import { topicIdBytes } from '@millrace/protocol/ids';
import type { StoredProgress } from '@millrace/protocol/proto/generated/messages';
import { progressPartitionsMax } from '@millrace/protocol/services';
import type { Position } from '../consumer/positions.js';
import type { Context } from '../context.js';
import { errorForName, type MillraceError, toMillraceError } from '../errors.js';
import type { OwnedPartition } from '../group/owned-partition.js';
import type { Ownership } from '../group/ownership.js';
import { randomId } from '../random-id.js';

/** A request from when it is read until its reply is acknowledged. */
export class RunningRequest {
  readonly offset: number;
  /** Whether the coordinator may list it as unfinished. */
  isListed = false;
  /** Set once the request is left to another server. */
  abandonedFor: MillraceError | undefined;
  onAbandoned: ((reason: MillraceError) => void) | undefined;
  /**
   * Set once the request's deadline has passed. It reports that the server has stopped waiting for the handler, so that the
   * group's offset moves past this request although the handler still runs.
   */
  onGivenUp: (() => void) | undefined;

  constructor(offset: number) {
    this.offset = offset;
  }

  abandon(reason: MillraceError): void {
    this.abandonedFor ??= reason;
    this.onAbandoned?.(reason);
  }
}

/** The requests of one partition. It is kept after the partition has moved away, until all are committed as finished. */
export class PartitionProgress {
  owned: OwnedPartition;
  /** The offset after the last request that any server has started, as of the last commit's response. */
  storedNext: Position | undefined;
  /** The offsets of requests that other servers have left unfinished, and that this one must run. */
  abandoned = new Set<number>();
  /** How many of the partition's requests are still running on other servers. */
  #elsewhereCount = 0;
  /**
   * A server can own a partition several times, each with a new `OwnedPartition`. `#loaded` is the last one for which a commit
   * has had a response. `#handedOver` is the last one that has ended and whose final position is committed.
   */
  #loaded: OwnedPartition | undefined;
  #handedOver: OwnedPartition | undefined;
  readonly #running = new Set<RunningRequest>();
  /** Listed requests that have finished since. */
  readonly #finished = new Set<number>();

  constructor(owned: OwnedPartition) {
    this.owned = owned;
  }

  get isOwned(): boolean {
    return this.owned.phase !== 'stopping' && this.owned.phase !== 'released';
  }

  /** Whether earlier owners of the partition have requests that are not finished. */
  get hasInherited(): boolean {
    return this.abandoned.size + this.#elsewhereCount > 0;
  }

  get needsCommit(): boolean {
    const hasMoved = this.#next !== undefined && this.#next.offset !== this.storedNext?.offset;
    return (
      hasMoved ||
      this.#running.size + this.#finished.size > 0 ||
      (this.isOwned && (this.hasInherited || this.#loaded !== this.owned))
    );
  }

  get runningOffsets(): number[] {
    return Array.from(this.#running, ({ offset }) => offset);
  }

  get #next(): Position | undefined {
    const { position, topicId } = this.owned;
    return this.#handedOver !== this.owned && position?.topicId === topicId ? position : undefined;
  }

  start(offset: number): RunningRequest {
    const request = new RunningRequest(offset);
    request.isListed = this.abandoned.delete(offset);
    this.#running.add(request);
    return request;
  }

  finish(request: RunningRequest): void {
    if (this.#running.delete(request) && request.isListed) this.#finished.add(request.offset);
  }

  /** Returns what to send, and the function that applies the response. */
  prepareCommit() {
    const { owned, isOwned } = this;
    const report = { partition: owned.partition, next: this.#next, running: this.runningOffsets, finished: [...this.#finished] };
    for (const request of this.#running) request.isListed = true;
    const confirm = ({ next, abandoned, elsewhereCount, lost }: StoredProgress) => {
      this.#loaded = owned;
      if (!isOwned) this.#handedOver = owned;
      for (const offset of report.finished) this.#finished.delete(offset);
      this.storedNext = next ? owned.positionAt(next.offset, next.leaderEpoch ?? undefined) : undefined;
      this.#elsewhereCount = elsewhereCount;
      this.abandoned = new Set(abandoned.filter((offset) => !this.#finished.has(offset)));
      for (const request of this.#running) {
        if (this.abandoned.delete(request.offset)) request.isListed = true;
        if (lost.includes(request.offset) && this.#running.delete(request))
          request.abandon(errorForName('unknown-member-id', 'another server has taken the request over'));
      }
    };
    const { next } = report;
    return { report: { ...report, next: next && { offset: next.offset, leaderEpoch: next.leaderEpoch } }, confirm };
  }
}

export interface ProgressHost {
  readonly context: Context;
  readonly group: string;
  ownership(): Ownership | undefined;
}

/** Commits the progress of a server's partitions, one request at a time. */
export class Progress {
  /** By partition number. */
  readonly partitions = new Map<number, PartitionProgress>();
  /** How long the coordinator leaves the running requests to this server after a commit. */
  timeoutMs: number;
  readonly #host: ProgressHost;
  readonly #serverId = randomId().slice(0, 12);
  /** Resolves once everything up to this call is committed. Calls that wait for an earlier commit share the next one. */
  readonly commit = coalesced(() => this.#send());

  constructor(host: ProgressHost, timeoutMs: number) {
    this.#host = host;
    this.timeoutMs = timeoutMs;
  }

  /** Takes partitions over, and returns where to start reading those in which the group has an offset. */
  async load(added: readonly OwnedPartition[]): Promise<ReadonlyMap<OwnedPartition, Position>> {
    // The topic may have been created again.
    for (const [number, { owned }] of this.partitions) if (owned.topicId !== added[0]?.topicId) this.partitions.delete(number);
    const loading = added.map((owned) => {
      const progress = this.partitions.get(owned.partition) ?? new PartitionProgress(owned);
      this.partitions.set(owned.partition, progress);
      progress.owned = owned;
      return [owned, progress] as const;
    });
    await this.commit();
    return new Map(loading.flatMap(([owned, { storedNext }]) => (storedNext ? [[owned, storedNext]] : [])));
  }

  async #send(): Promise<void> {
    const { context, group: groupId } = this.#host;
    const { connection } = context;
    const ownership = this.#host.ownership();
    const due = [...this.partitions.values()].filter(({ needsCommit }) => needsCommit);
    if (ownership === undefined || due[0] === undefined) return;
    const { member } = ownership;
    const { topic, topicId } = due[0].owned;
    const sender = { groupId, memberId: member.id, serverId: this.#serverId, timeoutMs: this.timeoutMs };
    try {
      while (due.length > 0) {
        const commits = due.slice(0, progressPartitionsMax).map((progress) => progress.prepareCommit());
        const commitProgress = {
          ...sender,
          topic,
          topicId: topicIdBytes(topicId),
          partitions: commits.map(({ report }) => report),
        };
        const onRenewed = member.prepareRenewal();
        const { partitions, isMember } = await connection.requestUntilLost({ commitProgress }, 'commitProgress');
        if (isMember) onRenewed();
        for (const [index, stored] of partitions.entries()) commits[index]?.confirm(stored);
        due.splice(0, partitions.length);
      }
    } catch (error) {
      if (toMillraceError(error).code !== 'group-id-not-found') throw error;
      // The group was deleted while it had no members.
      member.end(errorForName('unknown-member-id', 'the group was deleted'));
      for (const { owned, isOwned } of due) if (!isOwned) this.partitions.delete(owned.partition);
    }
  }
}
