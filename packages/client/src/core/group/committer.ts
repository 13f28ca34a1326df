import { wirePosition } from '../consumer/positions.js';
import type { Context } from '../context.js';
import { commitFailed, toMillraceError } from '../errors.js';
import type { Member } from './member.js';
import type { Commit, OwnedPartition } from './owned-partition.js';

// Commits offsets for one member of a consumer group. `Ownership` (ownership.ts) creates it, and both automatic and manual
// commits go through it. Say a commit of offset 10 is in flight, and 20 and then 30 are requested for the same partition. One
// further request follows, with 30, and both callers get its result.

/** Sends a member's commits one at a time, because they could overtake each other. Those that wait are merged into one. */
export class Committer {
  readonly #context: Context;
  readonly #group: string;
  readonly #member: Member;
  #waiting: { readonly commits: Map<OwnedPartition, Commit>; readonly done: Promise<void> } | undefined;
  #last: Promise<void> | undefined;

  constructor(context: Context, group: string, member: Member) {
    this.#context = context;
    this.#group = group;
    this.#member = member;
  }

  /** Resolves when the commits requested so far have succeeded or failed. Undefined if there are none. */
  get busy(): Promise<void> | undefined {
    return this.#last;
  }

  commit(requested: readonly Commit[]): Promise<void> {
    // A position can move into a recreated topic before the partition of the old one has been revoked.
    const commits = requested.filter(({ partition, position }) => position.topicId === partition.topicId);
    if (commits.length === 0) return Promise.resolve();
    this.#waiting ??= this.#enqueue();
    for (const commit of commits) this.#waiting.commits.set(commit.partition, commit);
    return this.#waiting.done;
  }

  #enqueue() {
    const commits = new Map<OwnedPartition, Commit>();
    const done = Promise.resolve(this.#last).then(() => {
      this.#waiting = undefined;
      return this.#send([...commits.values()]);
    });
    const forget = () => {
      if (this.#last === last) this.#last = undefined;
    };
    const last = done.then(forget, forget);
    this.#last = last;
    return { commits, done };
  }

  async #send(commits: readonly Commit[]): Promise<void> {
    const member = this.#member;
    const offsets = commits.map(wireOffset);
    try {
      await member.withRetries(() => {
        const commitOffsets = { groupId: this.#group, memberId: member.id, memberEpoch: member.epoch, offsets };
        return member.request({ commitOffsets }, 'commitOffsets');
      });
    } catch (error) {
      throw member.hasEnded ? commitFailed(toMillraceError(error).reason) : error;
    }
    for (const commit of commits) commit.confirm();
    const committed = commits.map(({ partition: { topic, partition }, position }) => ({ topic, partition, ...position }));
    this.#context.observe('group.commit', { group: this.#group, offsets: committed });
  }
}

export function wireOffset({ partition: { topic, partition }, position }: Commit) {
  return { topic, partition, position: wirePosition(position) };
}
