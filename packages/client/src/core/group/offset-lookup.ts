import type { IsolationOption } from '../consumer/isolation.js';
import { listOffsets } from '../consumer/lookups.js';
import type { Position, StartPosition } from '../consumer/positions.js';
import type { Context } from '../context.js';
import { ProtocolError } from '../errors.js';
import { fetchStableOffsets } from './offsets.js';
import type { OwnedPartition } from './owned-partition.js';

const fetchTimeoutMs = 30_000;

/** Looks up the offsets of a member's partitions, with one request per topic at most. */
export class OffsetLookup {
  readonly #context: Context;
  readonly #group: string;
  readonly #isolation: IsolationOption;

  constructor(context: Context, group: string, isolation: IsolationOption) {
    this.#context = context;
    this.#group = group;
    this.#isolation = isolation;
  }

  /** The group's committed offsets, once no open transaction has one of them. Partitions without one are left out. */
  async committed(partitions: readonly OwnedPartition[]): Promise<ReadonlyMap<OwnedPartition, Position>> {
    const found = new Map<OwnedPartition, Position>();
    if (partitions.length === 0) return found;
    const topics = byTopic(partitions).map(([topic, list]) => ({ topic, partitions: numbersOf(list) }));
    const committed = await fetchStableOffsets(this.#context, fetchTimeoutMs, this.#group, topics);
    for (const owned of partitions) {
      const position = committed.get(owned.topic)?.get(owned.partition);
      // Kafka clients may commit without a topic id.
      if (position !== undefined) found.set(owned, { ...position, topicId: position.topicId ?? owned.topicId });
    }
    return found;
  }

  /** Resolves `from` in each partition. If that fails in some, it reports the others and then throws. */
  async resolve(
    partitions: readonly OwnedPartition[],
    from: StartPosition,
    onOffset: (partition: OwnedPartition, offset: number) => void,
  ): Promise<void> {
    const lookups = byTopic(partitions).map(async ([topic, list]) => {
      const listed = await listOffsets(this.#context, topic, from, numbersOf(list), this.#isolation);
      const offsets = new Map(listed.flatMap(({ partition, offset, error }) => (error ? [] : [[partition, offset]])));
      for (const owned of list) {
        const offset = offsets.get(owned.partition);
        if (offset !== undefined) onOffset(owned, offset);
      }
      if (list.some(({ partition }) => !offsets.has(partition)))
        throw (
          listed.find(({ error }) => error)?.error ?? new ProtocolError('unexpected-reply', `an offset of ${topic} is missing`)
        );
    });
    for (const result of await Promise.allSettled(lookups)) if (result.status === 'rejected') throw result.reason;
  }
}

const numbersOf = (partitions: readonly OwnedPartition[]) => partitions.map(({ partition }) => partition);

export function byTopic(partitions: readonly OwnedPartition[]): readonly (readonly [string, readonly OwnedPartition[]])[] {
  return [...Map.groupBy(partitions, ({ topic }) => topic)];
}
