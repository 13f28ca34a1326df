// Reads a run's partitions again after the last acknowledgement. Live consumers cannot prove that nothing was lost, because a
// cluster can deliver a record and then lose it, for example when a node returns with older data.
//
// Records are recognized by their numbers (see records.ts), so it does not matter if later records reuse the offsets of lost
// ones. A missing record is expired if it has left an empty offset behind, and retention or compaction was allowed to remove it
// (see expiry.ts). The rest are lost.

import { messageOf } from '@millrace/common/result';
import { partitionOfKey } from '@millrace/protocol/records/murmur2';
import type { Driver, OnRecord } from './driver.js';
import { LastRecords, limitsOf, RetentionCheck, type RetentionPlan } from './expiry.js';
import { addCounts, keyText, noFindings, RecordCheck, type Removed, type SequenceCounts, sequenceId } from './records.js';
import { readsOneKey, replyTopicsOf } from './workload.js';

export interface ReadBackPlan extends RetentionPlan {
  readonly topics: readonly string[];
  /** This thread's partitions, numbered across all topics. It also reads the partitions with their replies. */
  readonly partitions: readonly number[];
}

type Log = Pick<Driver, 'offsetAt' | 'fetch' | 'topicConfigs'>;

interface PartitionLog {
  readonly name: string;
  readonly topic: number;
  readonly partition: number;
  readonly hasReplies: boolean;
  readonly keys: readonly number[];
  readonly lanes: readonly number[];
  readonly retention: RetentionCheck;
}

/** Partitions that a thread reads at once. Each has one fetch of about 1 MiB in flight. */
const partitionsMax = 16;
const examplesMax = 3;

export const noReadCounts = () => ({ read: 0, found: 0, expired: 0 });

const newState = () => ({
  isDone: false,
  counts: noReadCounts(),
  findings: noFindings(),
  examples: [] as string[],
  removed: [] as Removed[],
  problem: undefined as string | undefined,
});

/** One thread's part of the read-back. */
export class ReadBack {
  /** A partition adds to `found`, `expired` and the findings only once it has been read to its end. */
  state = newState();
  readonly #log: Log;
  readonly #plan: ReadBackPlan;
  readonly #partitions: readonly PartitionLog[];
  #isWatching = false;

  constructor(log: Log, plan: ReadBackPlan) {
    const { workload, topics } = plan;
    this.#log = log;
    this.#plan = plan;
    const keysByPartition = Array.from({ length: workload.partitions }, (): number[] => []);
    for (let key = 0; key < workload.keys; key++)
      keysByPartition[partitionOfKey(Buffer.from(keyText(key)), workload.partitions)]?.push(key);
    this.#partitions = plan.partitions.flatMap((index) => {
      const topic = Math.floor(index / workload.partitions);
      const partition = index % workload.partitions;
      const written = topics[topic] as string;
      const keys = keysByPartition[partition] ?? [];
      const lanes = readsOneKey(workload.delivery) ? keys : [partition];
      return [written, ...replyTopicsOf(workload, [written])].map((name) => {
        const retention = new RetentionCheck(plan, () => log.topicConfigs(name));
        return { name, topic, partition, hasReplies: name !== written, keys, lanes, retention };
      });
    });
  }

  /**
   * Checks the log start offsets during the run. Checking only at the end would miss a record that was deleted too early, because
   * by then it may be old enough for retention.
   */
  async watch(ms: number, counts: SequenceCounts): Promise<void> {
    for (const each of this.#partitions) each.retention.addSent(ms, this.#sentCount(each, counts));
    // The number of transaction markers and of repeated replies is known only at the end.
    if (this.#isWatching || this.#plan.workload.isTransactional) return;
    this.#isWatching = true;
    for (const { name, partition, retention } of this.#partitions.filter(({ hasReplies }) => !hasReplies)) {
      try {
        const start = await this.#log.offsetAt(name, 'beginning', partition);
        if (start > 0) await retention.addStart(start, await this.#log.offsetAt(name, 'end', partition));
      } catch {
        // The read-back reports a partition that stays unreadable.
        break;
      }
    }
    this.#isWatching = false;
  }

  /** `counts` are taken before the read-back begins, so that every acknowledged record is below its partition's end. */
  async run(counts: SequenceCounts): Promise<void> {
    const state = newState();
    this.state = state;
    const remaining = this.#partitions.values();
    const checkRemaining = async () => {
      for (const each of remaining) {
        await this.#check(each, counts, state).catch((error: unknown) => {
          state.problem ??= `${each.name}-${each.partition}: ${messageOf(error)}`;
        });
      }
    };
    await Promise.all(Array.from({ length: partitionsMax }, checkRemaining));
    state.isDone = true;
  }

  #sentCount({ topic, lanes }: PartitionLog, { sent }: SequenceCounts): number {
    const { workload } = this.#plan;
    let count = 0;
    for (let producer = 0; producer < workload.producers; producer++)
      for (const lane of lanes) count += sent[sequenceId(workload, topic, producer, lane)] ?? 0;
    return count;
  }

  async #check(log: PartitionLog, counts: SequenceCounts, state: ReadBack['state']): Promise<void> {
    const { workload } = this.#plan;
    const { retention, hasReplies } = log;
    const check = new RecordCheck(workload, log, hasReplies ? 'replies' : 'log');
    const last = new LastRecords(workload, log.topic, log.partition, log.keys, counts);
    let view: DataView | undefined;
    const empty = await this.#read(log, counts, (bytes, from, end, partition, offset) => {
      if (view?.buffer !== bytes.buffer) view = new DataView(bytes.buffer);
      if (check.add(view, bytes.byteOffset + from, bytes.byteOffset + end, partition, offset))
        last.add(view, bytes.byteOffset + from);
      state.counts.read++;
    });
    const { findings, examples, expectedCount } = check.result(counts);
    if (!hasReplies) state.removed = state.removed.concat(check.missing(counts));

    if (findings.lost > 0) await retention.refreshConfigs();
    const supersededCount = limitsOf(retention.configs).isCompacted ? findings.lost - last.missingKeys.size : 0;
    const dueCount = Math.max(0, empty.deletedCount - retention.prematureCount);
    // Missing records count as expired only as far as there are empty offsets, and compaction or retention explains them.
    const expired = Math.min(findings.lost, empty.count, supersededCount + dueCount);
    const lost = findings.lost - expired;
    if (expired > 0 && workload.isTransactional)
      throw new Error('expired records cannot be told from lost ones, because transaction markers leave empty offsets too');
    if (lost > 0 && lost <= retention.prematureCount && retention.configs['retention.ms'] === undefined)
      throw new Error("records were deleted, and the topic's retention is unknown; allow the user describe-configs");
    addCounts(state.counts, { read: 0, found: expectedCount - findings.lost, expired });
    addCounts(state.findings, { ...findings, lost });
    // The first missing record may be an expired one.
    const certain = examples.filter((example) => expired === 0 || !example.startsWith('lost'));
    const named = certain.map((example) => (hasReplies ? `${example} of the replies` : example));
    state.examples = [...state.examples, ...named].slice(0, examplesMax);
  }

  /** Reads up to the high watermark. Returns how many offsets had no record, and how many of them were below the log start. */
  async #read(log: PartitionLog, counts: SequenceCounts, onRecord: OnRecord) {
    const { name, partition, retention } = log;
    const end = await this.#log.offsetAt(name, 'end', partition);
    const empty = { count: end, deletedCount: 0 };
    const onFetched: OnRecord = (bytes, from, until, _partition, offset) => {
      onRecord(bytes, from, until, partition, offset);
      if (offset < end) empty.count--;
    };
    for (let offset = 0; offset < end;) {
      let next = await this.#log.fetch(name, partition, offset, onFetched);
      if (next === undefined) {
        next = await this.#log.offsetAt(name, 'beginning', partition);
        if (next <= offset) throw new Error(`the log was truncated below offset ${offset} while it was read`);
        empty.deletedCount += next - offset;
        await retention.addStart(next, end, Math.max(0, end - this.#sentCount(log, counts)));
      }
      offset = next;
    }
    return empty;
  }
}
