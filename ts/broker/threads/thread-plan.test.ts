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
  [2, 24, 1, 2],
  [8, 512, 7, 2],
  [32, 8, 31, 31 / 16],
  [32, 4, 16, 1],
  [32, 128, 31, 7.75],
  [192, 1024, 64, 16],
])('%d cores and %d GiB get %d shards and %d GiB', (coresCount, hostGiB, shards, memoryGiB) => {
  const [config, host] = [
    { data: 'data', shards: undefined, memory: undefined },
    { coresCount, memorySize: hostGiB * GiB },
  ];
  expect([shardsOf(config, host), memoryOf(config, host) / GiB]).toEqual([shards, memoryGiB]);
});

it.each([32, 50, 128, 1000])('with %d MiB for each of up to 48 threads, the rings take at most a quarter', (mebibytes) => {
  for (let threads = 1, each = mebibytes << 20; threads <= 48; threads++) {
    const { batchRingCapacity, replyRingCapacity, requestRingCapacity } = planMemory(threads * each, threads, threads);
    expect(batchRingCapacity + threads * (replyRingCapacity + requestRingCapacity)).toBeLessThanOrEqual(each / 4);
  }
});
