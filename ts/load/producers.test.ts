import { BatchWriter } from '@millrace/protocol/records/batch-writer';
import { expect, test } from 'vitest';
import { beatMs, Producers } from './producers.js';
import { defaultWorkload, type Workload } from './workload.js';

const newBatch = (size: number) => new BatchWriter(Buffer.allocUnsafe(size));

/** Runs one producer on a simulated clock, in steps of 1 ms. The cluster acknowledges in the next step, unless it is frozen. */
function simulate(
  changes: Partial<Workload>,
  isFrozen: (ms: number) => boolean = () => false,
  isPaused = (_ms: number) => false,
) {
  const workload = { ...defaultWorkload, rate: 1000, warmupSeconds: 1, durationSeconds: 10, recordSize: 100, ...changes };
  const pending: (() => void)[] = [];
  const perPartition = new Map<number, number>();
  let [ms, inFlightSize, inFlightSizeMax] = [0, 0, 0];
  const send = (partition: number, { count, size }: { count: number; size: number }, onAcknowledged: () => void) => {
    perPartition.set(partition, (perPartition.get(partition) ?? 0) + count);
    inFlightSize += size;
    inFlightSizeMax = Math.max(inFlightSizeMax, inFlightSize);
    pending.push(() => {
      inFlightSize -= size;
      onAcknowledged();
    });
  };
  const producers = new Producers(workload, [{ topic: 0, producer: 0, writer: { newBatch, send } }], 1, () => ms * 1000);
  for (; ms < 20_000; ms++) {
    if (isPaused(ms)) continue;
    if (ms % beatMs === 0) producers.beatsCount++;
    if (!isFrozen(ms)) for (const acknowledge of pending.splice(0)) acknowledge();
    producers.write();
  }
  const percentileMs = (percentile: number) => Math.round(producers.acknowledgement.getValueAtPercentile(percentile) / 1000);
  return { producers, percentileMs, perPartition, inFlightSizeMax };
}

test('the warm-up is sent but not measured, and the partitions get equal shares', () => {
  const { producers, percentileMs, perPartition } = simulate({});
  expect(producers).toMatchObject({ sentCount: 11_000, acknowledgedCount: 11_000, unsentCount: 0, measuredRate: 1000 });
  expect([producers.acknowledgement.totalCount, percentileMs(100)]).toEqual([10_000, 1]);
  expect([...perPartition.values()]).toEqual(Array(8).fill(1375));
});

test('a freeze of 1 s in 10 s delays a tenth of the records, also those that had to wait for the buffer', () => {
  const { producers, percentileMs, inFlightSizeMax } = simulate({ recordSize: 50_000 }, (ms) => ms >= 5000 && ms < 6000);
  expect(inFlightSizeMax).toBeLessThan(33 * 2 ** 20);
  expect(producers.acknowledgement.totalCount).toBe(10_000);
  expect(percentileMs(89)).toBe(1);
  expect(percentileMs(95) / 500).toBeCloseTo(1, 1);
  expect(percentileMs(99) / 900).toBeCloseTo(1, 1);
  // The cluster caused the wait, so it is not blamed on the generator.
  expect(producers.sendDelay.maxValue).toBeLessThan(1100);
});

test('records that a frozen cluster leaves no room for are counted as unsent', () => {
  const { producers } = simulate({ recordSize: 50_000 }, (ms) => ms >= 10_000);
  expect(producers.isWriting).toBe(false);
  expect(producers.unsentCount).toBeGreaterThan(300);
  expect(producers.sentCount + producers.unsentCount).toBe(11_000);
});

test.each([0, 1000])('with the rate %i, writing ends at the size limit, and the warm-up uses at most a quarter of it', (rate) => {
  const { producers } = simulate({ rate, recordSize: 20_000, sizeMax: 80e6, warmupSeconds: 5 });
  expect(producers.acknowledgedCount).toBe(4000);
  expect(producers.acknowledgement.totalCount).toBeGreaterThanOrEqual(3000);
  expect(producers.acknowledgement.totalCount).toBeLessThan(4000);
});

test('late acknowledgements of the warm-up do not lift the rate above its target', () => {
  expect(simulate({ durationSeconds: 2 }, (ms) => ms < 1100).producers.measuredRate).toBe(1000);
});

test('without a rate, a run that sends all its records before the first acknowledgement counts until the last', () => {
  const { producers } = simulate({ rate: 0, recordSize: 1000, sizeMax: 1e6, warmupSeconds: 0 }, (ms) => ms < 500);
  expect(producers).toMatchObject({ measuredSeconds: 0.5, measuredRate: 2000 });
});

test('waits of a second or more are stalls, longest first, including one that never ends', () => {
  const isFrozen = (ms: number) => (ms > 1000 && ms < 1500) || (ms > 3000 && ms < 5000) || ms > 9000;
  expect(simulate({}, isFrozen).producers.stalls()).toEqual([
    { fromSecond: 9, seconds: expect.closeTo(11) },
    { fromSecond: 3, seconds: expect.closeTo(2) },
  ]);
});

test('only the part of a wait after the warm-up can be a stall', () => {
  expect(simulate({}, (ms) => ms < 1500).producers.stalls()).toEqual([]);
  expect(simulate({}, (ms) => ms < 3000).producers.stalls()).toEqual([{ fromSecond: 1, seconds: 2 }]);
});

test('neither a pause of the generator nor an idle partition is a stall', () => {
  expect(simulate({}, undefined, (ms) => ms > 3000 && ms < 6000).producers.stalls()).toEqual([]);
  expect(simulate({ rate: 1 }).producers.stalls()).toEqual([]);
});

test('a ramp warms up at its first rate and then rises linearly, and counts what it could not send', () => {
  const { producers } = simulate({ rampFrom: 200 });
  expect([producers.sentCount, producers.acknowledgement.totalCount]).toEqual([6200, 6000]);
  const frozen = simulate({ rampFrom: 200, recordSize: 20_000 }, (ms) => ms > 6000).producers;
  expect([frozen.acknowledgedCount, frozen.sentCount + frozen.unsentCount]).toEqual([2200, 6200]);
});
