import { expect, it } from 'vitest';
import { brokerSettings } from '../../model/config/broker-config.js';
import { layout } from '../../rpc/ring/layout.js';
import { planMemory } from '../config/memory.js';
import { memoryOf, shardsOf } from './thread-plan.js';

const GiB = 2 ** 30;

it('the maximum number of shards equals the number of leases per ring', () => {
  expect(brokerSettings.shards.max).toBe(layout.leasesMax);
});

it.each([
  [1, 0.25, 1, 1 / 16],
  [2, 24, 1, 3],
  [8, 512, 7, 28],
  [32, 8, 31, 31 / 16],
  [32, 4, 16, 1],
  [32, 128, 31, 16],
  [192, 1024, 64, 128],
])('%d cores and %d GiB get %d shards and %d GiB', (coresCount, hostGiB, shards, memoryGiB) => {
  const [config, host] = [
    { data: 'data', shards: undefined, memory: undefined },
    { coresCount, memorySize: hostGiB * GiB },
  ];
  expect([shardsOf(config, host), memoryOf(config, host) / GiB]).toEqual([shards, memoryGiB]);
});

it.each([32, 50, 128, 1000])('with %d MiB for each of up to 48 threads, the rings take at most a quarter', (mebibytes) => {
  for (let threads = 1, each = mebibytes << 20; threads <= 48; threads++) {
    const { batchRing, replyRingCapacity, requestRingCapacity } = planMemory(threads * each, threads, threads);
    expect(batchRing.capacity + threads * (replyRingCapacity + requestRingCapacity)).toBeLessThanOrEqual(each / 4);
  }
});

it.each([
  [32, 4, 32],
  [32, 3, 30],
  [4, 2, 4],
  [2, 4, 4],
])('%d cores and %d drives get %d shards', (coresCount, length, shards) => {
  const data = Array.from({ length }, (_, index) => `drive-${index}`).join();
  expect(shardsOf({ data, shards: undefined, memory: undefined }, { coresCount, memorySize: 256 * GiB })).toBe(shards);
});

it('with 24 GiB and up to 32 cores, the rings keep over 256 MiB, and at most 64 MiB wait in each', () => {
  for (let coresCount = 1; coresCount <= 32; coresCount++) {
    const [config, host] = [
      { data: 'data', shards: undefined, memory: undefined },
      { coresCount, memorySize: 24 * GiB },
    ];
    const shards = shardsOf(config, host);
    const { capacity, cacheSize } = planMemory(memoryOf(config, host), shards, shards).batchRing;
    expect((shards * (capacity + cacheSize)) / 2).toBeGreaterThan(256 << 20);
    expect(capacity - cacheSize).toBeLessThanOrEqual(64 << 20);
  }
});
