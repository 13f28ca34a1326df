import type { Client, Position } from '@millrace/client';
import { type RecordRow, type Row, rowOf } from '../tail/row.js';
import { RowBuffer } from '../tail/row-buffer.js';
import { messageOf } from './loaded.js';

/** Limits for the existing records that a live view starts with. They are divided evenly among the partitions with records. */
const countMax = 200;
const sizeMax = 16 * 1024 * 1024;
const concurrencyMax = 4;

/**
 * Reads the last records before `ends`, where the live consumer starts, and merges the partitions by timestamp. A partition
 * that cannot be read yields a notice instead.
 */
export async function readNewestRows(
  client: Client,
  topic: string,
  ends: ReadonlyMap<number, Position>,
  signal: AbortSignal,
): Promise<readonly Row[]> {
  const ranges = (await client.admin.listOffsets(topic, 'beginning'))
    .map(({ partition, offset }) => ({ partition, start: offset, end: ends.get(partition)?.offset ?? 0 }))
    .filter(({ start, end }) => start >= 0 && start < end)
    .slice(0, countMax);
  const limits = { countMax: Math.floor(countMax / ranges.length), sizeMax: sizeMax / ranges.length };
  const partitions: RecordRow[][] = [];
  const notices: Row[] = [];
  const pending = ranges.values();
  const readPending = async () => {
    for (const { partition, start, end } of pending) {
      const rows = new RowBuffer(limits);
      const from = { offset: Math.max(start, end - limits.countMax) };
      try {
        for await (const record of client.read({ topic, partition, from, endOffset: end, signal })) rows.push(rowOf(record));
      } catch (error) {
        notices.push({
          kind: 'event',
          partition,
          text: `Failed to read the newest records of partition ${partition}: ${messageOf(error)}`,
        });
      }
      partitions.push(rows.toArray().filter((row) => row.kind === 'record'));
    }
  };
  await Promise.all(Array.from({ length: concurrencyMax }, readPending));
  return [...mergeByTime(partitions), ...notices];
}

/** Merges the partitions by timestamp. Each stays in offset order, even if its timestamps go backwards. */
export function mergeByTime<T extends { readonly timestamp: number }>(partitions: readonly (readonly T[])[]): readonly T[] {
  const keyed = partitions.flatMap((rows) => {
    let time = Number.NEGATIVE_INFINITY;
    return rows.map((row) => {
      time = Math.max(time, row.timestamp);
      return { row, time };
    });
  });
  return keyed.sort((a, b) => a.time - b.time).map(({ row }) => row);
}
