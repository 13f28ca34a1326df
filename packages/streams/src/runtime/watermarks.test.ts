import { expect, test } from 'vitest';
import type { WatermarkedTopic } from '../contract.js';
import { Topology, tumbling } from '../index.js';
import { PartitionWatermark, type Progress, WatermarkTracker } from './watermarks.js';

const first: WatermarkedTopic = { topic: 'first', writer: 0, sources: ['in'] };
const second: WatermarkedTopic = { topic: 'second', writer: 1, sources: ['first'] };

/** Returns a function that takes the ends of the source topic, then the writers' reports by partition, then any others. */
function track(spec: WatermarkedTopic) {
  const tracker = new WatermarkTracker(spec, [first, second]);
  return (ends: number[], ...parts: Partial<Progress>[]) => {
    const reports = parts.map((part) => ({ offsets: {}, written: {}, watermarks: {}, awaited: {}, ...part }));
    return tracker.update(reports, (index) => reports[index], new Map([[spec.sources[0] as string, new Map(ends.entries())]]));
  };
}

const input = (offset: number, time: number) => ({ offsets: { in: offset }, written: { first: time } });
const middle = (offset: number, time: number, watermark: number) => ({
  offsets: { first: offset },
  written: { second: time },
  watermarks: { first: watermark },
});

test('the watermark follows the slowest task with a backlog, and ignores an empty partition', () => {
  const update = track(first);
  expect(update([9, 9, 0], input(9, 900))).toBe(-1);
  expect(update([9, 9, 0], input(9, 900), input(2, 200), input(0, -1))).toBe(200);
  expect(update([9, 9, 0], input(9, 900), input(9, 850), input(0, -1))).toBe(900);
});

test('a task that was idle holds the watermark as soon as its partition has records, without a new report', () => {
  const update = track(first);
  expect(update([1, 1], input(1, 100), input(1, 90))).toBe(100);
  expect(update([9, 9], input(9, 900), input(1, 90))).toBe(100);
});

test('a busy task that writes nothing does not stall the watermark', () => {
  const update = track(first);
  expect(update([1, 5], input(1, 100), input(3, -1))).toBe(-1);
  expect(update([2, 9], input(2, 200), input(6, -1))).toBe(100);
});

test('idle tasks let the watermark rise to the time that any later window waits for', () => {
  expect(track(first)([1], input(1, -1), { awaited: { second: 500 } })).toBe(500);
  expect(track(second)([1], middle(1, 10, 500), { awaited: { first: 500 } })).toBe(10);
});

test('in a chain, a task without a backlog passes on no more than its own watermark', () => {
  expect(track(second)([5, 5], middle(5, 900, 200), middle(5, 800, 200))).toBe(200);
});

test('in a chain, a task that has closed fewer windows than another does not count as idle', () => {
  const update = track(second);
  expect(update([5, 5], middle(5, 700, 900), middle(5, 100, 300))).toBe(100);
  expect(update([5, 5], middle(5, 700, 900), middle(5, 100, 900))).toBe(700);
});

test('a watermark applies only from its offset on, also when many are waiting', () => {
  const watermark = new PartitionWatermark();
  for (let offset = 1; offset <= 5000; offset++) watermark.add(offset, offset);
  watermark.add(5000, 7);
  for (let position = 0; position <= 5000; position++) {
    watermark.advance(position);
    if (watermark.time > position) expect.unreachable(`the watermark is ${watermark.time} at offset ${position}`);
  }
  expect(watermark.time).toBe(5000);
});

test('only repartition topics that lead to windows have watermarks, and a task may feed itself', () => {
  const topology = new Topology();
  const stream = topology.stream('in');
  stream.groupBy(String).count();
  stream
    .groupByKey()
    .windowedBy(tumbling({ sizeMs: 1 }))
    .count();
  expect(topology.compile('app').watermarkedTopics).toEqual([]);
  stream.repartition({ name: 'a' }).repartition({ name: 'b' }).join(stream, String, { withinMs: 1 });
  expect(topology.compile('app').watermarkedTopics.map(({ topic, sources }) => [topic, sources])).toEqual([
    ['app-b-repartition', ['app-a-repartition']],
    ['app-a-repartition', ['in']],
  ]);
});
