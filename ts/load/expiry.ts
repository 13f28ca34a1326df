// Decides which missing records a topic's retention or compaction was allowed to remove. Every bound errs towards "allowed", so
// that a correct cluster is never accused of loss.
//
// read-back.ts uses two checks. `RetentionCheck` bounds the log start offset. Say `retention.ms` is 60 s, and 1,000 records had
// been sent 59 s ago; the missing second allows for clock skew. If the log now starts at offset 1,200, then 200 records were
// deleted too early. `LastRecords` checks that compaction has kept the last record of every key.

import { firstCursor, type SequenceCounts, sequenceId, valueLayout } from './records.js';
import { readsOneKey, type Workload } from './workload.js';

export type Configs = Readonly<Record<string, string>>;

/** How far a broker's clock may be ahead of the clock that stamps the records. */
const clockSkewMs = 1_000;
const historyLengthMax = 100;
/** The most bytes that a record in a batch of its own takes besides its value. A request's headers include a topic name. */
const overheads = { record: 96, compression: 64, request: 512 };

/** A limit is infinite if it is off or unknown. */
export function limitsOf(configs: Configs) {
  const policy = configs['cleanup.policy'] ?? 'delete';
  const limit = (name: string) =>
    policy.includes('delete') && Number(configs[name]) >= 0 ? Number(configs[name]) : Number.POSITIVE_INFINITY;
  return { ageMs: limit('retention.ms') - clockSkewMs, size: limit('retention.bytes'), isCompacted: policy.includes('compact') };
}

export interface RetentionPlan {
  readonly workload: Workload;
  /** The topics' configs at the start of the run. */
  readonly configs: Configs;
  readonly valueSizeMax: number;
  /** The time since the start of the run. */
  readonly nowMs: () => number;
}

/** Follows one partition's log start offset, and counts the offsets that were deleted before retention was due. */
export class RetentionCheck {
  prematureCount = 0;
  configs: Configs;
  readonly #plan: RetentionPlan;
  readonly #readConfigs: () => Promise<ReadonlyMap<string, string>>;
  /** How many records had been sent at some times, oldest first. It reaches back by `retention.ms`. */
  #history: { readonly ms: number; readonly sentCount: number }[] = [];
  #start = 0;

  constructor(plan: RetentionPlan, readConfigs: () => Promise<ReadonlyMap<string, string>>) {
    this.#plan = plan;
    this.#readConfigs = readConfigs;
    this.configs = plan.configs;
  }

  /** `sentCount` was taken at `ms` or later. */
  addSent(ms: number, sentCount: number): void {
    const { ageMs } = limitsOf(this.configs);
    if (ms - (this.#history.at(-1)?.ms ?? 0) < ageMs / historyLengthMax) return;
    this.#history = [...this.#history.filter((entry) => entry.ms >= ms - ageMs), { ms, sentCount }];
  }

  /** Judges a log start offset that was just read. `extraCount` offsets hold transaction markers or repeated replies. */
  async addStart(start: number, end: number, extraCount = 0): Promise<void> {
    const prematureCount = () => Math.max(0, start - Math.max(this.#start, this.#startMax(end, extraCount)));
    if (prematureCount() > 0) await this.refreshConfigs();
    this.prematureCount += prematureCount();
    this.#start = Math.max(this.#start, start);
  }

  /** An operator may change the configs during the run. */
  async refreshConfigs(): Promise<void> {
    this.configs = { ...this.configs, ...Object.fromEntries(await this.#readConfigs().catch(() => [])) };
  }

  /** Retention deletes only records that are older than `retention.ms`, or that have `retention.bytes` after them. */
  #startMax(end: number, extraCount: number): number {
    const { workload, valueSizeMax, nowMs } = this.#plan;
    const { ageMs, size } = limitsOf(this.configs);
    const oldMs = nowMs() - ageMs;
    const oldCount = oldMs < 0 ? 0 : (this.#history.find(({ ms }) => ms >= oldMs)?.sentCount ?? end) + extraCount;
    const recordSize = valueSizeMax + overheads[workload.delivery === 'request' ? 'request' : 'record'];
    // Compression makes random bytes slightly larger.
    const storedSize = workload.compression ? recordSize * 1.01 + overheads.compression : recordSize;
    return Math.max(oldCount, end - Math.floor(size / storedSize));
  }
}

/**
 * Finds the keys of one partition whose last record is missing, which compaction cannot explain. Each producer numbers its
 * records, which form a sequence, and cycles through the keys, so a record's number gives its key. With 3 keys and 10
 * acknowledged records, numbers 7 to 9 are the last of their keys. Producers have no common order, so the last record of any of
 * them will do.
 */
export class LastRecords {
  readonly missingKeys = new Set<number>();
  /** Record `n` of a sequence has the key at `first + n` in the cycle `keys`. */
  readonly #sequences = new Map<number, { keys: readonly number[]; first: number; lastFrom: number }>();

  /** `keys` are those of the partition, in ascending order. */
  constructor(workload: Workload, topic: number, partition: number, keys: readonly number[], { acknowledged }: SequenceCounts) {
    const lanes = readsOneKey(workload.delivery) ? keys.map((key) => ({ lane: key, keys: [key] })) : [{ lane: partition, keys }];
    for (let producer = 0; producer < workload.producers && keys.length > 0; producer++) {
      for (const { lane, keys } of lanes) {
        const id = sequenceId(workload, topic, producer, lane);
        const count = acknowledged[id] ?? 0;
        const first = keys.findLastIndex((key) => key <= firstCursor(workload, producer)) + 1;
        // Requests and replies are stored in any order.
        this.#sequences.set(id, { keys, first, lastFrom: workload.delivery === 'request' ? 0 : count - keys.length });
        for (let number = 0; number < Math.min(count, keys.length); number++)
          this.missingKeys.add(keys[(first + number) % keys.length] as number);
      }
    }
  }

  /** Takes the value at `from` of `view`, which is one of the run's records. */
  add(view: DataView, from: number): void {
    const sequence = this.#sequences.get(view.getUint32(from + valueLayout.sequenceId, true));
    const number = view.getFloat64(from + valueLayout.number, true);
    if (sequence !== undefined && number >= sequence.lastFrom)
      this.missingKeys.delete(sequence.keys[(sequence.first + number) % sequence.keys.length] as number);
  }
}
