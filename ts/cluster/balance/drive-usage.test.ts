import { expect, test } from 'vitest';
import { type DriveLoad, evenOutDrives } from './drive-usage.js';

const GiB = 2 ** 30;

/** All sizes are in GiB. */
function drive(path: string, totalSize: number, sizes: readonly number[], headroom = totalSize): DriveLoad {
  const movable = sizes.toSorted((a, b) => a - b).map((size, partition) => ({ topic: path, partition, size: size * GiB }));
  const size = movable.reduce((sum, replica) => sum + replica.size, 0);
  return {
    path,
    totalSize: totalSize * GiB,
    freeSize: totalSize * GiB - size,
    headroomSize: headroom * GiB,
    size,
    count: sizes.length,
    movable,
  };
}

const repeat = (count: number, size: number) => new Array<number>(count).fill(size);

function outcome(...drives: DriveLoad[]) {
  const movesCount = [...evenOutDrives(drives)].length;
  return { movesCount, sizes: drives.map(({ size }) => size / GiB), counts: drives.map(({ count }) => count) };
}

test('a new drive gets its share of the bytes, and no replica moves between the old drives', () => {
  const planned = outcome(drive('a', 100, repeat(6, 2)), drive('b', 100, repeat(6, 2)), drive('c', 100, []));
  expect(planned).toEqual({ movesCount: 4, sizes: [8, 8, 8], counts: [4, 4, 4] });
});

test('a drive of three times the size gets three times the bytes, although the counts then differ', () => {
  expect(outcome(drive('a', 100, repeat(8, 1)), drive('b', 300, []))).toMatchObject({ sizes: [2, 6], counts: [2, 6] });
});

test('empty replicas even out the counts once the bytes are even', () => {
  expect(outcome(drive('a', 100, [5, ...repeat(4, 0)]), drive('b', 100, [5]))).toEqual({
    movesCount: 2,
    sizes: [5, 5],
    counts: [3, 3],
  });
});

test('a replica stays if moving it would only swap the imbalance', () => {
  expect(outcome(drive('a', 100, [50]), drive('b', 100, [])).movesCount).toBe(0);
});

test('a drive gets no more than its headroom, and a full one gets nothing', () => {
  expect(outcome(drive('a', 100, repeat(9, 2)), drive('b', 100, [], 3), drive('c', 100, [], -1)).sizes).toEqual([16, 2, 0]);
});

test('a drive that another program has filled gives up as many replicas as it must, including empty ones', () => {
  const filled = (sizes: readonly number[]) => ({ ...drive('a', 100, sizes, -1), freeSize: GiB });
  expect(outcome(filled([0, 0, 0.01]), drive('b', 100, [0, 0, 0.01], 95)).counts).toEqual([0, 6]);
  expect(outcome(filled(repeat(8, 5)), drive('b', 100, repeat(8, 5), 55)).counts).toEqual([5, 11]);
});
