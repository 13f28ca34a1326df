import { expect, test } from 'vitest';
import type { Measurements } from './measurements.js';
import { predict } from './predict.js';

const cores = [0, 1, 2, 3];

/** A machine whose disk and sockets are fast relative to its clients. */
const server: Measurements = {
  coresCount: 64,
  topology: { cores, physicalCores: cores, numaNodes: [{ node: 0, cores }], diskNode: undefined, nics: [] },
  memorySize: 2 ** 34,
  io: 'uring',
  syncs: [],
  writes: [{ kind: 'direct appends', io: 'uring', rate: 1000, cpu: 0.3 }],
  preallocation: undefined,
  backgroundLoad: 0,
  latencies: { journalWrites: [0.1], roundTrips: [0.2] },
  segmentWriteDepths: [],
  reads: [],
  roundTrip: { p50Us: 40, p99Us: 90 },
  copyRate: 6000,
  crcRate: 40_000,
  clientBatchUs: 400,
  codecs: [],
};

function predicted(found: Partial<Measurements>) {
  const [steady, ingest, catchUp] = predict({ ...server, ...found });
  if (steady === undefined || ingest === undefined || catchUp === undefined) throw new Error('expected three predictions');
  return { steady, ingest, catchUp };
}

test('with a fast disk the client is the bottleneck, and throughput scales with its speed', () => {
  const { ingest, catchUp } = predicted({});
  expect([ingest.limit, catchUp.limit]).toEqual(['client', 'client']);
  const quicker = predicted({ clientBatchUs: 200 });
  expect(quicker.ingest.rate).toBeCloseTo(2 * ingest.rate);
  expect(quicker.ingest.p99Ms).toBeCloseTo(ingest.p99Ms / 2);
});

test('steady latency is one journal write plus one round trip, with slow outliers showing at p99', () => {
  const before = predicted({}).steady;
  const journalWrites = [...Array.from({ length: 98 }, () => 5.1), 50, 50];
  const slow = predicted({ latencies: { journalWrites, roundTrips: [0.2] } }).steady;
  expect(slow.p50Ms - before.p50Ms).toBeCloseTo(5);
  expect(slow.p99Ms - before.p99Ms).toBeCloseTo(49.9);
  expect(slow.rate).toBe(1000);
});

test('a slow disk limits producers but not consumers', () => {
  const disk = { writes: [{ kind: 'direct appends', io: 'uring', rate: 52.4288, cpu: 0.3 }] } as const;
  const { ingest, catchUp } = predicted(disk);
  expect(ingest.limit).toBe('disk');
  expect(ingest.rate * 1024).toBeCloseTo(50 * 2 ** 20);
  expect(catchUp.limit).toBe('client');
});

test('on a single core, CPU is the bottleneck', () => {
  const one = { cores: [0], physicalCores: [0], numaNodes: [{ node: 0, cores: [0] }], diskNode: undefined, nics: [] };
  expect(predicted({ topology: one }).ingest.limit).toBe('CPU');
});

test('background load reduces the available cores, but to no less than half', () => {
  const two = { cores: [0, 1], physicalCores: [0, 1], numaNodes: [{ node: 0, cores: [0, 1] }], diskNode: undefined, nics: [] };
  const rate = (backgroundLoad: number) => predicted({ topology: two, backgroundLoad }).ingest.rate;
  expect(rate(1) / rate(0.9)).toBeCloseTo(1 / 1.1);
  expect(rate(1.9)).toBe(rate(1));
});
