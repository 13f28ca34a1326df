import type { WatermarkedTopic } from '../contract.js';

// A repartition topic mixes the records of tasks that run at different speeds, so its highest timestamp says nothing about the
// slowest task. A watermark does: it is the stream time up to which the windows after that topic may close.
//
// Invariant: a record that is within the grace period in its own input partition never becomes late because of how tasks were
// scheduled. A watermark W therefore applies at offset N of a repartition partition only if, for every task that writes the
// topic:
//
//   1. Below N is all that the task wrote up to a record with a timestamp of at least W, or all that it wrote for the input
//      that existed when a record with such a timestamp had already been seen. The second case covers idle tasks.
//   2. If the task itself reads repartition topics, their watermarks had reached W by then.
//
// Both follow from the order of three steps: tasks report progress after their output is stored, an instance reads the reports,
// and only then does it look up the end offsets. An outdated report is still true, so it can only delay a watermark.

type ByTopic = Readonly<Record<string, number>>;

/** What a task reports with a commit. */
export interface Progress {
  /** The next offset to process in each source topic. */
  readonly offsets: ByTopic;
  /**
   * The highest timestamp that it has written to each watermarked topic since it started, but at most the lowest timestamp of its
   * unfinished `mapAsync` calls.
   */
  readonly written: ByTopic;
  /** For each watermarked topic that it reads: the watermark that it has applied. */
  readonly watermarks: ByTopic;
  /**
   * For the same topics, the highest timestamp that its windows have seen. A watermark beyond that would close no more of them.
   */
  readonly awaited: ByTopic;
}

/** End offsets (Kafka's high watermarks, not this file's watermarks), by topic and partition. */
export type EndOffsets = ReadonlyMap<string, ReadonlyMap<number, number>>;

/**
 * A point that a writing task must reach. Once it has, it has processed all input that existed when event time `time` was
 * seen.
 */
interface Target {
  readonly time: number;
  readonly ends: EndOffsets;
  /**
   * The highest watermarks that any writer had applied. A writer with a lower one may not have forwarded its final results
   * yet.
   */
  readonly watermarks: ByTopic;
}

const highest = (reports: readonly Progress[], field: keyof Progress, topic: string) =>
  reports.reduce((time, report) => Math.max(time, report[field][topic] ?? -1), -1);

/** Computes the watermark of one topic. It does no I/O. */
export class WatermarkTracker {
  readonly spec: WatermarkedTopic;
  /** This topic, and the watermarked topics that its records can reach. */
  readonly #downstream: Set<string>;
  readonly #watermarkedSources: readonly string[];
  /**
   * The state of each writing task, by partition. A target stays until it is reached, since a busy task never reaches the
   * latest end.
   */
  readonly #writers = new Map<number, { target: Target; reachedTime: number }>();

  constructor(spec: WatermarkedTopic, all: readonly WatermarkedTopic[]) {
    this.spec = spec;
    this.#watermarkedSources = spec.sources.filter((source) => all.some(({ topic }) => topic === source));
    this.#downstream = new Set([spec.topic]);
    for (const known of this.#downstream)
      for (const { topic, sources } of all) if (sources.includes(known)) this.#downstream.add(topic);
  }

  /**
   * Returns the watermark that applies at the topic's end offsets, or -1. `ends` must have been looked up after `reports` were
   * read. `reportOf` finds the report of a writing task among them.
   */
  update(reports: readonly Progress[], reportOf: (partition: number) => Progress | undefined, ends: EndOffsets): number {
    const { topic, sources } = this.spec;
    const awaited = [...this.#downstream].map((each) => highest(reports, 'awaited', each));
    const current: Target = {
      time: Math.max(highest(reports, 'written', topic), highest(reports, 'watermarks', topic), ...awaited),
      ends,
      watermarks: Object.fromEntries(this.#watermarkedSources.map((source) => [source, highest(reports, 'watermarks', source)])),
    };
    const partitions = new Set(sources.flatMap((source) => [...(ends.get(source)?.keys() ?? [])]));
    return Math.min(...[...partitions].map((partition) => this.#timeOf(partition, reportOf(partition), current)));
  }

  #timeOf(partition: number, report: Progress | undefined, current: Target): number {
    if (report === undefined) return -1;
    const { topic, sources } = this.spec;
    const read = (source: string) => current.ends.get(source)?.has(partition);
    const watermarked = this.#watermarkedSources.filter(read);
    const applied = (source: string) => report.watermarks[source] ?? -1;
    const hasReached = ({ ends, watermarks }: Target) =>
      sources.filter(read).every((source) => (report.offsets[source] ?? -1) >= (ends.get(source)?.get(partition) ?? 0)) &&
      // A restarted task begins again with no watermark, so the target's watermarks from before a restart may never be reached.
      // The current ones count if they are lower.
      watermarked.every((source) => applied(source) >= Math.min(watermarks[source] ?? -1, current.watermarks[source] ?? -1));
    const writer = this.#writers.getOrInsertComputed(partition, () => ({ target: current, reachedTime: -1 }));
    for (const target of [writer.target, current].filter(hasReached)) {
      writer.reachedTime = Math.max(writer.reachedTime, target.time);
      writer.target = current;
    }
    return Math.min(Math.max(report.written[topic] ?? -1, writer.reachedTime), ...watermarked.map(applied));
  }
}

const pendingMax = 1024;

/** The watermark of one partition, and the later ones that wait for its task to reach their offsets. */
export class PartitionWatermark {
  time = -1;
  #pending: { readonly offset: number; readonly time: number }[] = [];

  add(offset: number, time: number): void {
    if (time <= (this.#pending.at(-1) ?? this).time) return;
    // To bound memory, drop every second waiting watermark. That only closes their windows later.
    if (this.#pending.length === pendingMax) this.#pending = this.#pending.filter((_, index) => index % 2 === 0);
    this.#pending.push({ offset, time });
  }

  /** Takes the next offset to process, and returns whether `time` has risen. */
  advance(position: number): boolean {
    const before = this.time;
    for (let next = this.#pending[0]; next !== undefined && next.offset <= position; next = this.#pending[0]) {
      this.time = next.time;
      this.#pending.shift();
    }
    return this.time > before;
  }
}
