import type { TopicId } from '@millrace/protocol/ids';
import type { Offset } from '@millrace/protocol/offset';
import type { CommittedOffset } from '../../../model/groups/group-requests.js';

type RareFields = Pick<CommittedOffset, 'metadata' | 'topicId' | 'expiresAtMs'>;

const rowLength = 4;
const noEpoch = Number.NEGATIVE_INFINITY;

/** A group's committed offsets in one topic, in 32 bytes each, because most groups of an old cluster are abandoned. */
export class TopicOffsets {
  /** For each partition in order: its index, offset, leader epoch and commit time. V8 stores such an array as doubles. */
  readonly #rows: number[] = [];
  readonly #usual: RareFields;
  /** By partition. Absent until an offset differs from `#usual`. */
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

  /** Where the partition's row is, or would be inserted. */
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
