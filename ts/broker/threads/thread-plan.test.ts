import { expect, it } from 'vitest';
import { brokerSettings } from '../../model/config/broker-config.js';
import { layout } from '../../rpc/ring/layout.js';
import { memoryMin, planMemory, threadsMax } from '../config/memory.js';
import { defaultShardsCount } from './thread-plan.js';

const GiB = 2 ** 30;

it('the maximum number of shards equals the number of leases per ring', () => {
  expect(brokerSettings.shards.max).toBe(layout.leasesMax);
});

it('limits the default thread count so that the rings fit in a quarter of the memory', () => {
  expect(defaultShardsCount(2, 2 * GiB)).toBe(1);
  expect(defaultShardsCount(8, 2 * GiB)).toBe(7);
  expect(defaultShardsCount(64, 2 * GiB)).toBe(12);
  expect(defaultShardsCount(64, 64 * 2 ** 20)).toBe(2);
  expect(defaultShardsCount(64, 64 * GiB)).toBe(32);
  for (const memory of [64 * 2 ** 20, GiB, 2 * GiB, 64 * GiB]) {
    const threads = threadsMax(memory);
    const { batchRingCapacity, replyRingCapacity, requestRingCapacity } = planMemory(memory, threads, threads);
    expect(threads ** 2 * (batchRingCapacity + replyRingCapacity + requestRingCapacity)).toBeLessThanOrEqual(memory / 4 + 1);
    expect(memoryMin(threads)).toBeLessThanOrEqual(memory);
    expect(memoryMin(threads + 1)).toBeGreaterThan(memory);
  }
});
