import { expect, test } from 'vitest';
import type { LoadResult } from '../../load/result.js';
import { row } from '../doctor/format.js';
import { answerOf } from './qualify.js';

function resultsWith({ resource = '', share = 1, machineBusy = 0.5, threadBusy = 0.5, dashboardRate = 5000 }) {
  const result = (label: string, target: number, rate: number) => ({
    label,
    rate,
    workload: { rate: target, recordSize: 1024 },
    records: { unsent: 0 },
    latency: { acknowledgement: { p99Ms: 1.5 } },
    generators: [{ machineBusy, threadBusy }],
    nodes: [{ nodeId: 1, bottleneck: label === 'throughput' && resource ? { resource, share } : undefined }],
  });
  const results = [result('steady', 1000, 1000), result('throughput', 0, 500_000), result('dashboard', 5000, dashboardRate)];
  return results as unknown as LoadResult[];
}

test('the answer has the throughput, the latency at a low rate, and the loads that were not sustained', () => {
  expect(answerOf(resultsWith({}), [], []).sustains).toMatch(/^500,000 records\/s of 1 KiB \(512 MB\/s\).* within 1.50 ms\.$/);
  expect(answerOf(resultsWith({ dashboardRate: 3000 }), [], []).sustains).toMatch(/did not keep up .*: dashboard\.$/);
});

test.each([
  [{ resource: 'disk' }, /^The drive/, /faster drive/],
  [{ resource: 'data-thread', threadBusy: 1 }, /data thread/, /--shards/],
  [{ resource: 'disk', machineBusy: 1 }, /^The cores/, /add cores/],
  [{ threadBusy: 1 }, /^The test's clients/, /other machines/],
  [{ resource: 'disk', share: 0.1 }, /^Unknown/, /other machines/],
])('with %j, the limit is %s', (load, limit, change) => {
  expect(answerOf(resultsWith(load), [], [])).toMatchObject({
    limit: expect.stringMatching(limit),
    changes: [expect.stringMatching(change)],
  });
});

test('a reason to repeat the run comes before the other changes, and checks that passed are left out', () => {
  const checks = [row('kernel', '6.8'), row('open files', '1024', 'warn', 'raise the limit')];
  expect(answerOf(resultsWith({ resource: 'memory' }), checks, ['Stop the other programs.']).changes).toEqual([
    'Stop the other programs.',
    expect.stringContaining('--memory'),
    'open files: raise the limit',
  ]);
});
