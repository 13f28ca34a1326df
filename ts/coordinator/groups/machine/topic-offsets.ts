// A compact map from partition to committed offset, for one consumer group and one topic. stored-group.ts has one for each topic
// of a group.
//
// A coordinator keeps all groups in memory, and most groups of an old cluster are abandoned, so the size of an offset matters.
// Instead of an object, each gets a row of four numbers (32 bytes) in one flat array. Offsets 70 and 95 in partitions 0 and 3,
// both committed in leader epoch 2 at time t, are `[0, 70, 2, t, 3, 95, 2, t]`. The other fields of a commit are nearly always
// the same, and are stored only where they differ.

import type { TopicId } from '@millrace/protocol/ids';
import type { Offset } from '@millrace/protocol/offset';
import type { CommittedOffset } from '../../../model/groups/group-requests.js';

type RareFields = Pick<CommittedOffset, 'metadata' | 'topicId' | 'expiresAtMs'>;

const rowLength = 4;
const noEpoch = Number.NEGATIVE_INFINITY;

/** A group's committed offsets in one topic, by partition. */
export class TopicOffsets {
  /** The rows, sorted by partition: partition, offset, leader epoch and commit time. V8 stores such an array as doubles. */
  readonly #rows: number[] = [];
  /** The other fields of every offset that has no entry in `#rare`. */
  readonly #usual: RareFields;
  /** The other fields of the offsets in which they differ from `#usual`, by partition. The map is created on first use. */
  #rare: Map<number, RareFields> | undefined;

  constructor(topicId: TopicId | undefined) {
    this.#usual = { metadata: '', topicId, expiresAtMs: undefined };
  }

  get size(): number {
    return this.#rows.length / rowLength;
  }

  get(partition: number): CommittedOffset | undefined {
    const at = this.#rowOf(partition);
    return this.#rows[at] === partition ? this.#read(at) : undefined;
  }

  set(
    partition: number,
    { offset, leaderEpoch = noEpoch, committedAtMs, metadata, topicId, expiresAtMs }: CommittedOffset,
  ): void {
    const at = this.#rowOf(partition);
    this.#rows.splice(at, this.#rows[at] === partition ? rowLength : 0, partition, offset, leaderEpoch, committedAtMs);
    if (metadata === '' && topicId === this.#usual.topicId && expiresAtMs === undefined) this.#rare?.delete(partition);
    else this.#rare = (this.#rare ?? new Map()).set(partition, { metadata, topicId, expiresAtMs });
  }

  delete(partition: number): void {
    const at = this.#rowOf(partition);
    if (this.#rows[at] === partition) this.#rows.splice(at, rowLength);
    this.#rare?.delete(partition);
  }

  keys(): readonly number[] {
    return this.#rows.filter((_, at) => at % rowLength === 0);
  }

  *[Symbol.iterator](): Generator<readonly [number, CommittedOffset]> {
    for (let at = 0; at < this.#rows.length; at += rowLength) yield [this.#rows[at] as number, this.#read(at)];
  }

  #read(at: number): CommittedOffset {
    const rows = this.#rows;
    const { metadata, topicId, expiresAtMs } = this.#rare?.get(rows[at] as number) ?? this.#usual;
    const leaderEpoch = rows[at + 2] === noEpoch ? undefined : rows[at + 2];
    return { offset: rows[at + 1] as Offset, leaderEpoch, metadata, topicId, committedAtMs: rows[at + 3] as number, expiresAtMs };
  }

  /** Returns the index in `#rows` at which the partition's row starts, or would be inserted. */
  #rowOf(partition: number): number {
    let low = 0;
    for (let high = this.size; low < high;) {
      const middle = (low + high) >>> 1;
      if ((this.#rows[middle * rowLength] as number) < partition) low = middle + 1;
      else high = middle;
    }
    return low * rowLength;
  }
}
