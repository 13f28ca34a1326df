import { expect, test } from 'vitest';
import { judge } from '../harness/goals.js';
import type { Machine } from '../harness/machine.js';
import type { Measurement } from '../harness/measurement.js';
import { planCases } from '../harness/plan.js';
import { atLeast, atMost, hold } from '../scenarios/definition.js';
import { scenarios } from '../scenarios/table.js';
import { formatNumber, type Measured, resultsOf, serializeResults } from './results.js';
import { schemaErrorOf } from './results-file.js';
import { tableOf } from './table.js';

const measurement: Measurement = {
  scenario: 'kafka-produce',
  case: '100 B',
  coresAwake: 'on',
  texts: { ack: 'stable media', sync: 'linked fdatasync', peer: 'Apache Kafka: page cache' },
  numbers: { ours_cpu_per_million: 412.4, kafka_cpu_per_million: 380, rate_ratio: 0.9, cpu_ratio: 1.456, runs: 3 },
  runs: { ours_cpu_per_million: [400, 412.4, 420] },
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
  stealShare: 0,
};

const conditions = { seconds: 12, stealShare: 0, otherProcessesShare: 0.1 };

const goals = [hold(atMost('cpu_ratio', 0.7)), hold(atLeast('rate_ratio', 1))];
const scenariosWithGoals = scenarios.map((scenario) => ({ ...scenario, goals }));

function rows(of = measurement): readonly Measured[] {
  const runs = planCases(scenariosWithGoals, { names: [`${of.scenario}/${of.case}`], coresAwake: 'both' });
  if (typeof runs === 'string') throw new Error(runs);
  return runs.flatMap((run) => judge(run, [of]).map((row) => ({ ...row, conditions })));
}

test('prints one aligned line per expected measurement, with the spread after each median', () => {
  const lines = tableOf(resultsOf(rows(), machine, false).measurements).split('\n');
  const [head = ''] = lines;
  const lineOf = (start: string) => lines.find((line) => line.startsWith(start)) ?? expect.fail(start);
  const cellAt = (line: string, title: string) => line.slice(head.indexOf(title)).split(/ {2}/)[0];
  const on = lineOf('  100 B, cores awake');
  expect(['Millrace', 'peer', 'unit', 'rate ratio', 'CPU ratio', 'verdict'].map((title) => cellAt(on, title))).toEqual([
    '412 ±3%',
    '380',
    'CPU-s per million',
    '0.90',
    '1.46',
    'missed',
  ]);
  expect(['Millrace', 'CPU ratio', 'verdict'].map((title) => cellAt(lineOf('  100 B  '), title))).toEqual(['-', '-', 'failed']);
  expect(lines.join('\n')).toContain('cpu_ratio 1.456, at most 0.7');
});

test('prints the ack guarantees of both variants once above their lines, within the terminal width', () => {
  const { measurements } = resultsOf(rows(), machine, false);
  const [, on = expect.fail()] = measurements;
  const next = { ...on, case: '256' };
  const other = { ...on, texts: { ack: 'page cache', peer: 'Apache Kafka with a long description, '.repeat(5).trim() } };
  const table = tableOf([on, next, other]);
  expect(table.match(/^ {2}(ack|peer): .*/gm)).toEqual([
    '  ack: stable media, linked fdatasync',
    '  peer: Apache Kafka: page cache',
    '  ack: page cache',
    expect.stringMatching(/^ {2}peer: Apache Kafka/),
  ]);
  expect(Math.max(...table.split('\n').map((line) => line.length))).toBeLessThanOrEqual(120);
});

test('reports counted system calls per unit of work', () => {
  const numbers = { ...measurement.numbers, ours_system_calls_per_batch: 1.5, kafka_system_calls_per_batch: 12 };
  const measured = rows().map((row) => ({ ...row, measurement: { ...measurement, numbers } }));
  const { measurements } = resultsOf(measured, machine, false);
  expect(measurements[0]?.remarks).toContain('system calls per batch: 1.50 by Millrace and 12.0 by Apache Kafka');
});

test('lists server and client resource usage below a comparison, or warns that it is missing', () => {
  const numbers = { ours_cpu_per_gb: 0.4, kafka_cpu_per_gb: 2, cpu_ratio: 0.2, rate_ratio: 1 };
  const usage = { ours_process_per_gb: 0.4, ours_switches_per_gb: 900, ours_resident_mib: 240, ours_client_per_gb: 1.5 };
  const consumed = {
    ...measurement,
    scenario: 'kafka-consume',
    case: '1 KiB first read',
    coresAwake: 'none' as const,
    numbers: { ...numbers, ...usage },
  };
  const { measurements } = resultsOf(rows(consumed), machine, false);
  expect(measurements[0]?.remarks).toContain('NOT REPORTED: server resource usage of Apache Kafka');
  const lines = tableOf(measurements).split('\n');
  expect(lines.at(-2)).toMatch(/^ +server CPU-s +kernel CPU-s +switches +MiB +client CPU-s +core share$/);
  expect(lines.at(-1)).toMatch(/^ {6}Millrace, per GB +0\.400 +- +900 +240 +1\.50 +-$/);
});

test('the results contain every number, including those not in the table, and rows for missing measurements', () => {
  const { measurements, ...rest } = resultsOf(rows(), machine, false);
  expect(rest).toMatchObject({ formatVersion: 3, isQuick: false, machine: { commit: 'c' } });
  expect(measurements).toHaveLength(2);
  expect(measurements[0]).toMatchObject({ coresAwake: 'off', verdict: 'failed', numbers: {}, conditions });
  expect(measurements[1]).toMatchObject({ numbers: { cpu_ratio: 1.456 }, texts: { ack: 'stable media' }, verdict: 'missed' });
  expect(measurements[1]?.goals).toContainEqual({ metric: 'cpu_ratio', bound: 'at most', value: 0.7, tolerance: 0.15 });
});

test('the written file matches the schema and keeps each number array on one line', () => {
  const text = serializeResults(resultsOf(rows(), machine, false));
  const check = (value: unknown) => schemaErrorOf('results', value);
  expect(check(JSON.parse(text))).toBeUndefined();
  expect(text).toContain('"ours_cpu_per_million": [400, 412.4, 420]');
  expect(check({ ...JSON.parse(text), machine: {} })).toMatch(/machine .*date/);
});

test('formats numbers with three significant digits', () => {
  expect([1234.4, 99.94, 1.234, 0.01234, 0].map(formatNumber)).toEqual(['1234', '99.9', '1.23', '0.012', '0']);
});
