// Reads a run's partitions again after the last acknowledgement. Live consumers cannot prove that nothing was lost, because a
// cluster can deliver a record and then lose it, for example when a node returns with older data.
//
// Records are recognized by their numbers (see records.ts), so it does not matter if later records reuse the offsets of lost ones.
// Retention and compaction also remove records, but each leaves an empty offset behind. On a topic whose configs allow that, as
// many missing records count as expired as there are such offsets. The rest are lost.

import { messageOf } from '@millrace/common/result';
import { partitionOfKey } from '@millrace/protocol/records/murmur2';
import type { Driver, OnRecord } from './driver.js';
import { addCounts, keyText, noFindings, RecordCheck, type SequenceCounts } from './records.js';
import { lanesCount, type Workload } from './workload.js';

export interface ReadBackPlan {
  readonly workload: Workload;
  readonly topics: readonly string[];
  /** This thread's partitions, numbered across all topics. */
  readonly partitions: readonly number[];
  /** Taken before the read-back begins, so that every acknowledged record is below its partition's end. */
  readonly counts: SequenceCounts;
  /** The age of the run's oldest record. */
  readonly ageMs: () => number;
}

type Log = Pick<Driver, 'offsetAt' | 'fetch' | 'topicConfigs'>;

/** Partitions that a thread reads at once. Each has one fetch of about 1 MiB in flight. */
const partitionsMax = 16;
const examplesMax = 3;

/** One thread's part of the read-back. */
export class ReadBack {
  /** A partition adds to `found`, `expired` and the findings only once it has been read to its end. */
  readonly state = {
    isDone: false,
    counts: { read: 0, found: 0, expired: 0 },
    findings: noFindings(),
    examples: [] as string[],
    problem: undefined as string | undefined,
  };
  readonly #log: Log;
  readonly #plan: ReadBackPlan;
  /** The lanes of each partition. */
  readonly #lanes: number[][];

  constructor(log: Log, plan: ReadBackPlan) {
    const { delivery, partitions } = plan.workload;
    this.#log = log;
    this.#plan = plan;
    this.#lanes = Array.from({ length: partitions }, () => []);
    for (let lane = 0; lane < lanesCount(plan.workload); lane++)
      this.#lanes[delivery === 'filtered' ? partitionOfKey(Buffer.from(keyText(lane)), partitions) : lane]?.push(lane);
  }

  async run(): Promise<void> {
    const { workload, topics, partitions } = this.#plan;
    const remaining = partitions.values();
    const checkRemaining = async () => {
      for (const index of remaining) {
        const [topic, partition] = [Math.floor(index / workload.partitions), index % workload.partitions];
        await this.#check(topic, partition).catch((error: unknown) => {
          this.state.problem ??= `${topics[topic]}-${partition}: ${messageOf(error)}`;
        });
      }
    };
    await Promise.all(Array.from({ length: partitionsMax }, checkRemaining));
    this.state.isDone = true;
  }

  async #check(topic: number, partition: number): Promise<void> {
    const { workload, topics, counts } = this.#plan;
    const { state } = this;
    const name = topics[topic] as string;
    const check = new RecordCheck(workload, { topic, lanes: this.#lanes[partition] ?? [] }, 'log');
    const empty = await this.#read(name, partition, check);
    const { findings, examples, expectedCount } = check.result(counts);
    const expired = findings.lost === 0 ? 0 : Math.min(findings.lost, await this.#expiredMax(name, empty));
    if (expired > 0 && workload.isTransactional)
      throw new Error('expired records cannot be told from lost ones, because transaction markers leave empty offsets too');
    const lost = findings.lost - expired;
    addCounts(state.counts, { read: 0, found: expectedCount - findings.lost, expired });
    addCounts(state.findings, { ...findings, lost });
    // The first missing record may be an expired one.
    const certain = examples.filter((example) => expired === 0 || !example.startsWith('lost'));
    state.examples = [...state.examples, ...certain].slice(0, examplesMax);
  }

  /** Reads up to the high watermark. Returns how many offsets had no record, and how many of them were below the log start. */
  async #read(topic: string, partition: number, check: RecordCheck) {
    const end = await this.#log.offsetAt(topic, 'end', partition);
    const empty = { count: end, deletedCount: 0 };
    let view: DataView | undefined;
    const onRecord: OnRecord = (bytes, from, until, _partition, offset) => {
      if (view?.buffer !== bytes.buffer) view = new DataView(bytes.buffer);
      check.add(view, bytes.byteOffset + from, bytes.byteOffset + until, partition, offset);
      if (offset < end) empty.count--;
      this.state.counts.read++;
    };
    for (let offset = 0; offset < end; ) {
      let next = await this.#log.fetch(topic, partition, offset, onRecord);
      if (next === undefined) {
        next = await this.#log.offsetAt(topic, 'beginning', partition);
        if (next <= offset) throw new Error(`the log was truncated below offset ${offset} while it was read`);
        empty.deletedCount += next - offset;
      }
      offset = next;
    }
    return empty;
  }

  /** The number of records that the topic's retention or compaction can have removed. */
  async #expiredMax(topic: string, empty: { count: number; deletedCount: number }): Promise<number> {
    if (empty.count === 0) return 0;
    const effective = await this.#log.topicConfigs(topic).catch(() => []);
    const configs = { ...this.#plan.workload.topicConfigs, ...Object.fromEntries(effective) };
    if (configs['cleanup.policy']?.includes('compact')) return empty.count;
    const retentionMs = Number(configs['retention.ms']);
    const hasRetention = Number(configs['retention.bytes']) >= 0 || (retentionMs >= 0 && retentionMs <= this.#plan.ageMs());
    return hasRetention ? empty.deletedCount : 0;
  }
}
