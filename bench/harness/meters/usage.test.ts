import { expect, test } from 'vitest';
import { usageRows } from '../../report/usage-rows.js';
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

test('reports kernel thread time separately when it was measured', () => {
  expect(usageNumbers('ours', [runOf({}, { kernelSeconds: 1 })], 'million', () => 1)).toMatchObject({
    ours_process_per_million: [4],
    ours_kernel_per_million: [1],
  });
});

test('prints one row per variant, Millrace first, and none for measurements without servers', () => {
  const numbers = {
    ...{ redis_process_per_million: 9, redis_switches_per_million: 12_345, redis_resident_mib: 800 },
    ...{ ours_process_per_gb: 1.234, ours_kernel_per_gb: 0.5, ours_switches_per_gb: 70, ours_resident_mib: 99.94 },
    ...{ ours_client_per_gb: 2, ours_client_share_of_a_core: 0.25, ours_mb_per_s: 5 },
  };
  expect(usageRows(numbers).slice(1)).toEqual([
    ['Millrace, per GB', '1.23', '0.500', '70.0', '99.9', '2.00', '0.250'],
    ['Redis, per million', '9.00', '-', '12345', '800', '-', '-'],
  ]);
  expect(usageRows({ ours_process_per_gb: 1, bare_process_per_gb: 2 })).toEqual([]);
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
