import { expect, test } from 'vitest';
import { type ResourceUsage, unmeteredVariants, usageNumbers } from './usage.js';

const runOf = (server: Partial<ResourceUsage['server']>, more: Partial<ResourceUsage> = {}): ResourceUsage => ({
  server: { cpuSeconds: 4, switches: 3000, residentKib: 2048, ...server },
  client: { cpuSeconds: 1, wallSeconds: 2 },
  ...more,
});

test('reports server and client usage per run and per unit of work', () => {
  const runs = [runOf({}), runOf({ cpuSeconds: 6, residentKib: 4096 })];
  expect(usageNumbers('kafka', runs, 'gb', () => 2)).toEqual({
    kafka_process_per_gb: [2, 3],
    kafka_switches_per_gb: [1500, 1500],
    kafka_resident_mib: [2, 4],
    kafka_client_per_gb: [0.5, 0.5],
    kafka_client_share_of_a_core: [0.5, 0.5],
  });
});

test('detects compared variants that lack server usage metrics', () => {
  const headline = { ours: 'ours_mb_per_s', peer: 'kafka_mb_per_s', unit: 'MB/s' };
  const rates = { ours_mb_per_s: 2, kafka_mb_per_s: 1 };
  expect(unmeteredVariants(headline, rates)).toEqual(['ours', 'kafka']);
  expect(unmeteredVariants(headline, { ...rates, ours_switches_per_gb: 1 })).toEqual(['kafka']);
  // Without the peer there is no comparison.
  expect(unmeteredVariants(headline, { ours_mb_per_s: 2 })).toEqual([]);
  expect(unmeteredVariants({ ours: 'ours_mb_per_s', unit: 'MB/s' }, rates)).toEqual([]);
});
