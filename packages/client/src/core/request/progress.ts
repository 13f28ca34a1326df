// A server's record of the requests that it runs, and its commits of them. The coordinator merges the commits of all servers; see
// ts/coordinator/groups/machine/request-progress.ts.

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
  /** Reports that the group's offset moves past this request while its handler still runs. Undefined before the deadline. */
  onGivenUp: (() => void) | undefined;

  constructor(offset: number) {
    this.offset = offset;
  }

  abandon(reason: MillraceError): void {
    this.abandonedFor ??= reason;
    this.onAbandoned?.(reason);
  }
}

/** The requests of one partition. It outlives the ownership until all of them are committed as finished. */
export class PartitionProgress {
  owned: OwnedPartition;
  /** As of the last commit: the position after the started requests, and the unfinished requests of other servers. */
  storedNext: Position | undefined;
  abandoned = new Set<number>();
  #elsewhereCount = 0;
  /** The ownership that the coordinator has responded for, and the one whose final position it has received. */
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
