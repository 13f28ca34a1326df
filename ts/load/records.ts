// The records of a load test, and the check for loss, duplicates and order.
//
// A "lane" is a partition, or a key if consumers filter by key. Each producer numbers its records from 0 in each lane, and these
// records form a "sequence". Say records 0 to 5 of a sequence were acknowledged, and a consumer has received 0, 1, 3 and 3. Then
// 2 is lost, 3 is duplicated, and 4 and 5 are undelivered so far. These are the check's "findings". A "table" shows only the
// latest record of one key, its "row", so it may skip records.
//
// A value begins with the fields below, in little-endian order. The payload follows: random bytes, or a line of a file.

import { randomFillSync } from 'node:crypto';
import { count, object, type TypeOf } from '../rpc/schema.js';
import { hasGroups, lanesCount, readsOneKey, type Workload } from './workload.js';

export const valueLayout = {
  /** A uint32 from `sequenceId`. */
  sequenceId: 0,
  /** A float64: the record's number in its sequence. */
  number: 4,
  /** A float64: the scheduled send time, in microseconds since the start of the run. */
  dueUs: 12,
  /** A byte: 0 during the warm-up, and 1 afterwards. */
  isMeasured: 20,
  payload: 24,
} as const;

export function sequenceId(workload: Workload, topic: number, producer: number, lane: number): number {
  return (topic * workload.producers + producer) * lanesCount(workload) + lane;
}

/** The key before a producer's first one, or its partition if records have no keys. */
export const firstCursor = ({ keys, partitions, producers }: Workload, producer: number) =>
  Math.floor((producer * (keys || partitions)) / producers);

export const keyText = (key: number) => `key-${key}`;

/** One value for each payload. Without payloads, about 256 KiB of random values, so that compressing batches gains nothing. */
export function valuesOf(size: number, payloads?: readonly string[]) {
  const values: Uint8Array[] =
    payloads?.map((payload) => Buffer.from(' '.repeat(valueLayout.payload) + payload)) ??
    Array.from({ length: Math.min(1024, Math.ceil(2 ** 18 / size)) }, () => randomFillSync(new Uint8Array(size)));
  return values.map((bytes) => ({ bytes, view: new DataView(bytes.buffer, bytes.byteOffset) }));
}

/**
 * What the check has found wrong, as counts of records. A fault in the log itself counts once. A fault in delivery counts once
 * for each subscription that saw it.
 */
export const findingsSchema = object({
  /** Acknowledged records that are missing from the log, or that a consumer skipped although the log has them. */
  lost: count,
  /** The number of acknowledged records that a consumer had not received when the load test stopped waiting for them. A table counts once if its row is not the latest. */
  undelivered: count,
  duplicated: count,
  /** Records that arrived after a later record of their sequence. */
  reordered: count,
  /** Records that this run did not write, or that the consumer had not subscribed to. */
  unexpected: count,
});

export type Findings = { -readonly [Kind in keyof TypeOf<typeof findingsSchema>]: number };

export const noFindings = (): Findings => ({ lost: 0, undelivered: 0, duplicated: 0, reordered: 0, unexpected: 0 });

/** More than the records that a share group can have in flight in one partition, each of which may leave a gap. */
const gapsMax = 10_000;

/** A set of integers that mostly arrive in ascending order from 0. It stores only the gaps below the highest. */
export class NumberSet {
  /** One more than the highest number in the set. */
  end = 0;
  /** The missing ranges as [from, end), in ascending order. */
  readonly #gaps: [number, number][] = [];
  /** Numbers in the oldest gaps, which were dropped to bound memory. If one arrives after all, it counts as repeated. */
  #forgottenCount = 0;

  add(number: number): 'ascending' | 'late' | 'repeated' {
    if (number >= this.end) {
      if (number > this.end) this.#insertGap(this.#gaps.length, [this.end, number]);
      this.end = number + 1;
      return 'ascending';
    }
    const index = this.#gaps.findLastIndex(([from]) => from <= number);
    const gap = this.#gaps[index];
    if (gap === undefined || number >= gap[1]) return 'repeated';
    const [from, end] = gap;
    if (number === from && number + 1 === end) this.#gaps.splice(index, 1);
    else if (number === from) gap[0]++;
    else gap[1] = number;
    if (number > from && number + 1 < end) this.#insertGap(index + 1, [number + 1, end]);
    return 'late';
  }

  /** How many numbers below `limit` are in gaps. */
  missingBelow(limit: number): number {
    return this.#gaps.reduce((sum, [from, end]) => sum + Math.max(0, Math.min(end, limit) - from), this.#forgottenCount);
  }

  /** One more than the highest number below `limit` that is not in the set. */
  missingEnd(limit: number): number {
    return limit > this.end ? limit : Math.min(limit, this.#gaps.findLast(([from]) => from < limit)?.[1] ?? 0);
  }

  get firstMissing(): number {
    return this.#gaps[0]?.[0] ?? this.end;
  }

  #insertGap(index: number, gap: [number, number]): void {
    this.#gaps.splice(index, 0, gap);
    const [from, end] = (this.#gaps.length > gapsMax && this.#gaps.shift()) || [0, 0];
    this.#forgottenCount += end - from;
  }
}

/** The part of a topic that one consumer must receive exactly once, or all members of one group together. */
export interface Subscription {
  readonly topic: number;
  readonly lanes: readonly number[];
}

/** Counts of records for each sequence, by sequence ID. */
export interface SequenceCounts {
  readonly sent: Float64Array;
  readonly acknowledged: Float64Array;
}

/** The log lacks `count` acknowledged records of the sequence `id`, all with numbers below `end`. */
export interface Removed {
  readonly id: number;
  readonly count: number;
  readonly end: number;
}

const examplesMax = 3;

/** Checks the records of one subscription, or of one partition's log. */
export class RecordCheck {
  readonly #workload: Workload;
  readonly #isLog: boolean;
  readonly #isOrdered: boolean;
  readonly #mayRedeliver: boolean;
  /** A server replies again to a request that is redelivered. */
  readonly #mayRepeat: boolean;
  readonly #received = new Map<number, NumberSet>();
  /** For a group, the delivered offsets of each partition. They tell a redelivery from a record that was stored twice. */
  readonly #offsets: NumberSet[] = [];
  readonly #findings = noFindings();
  readonly #examples: string[] = [];
  /** Set for a table, which may skip records: the record that it shows. */
  readonly #row: { id: number; number: number } | undefined;
  redeliveredCount = 0;

  constructor(workload: Workload, { topic, lanes }: Subscription, source: 'consumers' | 'log' | 'replies' = 'consumers') {
    this.#workload = workload;
    this.#isLog = source !== 'consumers';
    this.#mayRepeat = source === 'replies';
    this.#isOrdered = workload.delivery !== 'request' && (this.#isLog || workload.delivery !== 'queue');
    this.#row = !this.#isLog && workload.delivery === 'table' ? { id: -1, number: -1 } : undefined;
    this.#mayRedeliver = !this.#isLog && hasGroups(workload);
    for (let producer = 0; producer < workload.producers; producer++)
      for (const lane of lanes) this.#received.set(sequenceId(workload, topic, producer, lane), new NumberSet());
  }

  /** Checks the value at `from` to `end` of `view`. Returns whether this is the first delivery of one of the run's records. */
  add(view: DataView, from: number, end: number, partition: number, offset: number): boolean {
    if (this.#mayRedeliver) {
      this.#offsets[partition] ??= new NumberSet();
      if (this.#offsets[partition].add(offset) === 'repeated') {
        this.redeliveredCount++;
        return false;
      }
    }
    const { payloadFile, recordSize } = this.#workload;
    if (payloadFile === undefined ? end - from !== recordSize : end - from < valueLayout.payload)
      return this.#report('unexpected', partition, offset);
    const id = view.getUint32(from + valueLayout.sequenceId, true);
    const received = this.#received.get(id);
    const number = view.getFloat64(from + valueLayout.number, true);
    if (received === undefined || !Number.isSafeInteger(number) || number < 0)
      return this.#report('unexpected', partition, offset);
    if (this.#row !== undefined) {
      Object.assign(this.#row, { id, number });
      // A page that returns gets its row again.
      if (number < received.end) return number + 1 < received.end && this.#report('reordered', partition, offset);
      received.end = number + 1;
      return true;
    }
    const arrival = received.add(number);
    if (arrival === 'repeated') return !this.#mayRepeat && this.#report('duplicated', partition, offset);
    if (arrival === 'late' && this.#isOrdered) this.#report('reordered', partition, offset);
    return true;
  }

  /** Forgets the table's row. Call it when the table is opened again, because it then starts without one. */
  forgetRow(): void {
    Object.assign(this.#row ?? {}, { id: -1, number: -1 });
  }

  /**
   * Checks the row that a table shows at the end. Producers have no common order, so the last record of any of them is correct.
   */
  #rowResult({ id, number }: { id: number; number: number }, { sent, acknowledged }: SequenceCounts) {
    const isWritten = [...this.#received.keys()].some((each) => (acknowledged[each] ?? 0) > 0);
    const findings = { ...this.#findings };
    if (isWritten && number + 1 < (acknowledged[id] ?? 1)) findings.undelivered++;
    if (number >= (sent[id] ?? 0)) findings.unexpected++;
    return { findings, examples: this.#examples, expectedCount: Number(isWritten), missedCount: 0 };
  }

  /** The acknowledged records that have not been added. */
  missing({ acknowledged }: SequenceCounts): Removed[] {
    return [...this.#received].flatMap(([id, received]) => {
      const limit = acknowledged[id] ?? 0;
      const count = received.missingBelow(limit) + Math.max(0, limit - received.end);
      return count > 0 ? { id, count, end: received.missingEnd(limit) } : [];
    });
  }

  /**
   * The findings so far. Records that are still on their way count as undelivered. Records that were `removed` from the log count
   * as missed instead, and the read-back decides whether they are lost.
   */
  result({ sent, acknowledged }: SequenceCounts, removed?: ReadonlyMap<number, Removed>) {
    if (this.#row !== undefined) return this.#rowResult(this.#row, { sent, acknowledged });
    let expectedCount = 0;
    let missedCount = 0;
    const findings = { ...this.#findings };
    const examples = [...this.#examples];
    for (const [id, received] of this.#received) {
      const acknowledgedCount = acknowledged[id] ?? 0;
      const { count, end } = removed?.get(id) ?? { count: 0, end: 0 };
      const missedInGaps = Math.min(count, received.missingBelow(end));
      const missedAtEnd = Math.min(count - missedInGaps, Math.max(0, end - received.end));
      const skippedCount = received.missingBelow(acknowledgedCount) - missedInGaps;
      const missingCount = skippedCount + Math.max(0, acknowledgedCount - received.end) - missedAtEnd;
      missedCount += missedInGaps + missedAtEnd;
      // A log has been read to its end. A queue delivers in any order, so a gap may still be filled.
      const lostCount = this.#isLog ? missingCount : this.#isOrdered ? skippedCount : 0;
      expectedCount += acknowledgedCount;
      findings.lost += lostCount;
      findings.undelivered += missingCount - lostCount;
      if (received.end > (sent[id] ?? 0)) findings.unexpected++;
      if (lostCount > 0 && missedInGaps === 0 && examples.length < examplesMax)
        examples.push(`lost: record ${received.firstMissing} of ${this.#sequenceText(id)}`);
    }
    return { findings, examples, expectedCount, missedCount };
  }

  #sequenceText(id: number): string {
    const lanes = lanesCount(this.#workload);
    const lane = readsOneKey(this.#workload.delivery) ? `with ${keyText(id % lanes)}` : `in partition ${id % lanes}`;
    return `producer ${Math.floor(id / lanes)} ${lane}`;
  }

  #report(kind: keyof Findings, partition: number, offset: number): false {
    this.#findings[kind]++;
    if (this.#examples.length < examplesMax) this.#examples.push(`${kind}: offset ${offset} of partition ${partition}`);
    return false;
  }
}

/** Adds each count of `more` to the same count of `sums`. */
export function addCounts<Name extends string>(
  sums: Record<Name, number>,
  more: Readonly<Record<NoInfer<Name>, number>>,
): Record<Name, number> {
  for (const name of Object.keys(sums) as Name[]) sums[name] += more[name];
  return sums;
}

/** Adds up the results of several checks. */
export function addChecks(checks: readonly { findings: Findings; examples: readonly string[]; missedCount?: number }[]) {
  return {
    missedCount: checks.reduce((sum, { missedCount = 0 }) => sum + missedCount, 0),
    findings: checks.reduce((sums, { findings }) => addCounts(sums, findings), noFindings()),
    examples: checks.flatMap(({ examples }) => examples),
  };
}
