import { expect, test } from 'vitest';
import { judge } from '../harness/goals.js';
import type { Machine } from '../harness/machine.js';
import { type Fields, type Measurement, parseMeasurement } from '../harness/measurement.js';
import { type Measured, resultsOf, serializeResults } from '../report/results.js';
import { schemaErrorOf } from '../report/results-file.js';
import { GiB, type Plan, planFor } from './plan.js';
import { doubtsOf, type QualifiedProfile, type Report, reportText, withoutNames } from './report.js';

const { cases } = planFor([{ path: '/mnt/secret', device: 1, freeSize: 1000 * GiB }], 8, false) as Plan;
const quiet = { seconds: 1, stealShare: 0, otherProcessesShare: 0 };

const machine: Machine = {
  ...{ date: '2027-01-08T00:00:00Z', commit: 'abc123', cores: 8, processor: 'EPYC', memoryGib: 32, kernel: '7.3', node: '26' },
  ...{ loadBefore: 0, loadAfter: 0, stealShare: 0 },
  filesystem: { type: 'xfs', device: '/dev/mapper/secret-data', options: 'rw,context=secret' },
};

function rowOf(index: number, fields: Fields, changes: Partial<Measured> = {}): readonly Measured[] {
  return cases.slice(index, index + 1).flatMap((run) => {
    const line = JSON.stringify({ scenario: run.scenario.name, case: run.case, coresAwake: run.coresAwake[0], ...fields });
    return judge(run, [parseMeasurement(line) as Measurement]).map((row) => ({ ...row, conditions: quiet, ...changes }));
  });
}

function reportOf(rows: readonly Measured[], warnings: readonly string[] = [], commit = machine.commit): Report {
  const answer = { sustains: '5 records/s.', limit: 'The drive.', changes: ['Add drives.'] };
  const measured = { coresCount: 8, memorySize: 32 * GiB, answer, checks: [], loads: [], warnings };
  const profile: QualifiedProfile = { name: 'box', about: '', isVerified: true, settings: { shards: 7 }, measured };
  const setup = { partitions: 14, kafka: { heapGib: 4, ioThreads: 8, networkThreads: 3 }, runSeconds: 20, runSizeMax: GiB };
  return { profile, setup, kafkaVersion: '4.3.1', results: withoutNames(resultsOf(rows, { ...machine, commit }, false)) };
}

const produced = {
  ...{ ours_cpu_per_million: [0.9, 1, 1.1], buffered_cpu_per_million: [3, 3, 3], kafka_cpu_per_million: [2, 2, 2] },
  ...{ ours_krecords_per_s: [900], buffered_krecords_per_s: [600], kafka_krecords_per_s: [300] },
  ...{ ours_busiest_client_thread: [0.95], buffered_busiest_client_thread: [0.5], kafka_busiest_client_thread: [0.5] },
};

test('an undisturbed run is verified, leads with CPU per record, and says where the client was the bottleneck', () => {
  const consumed = { ours_cpu_per_gb: [0.25], kafka_cpu_per_gb: [0.5], ours_mb_per_s: [2048], kafka_mb_per_s: [1024] };
  const text = reportText(reportOf([...rowOf(0, produced), ...rowOf(3, consumed)]));
  expect(text).toContain('**Verified:**');
  expect(
    text
      .split('\n')
      .filter((line) => /^\| (Produce|Consume)/.test(line))
      .slice(0, 6),
  ).toEqual([
    '| Produce 100 B | 1.00 ±10% | 2.00 ±0% | 0.500 ±10% |',
    '| Produce 100 B, not synced | 3.00 ±0% | 2.00 ±0% | 1.50 ±0% |',
    '| Consume 1 KiB | 0.256 | 0.512 | 0.500 |',
    '| Produce 100 B | 900 | 300 | 3.00 | **yes, with Millrace** |',
    '| Produce 100 B, not synced | 600 | 300 | 2.00 | no |',
    '| Consume 1 KiB | 2000 | 1000 | 2.00 | no |',
  ]);
});

test('failed and skipped cases stay in the tables, and neither file repeats their errors or the mount', () => {
  const misses = ['ended with 1: EIO at /mnt/secret/x on secret.example:9092'];
  const report = reportOf([
    ...rowOf(0, produced, { verdict: 'failed', misses }),
    ...rowOf(1, produced, { verdict: 'failed', misses: ['spawn /opt/secret/node ENOENT'] }),
    ...rowOf(2, { unavailable: 'no Kafka: cannot read /opt/secret' }),
  ]);
  const [text, json] = [reportText(report), serializeResults(report.results)];
  expect(text).toContain('**Not verified.**');
  expect(text).toContain('| Produce 100 B | failed (ended with 1) | - | - |');
  expect(text).toContain('| Produce 1 KiB | failed (an error) | - | - |');
  expect(text).toContain('| Consume 100 B | skipped (Kafka was not available) | - | - |');
  expect(text + json).not.toContain('secret');
  expect(schemaErrorOf('results', JSON.parse(json))).toBeUndefined();
});

test('a warning of millrace qualify, other load during a case, and uncommitted changes each prevent verification', () => {
  const disturbed = rowOf(0, produced, { conditions: { ...quiet, otherProcessesShare: 0.2 } });
  expect(doubtsOf(reportOf(disturbed, ['This was a quick run.'], 'abc123 with changes'))).toEqual([
    'This was a quick run.',
    'kafka-produce/100 B: other load used 20 % of the machine.',
    'The code that ran is not that of a commit.',
  ]);
});
