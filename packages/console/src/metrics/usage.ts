import type { PartitionUsage as ReportedUsage } from '@millrace/client';
import { type CounterSample, rateBetween } from '@millrace/common/metrics/rates';

// Computes the record counts, sizes and rates that the console shows for a topic. The node reports only offsets and sizes, so
// rates come from two successive polls: a high watermark that moves from 1000 to 1500 in 2 s is 250 records per second. The
// monitors in ../live pass each result back in as `before`.

/** A partition's usage as reported by the node. */
type PartitionUsage = Omit<ReportedUsage, 'followers'>;

export interface UsageRow extends PartitionUsage {
  /** High watermark minus log start offset. A compacted log holds fewer records than this. */
  readonly records: number;
  /** Records appended per second. Undefined until there are two samples. */
  readonly recordRate: number | undefined;
}

/** A snapshot of a topic's usage, with its growth rates since the previous snapshot. */
export interface Usage {
  readonly topicId: string;
  readonly atMs: number;
  readonly partitions: readonly UsageRow[];
  readonly records: number;
  readonly size: number;
  readonly recordRate: number | undefined;
  /** Growth in bytes per second. Undefined for the first sample, and when retention or a change of partitions hides it. */
  readonly sizeRate: number | undefined;
}

export function usageOf(before: Usage | undefined, topicId: string, partitions: readonly PartitionUsage[], atMs: number): Usage {
  // Ignore the previous snapshot if the topic was recreated.
  const previous = before?.topicId === topicId ? before : undefined;
  const earlier = new Map(previous?.partitions.map((row) => [row.partition, row]));
  const rows = partitions.map((row) => {
    const { partition, logStartOffset, highWatermark } = row;
    const recordRate = rateBetween(sampleOf(previous, earlier.get(partition)?.highWatermark), { atMs, value: highWatermark });
    return { ...row, records: highWatermark - logStartOffset, recordRate };
  });
  const size = sum(rows.map((row) => row.size));
  // A partition is missing from a snapshot while it has no leader.
  const isComparable = previous !== undefined && size >= previous.size && rows.length === previous.partitions.length;
  return {
    topicId,
    atMs,
    partitions: rows,
    records: sum(rows.map((row) => row.records)),
    size,
    recordRate: previous === undefined ? undefined : sum(rows.map((row) => row.recordRate ?? 0)),
    sizeRate: isComparable ? rateBetween(sampleOf(previous, previous.size), { atMs, value: size }) : undefined,
  };
}

function sampleOf(previous: Usage | undefined, value: number | undefined): CounterSample | undefined {
  return previous === undefined || value === undefined ? undefined : { atMs: previous.atMs, value };
}

function sum(values: readonly number[]): number {
  return values.reduce((all, value) => all + value, 0);
}
