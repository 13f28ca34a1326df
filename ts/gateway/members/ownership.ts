import type { TopicId } from '@millrace/protocol/ids';
import type { NamedPartitions, TopicPartitions } from '../../model/groups/group-members.js';

/** The update that is pushed to a client when its member's partitions or epoch change. */
export interface MemberAssignment {
  readonly memberEpoch: number;
  /** Counts the member's assignments, from 1. */
  readonly sequence: number;
  readonly topics: readonly NamedPartitions[];
}

/** Partitions that one assignment took away. */
interface Revocation {
  readonly sequence: number;
  readonly startedMs: number;
  readonly topics: readonly TopicPartitions[];
}

/** A member's ownership on its way from one connection to another. */
export interface MovedMember {
  readonly latest: MemberAssignment;
  readonly revocations: readonly Omit<Revocation, 'startedMs'>[];
}

/**
 * Tracks the partitions that a client may still be processing: those of its latest assignment, and those that were revoked
 * but not acknowledged. The client acknowledges by sequence number and not by listing its partitions, because such a list
 * would also lack the partitions of an assignment that is still on its way.
 */
export class Ownership {
  #latest: MemberAssignment = { memberEpoch: 0, sequence: 0, topics: [] };
  /** Oldest first. */
  #revocations: readonly Revocation[] = [];

  constructor(moved?: MovedMember, startedMs = 0) {
    if (moved === undefined) return;
    this.#latest = moved.latest;
    this.#revocations = moved.revocations.map((revocation) => ({ ...revocation, startedMs }));
  }

  get moved(): MovedMember {
    return { latest: this.#latest, revocations: this.#revocations };
  }

  get latest(): MemberAssignment {
    return this.#latest;
  }

  /** When the oldest unacknowledged revocation was sent, or infinity if there is none. */
  get revokingSinceMs(): number {
    return this.#revocations[0]?.startedMs ?? Number.POSITIVE_INFINITY;
  }

  get owned(): readonly TopicPartitions[] {
    const all = [this.#latest, ...this.#revocations].flatMap<TopicPartitions>(({ topics }) => topics);
    return Array.from(byTopic(all), ([topicId, partitions]) => ({ topicId, partitions: [...partitions] }));
  }

  /** Applies a response of the coordinator. Returns true if `latest` has changed. */
  update(memberEpoch: number, assignment: readonly NamedPartitions[], nowMs: number): boolean {
    // A deleted topic has no name, and is revoked at once.
    const topics = assignment.filter(({ topic, partitions }) => topic !== '' && partitions.length > 0);
    const before = this.#latest;
    const revoked = without(before.topics, topics);
    if (memberEpoch === before.memberEpoch && revoked.length === 0 && without(topics, before.topics).length === 0) return false;
    const sequence = before.sequence + 1;
    this.#latest = { memberEpoch, sequence, topics };
    if (revoked.length > 0) this.#revocations = [...this.#revocations, { sequence, startedMs: nowMs, topics: revoked }];
    return true;
  }

  acknowledge(sequence: number): void {
    this.#revocations = this.#revocations.filter((revocation) => revocation.sequence > sequence);
  }
}

function byTopic(topics: readonly TopicPartitions[]): ReadonlyMap<TopicId, ReadonlySet<number>> {
  const merged = new Map<TopicId, Set<number>>();
  for (const { topicId, partitions } of topics) {
    const all = merged.getOrInsertComputed(topicId, () => new Set());
    for (const partition of partitions) all.add(partition);
  }
  return merged;
}

function without(topics: readonly TopicPartitions[], others: readonly TopicPartitions[]): readonly TopicPartitions[] {
  const excluded = byTopic(others);
  return topics
    .map(({ topicId, partitions }) => ({ topicId, partitions: partitions.filter((each) => !excluded.get(topicId)?.has(each)) }))
    .filter(({ partitions }) => partitions.length > 0);
}
