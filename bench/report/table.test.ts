import { join } from 'node:path';
import { expect, test } from 'vitest';
import { judge } from '../harness/gate.js';
import type { Machine } from '../harness/machine.js';
import type { Measurement } from '../harness/measurement.js';
import { planCases } from '../harness/plan.js';
import { scenarios } from '../scenarios/table.js';
import { formatNumber, type Measured, resultsOf, serializeResults } from './results.js';
import { createValidator } from './results-file.js';
import { tableOf } from './table.js';

const measurement: Measurement = {
  scenario: 'many-partitions',
  case: '16',
  spinners: 'on',
  texts: { ack: 'stable media', sync: 'linked fdatasync' },
  numbers: { ours_mb_per_s: 412.4, bare_mb_per_s: 380, wall_ratio: 0.9, cpu_ratio: 1.456, amplification: 2.01, laps: 9 },
  laps: { ours_mb_per_s: [400, 412.4, 420] },
  latencies: { ours: { histogram: [[0.5, 3]], courses: [[[0, 0.5, 0.6, 0.6]]] } },
};

const machine: Machine = {
  date: '2026-01-01T00:00:00.000Z',
  commit: 'c',
  cores: 2,
  processor: 'p',
  memoryGib: 8,
  kernel: 'k',
  node: 'n',
  filesystem: { type: 'ext4', device: 'd', options: 'rw' },
  loadBefore: 0,
  loadAfter: 1,
  stolenShare: 0,
};

const taken = { seconds: 12, stolenShare: 0, othersShare: 0.1 };

function rows(of = measurement): readonly Measured[] {
  const runs = planCases(scenarios, { targets: [`${of.scenario}/${of.case}`], isQuick: false, spinners: 'both' });
  if (typeof runs === 'string') throw new Error(runs);
  return runs.flatMap((run) => judge(run, [of], false).map((row) => ({ ...row, taken })));
}

test('prints one aligned line per expected measurement, with the spread after each median', () => {
  const lines = tableOf(resultsOf(rows(), machine, false).figures).split('\n');
  const [head = ''] = lines;
  const lineOf = (start: string) => lines.find((line) => line.startsWith(start)) ?? expect.fail(start);
  const cellAt = (line: string, title: string) => line.slice(head.indexOf(title)).split(/ {2}/)[0];
  const on = lineOf('  16, spinners on');
  expect(['ours', 'beside', 'unit', 'wall', 'CPU', 'verdict'].map((title) => cellAt(on, title))).toEqual([
    '412 ±3%',
    '380',
    'MB/s',
    '0.90',
    '1.46',
    'missed',
  ]);
  expect(['ours', 'CPU', 'verdict'].map((title) => cellAt(lineOf('  16, spinners off'), title))).toEqual(['-', '-', 'absent']);
  expect(lines.join('\n')).toContain('cpu_ratio 1.456, at most 1.3');
});

test('prints the ack guarantees of both variants once above their lines, within the terminal width', () => {
  const { figures } = resultsOf(rows(), machine, false);
  const [, on = expect.fail()] = figures;
  const next = { ...on, case: '256' };
  const other = { ...on, texts: { ack: 'page cache', peer: 'Apache Kafka with many words behind it, '.repeat(5).trim() } };
  const table = tableOf([on, next, other]);
  expect(table.match(/^ {2}(ack|beside): .*/gm)).toEqual([
    '  ack: stable media, linked fdatasync',
    '  beside: bare loop, stable media',
    '  ack: page cache',
    expect.stringMatching(/^ {2}beside: Apache Kafka/),
  ]);
  expect(Math.max(...table.split('\n').map((line) => line.length))).toBeLessThanOrEqual(120);
});

test('reports counted system calls per unit of work', () => {
  const numbers = { ...measurement.numbers, ours_system_calls_per_batch: 1.5, kafka_system_calls_per_batch: 12 };
  const measured = rows().map((row) => ({ ...row, figure: { ...measurement, numbers } }));
  const { figures } = resultsOf(measured, machine, false);
  expect(figures[0]?.remarks).toContain('system calls a batch: 1.50 by Millrace and 12.0 by Apache Kafka');
});

test('lists server and client resource usage below a comparison, or warns that it is missing', () => {
  const numbers = { ours_cpu_per_gb: 0.4, kafka_cpu_per_gb: 2, cpu_ratio: 0.2, rate_ratio_unless_bound: 1 };
  const usage = { ours_process_per_gb: 0.4, ours_switches_per_gb: 900, ours_resident_mib: 240, ours_client_per_gb: 1.5 };
  const consumed = {
    ...measurement,
    scenario: 'kafka-consume',
    case: '1 KiB',
    spinners: 'none' as const,
    numbers: { ...numbers, ...usage },
  };
  const { figures } = resultsOf(rows(consumed), machine, false);
  expect(figures[0]?.remarks).toContain('NOT TOLD: what the server of Apache Kafka used');
  const lines = tableOf(figures).split('\n');
  expect(lines.at(-2)).toMatch(/^ +server CPU-s +kernel’s +switches +MiB +client CPU-s +of a core$/);
  expect(lines.at(-1)).toMatch(/^ {6}Millrace, a GB +0\.400 +- +900 +240 +1\.50 +-$/);
});

test('the results contain every number, including those not in the table, and rows for missing measurements', () => {
  const { figures, ...rest } = resultsOf(rows(), machine, false);
  expect(rest).toMatchObject({ formatVersion: 2, isQuick: false, machine: { commit: 'c' } });
  expect(figures).toHaveLength(2);
  expect(figures[0]).toMatchObject({ spinners: 'off', verdict: 'absent', numbers: {}, taken });
  expect(figures[1]).toMatchObject({ numbers: { cpu_ratio: 1.456 }, texts: { ack: 'stable media' }, verdict: 'missed' });
  expect(figures[1]?.targets).toContainEqual({ metric: 'amplification', bound: 'at most', value: 2.2 });
});

test('the written file matches the schema and keeps each number array on one line', () => {
  const text = serializeResults(resultsOf(rows(), machine, false));
  const check = createValidator(join(import.meta.dirname, 'results.schema.json'));
  expect(check(JSON.parse(text))).toBeUndefined();
  expect(text).toContain('"ours_mb_per_s": [400, 412.4, 420]');
  expect(check({ ...JSON.parse(text), machine: {} })).toMatch(/machine .*date/);
});

test('formats numbers with three significant digits', () => {
  expect([1234.4, 99.94, 1.234, 0.01234, 0].map(formatNumber)).toEqual(['1234', '99.9', '1.23', '0.012', '0']);
});
