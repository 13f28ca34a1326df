/** Counts by workload and counter name. */
export type Counts = Readonly<Record<string, Readonly<Record<string, number>>>>;

export interface Outcome {
  readonly workload: string;
  readonly count: string;
  readonly kept: number | undefined;
  readonly now: number | undefined;
  readonly verdict: 'as kept' | 'GREW' | 'fell' | 'NOT KEPT' | 'GONE';
}

interface Slack {
  /** Relative tolerance, as a share of the baseline value. */
  readonly share: number;
  readonly absolute: number;
}

/**
 * Byte counts are determined by the formats alone. Call counts also depend on timers and on how many completions one
 * wake-up finds.
 */
const bytes: Slack = { share: 0.02, absolute: 0.01 };
const calls: Slack = { share: 0.15, absolute: 0.1 };
/** In KiB. An idle thread allocates about 20 KiB per second, and hundreds of KiB once when it first runs new code. */
const heap: Slack = { share: 0.15, absolute: 1 };
/**
 * Applies to calls and KiB. One extra allocation per batch is detected. Less than that can come from timers, which make
 * about 60 calls per second, when a workload runs longer.
 */
const native: Slack = { share: 0, absolute: 0.9 };
/** Allocations that Node itself makes on each JavaScript wake-up. The number of wake-ups varies by `calls.share`. */
const allocationsPerWake = 40;
/**
 * The slack of the counts per megabyte, with `absolute` per round of the workload. Scheduling decides whether the replies of
 * three other shards wake a thread once or three times, so a round with 4 thread wake-ups may also have 6. A wake-up for each of
 * 8 partitions makes that at least 7, and on two shards 5 instead of 2. A round that falls back to JavaScript adds at least one
 * JavaScript wake-up and 10 crossings. System calls vary most, because each I/O completion may take its own poll.
 */
const perRound: Readonly<Record<string, Slack>> = {
  crossings_per_mb: { share: 0.35, absolute: 3 },
  javascript_wakes_per_mb: { share: 0.5, absolute: 0.5 },
  thread_wakes_per_mb: { share: 0.5, absolute: 0.5 },
  system_calls_per_mb: { share: 0.6, absolute: 4 },
};

/**
 * Compares every count in either set. A new or missing count fails like an increase, so that a mistake cannot silently
 * disable a check.
 */
export function compareCounts(kept: Counts, now: Counts): readonly Outcome[] {
  const workloads = [...new Set([...Object.keys(kept), ...Object.keys(now)])];
  return workloads.flatMap((workload) => {
    const [before, after] = [kept[workload] ?? {}, now[workload] ?? {}];
    const names = [...new Set([...Object.keys(before), ...Object.keys(after)])];
    return names.map((count) => ({
      workload,
      count,
      kept: before[count],
      now: after[count],
      verdict: verdictOf(before[count], after[count], slackOf(count, before)),
    }));
  });
}

function slackOf(count: string, kept: Counts[string]): Slack {
  const slack = perRound[count];
  if (slack !== undefined) return { ...slack, absolute: slack.absolute * (kept['rounds_per_mb'] ?? 0) };
  if (count === 'native_allocations_per_batch') {
    const wakes = kept['wakes_per_batch'] ?? 0;
    return { ...native, absolute: native.absolute + wakes * calls.share * allocationsPerWake };
  }
  if (count.startsWith('heap_')) return heap;
  if (count.startsWith('native_')) return native;
  return count.endsWith('_per_byte') ? bytes : calls;
}

function verdictOf(kept: number | undefined, now: number | undefined, { share, absolute }: Slack): Outcome['verdict'] {
  if (kept === undefined) return 'NOT KEPT';
  if (now === undefined || !Number.isFinite(now)) return 'GONE';
  if (now > kept * (1 + share) + absolute) return 'GREW';
  return now < kept * (1 - share) - absolute ? 'fell' : 'as kept';
}

export function isFailure({ verdict }: Outcome): boolean {
  return verdict !== 'as kept' && verdict !== 'fell';
}
