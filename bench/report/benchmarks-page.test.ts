import { expect, test } from 'vitest';
import type { Baseline, Summary } from './baseline.js';
import { clusterTables, driveTables, tables } from './benchmark-tables.js';
import { benchmarksPage, committedBaselines, scenarioByName } from './benchmarks-page.js';
import { summaryRows } from './summary-rows.js';

const summaryOf = (name: string, cpuRatio: number): Summary => ({
  ...{ name, date: '2026-01-02T00:00:00.000Z', commit: 'aaaaaaaa', software: 'Linux 6, Node 22', otherLoad: 0 },
  ack: 'stable media, 1 of 1 replicas',
  peer: 'Apache Kafka: page cache, 1 of 1 replicas',
  metrics: { cpu_ratio: [cpuRatio, 0.05], rate_ratio: [1.3], ours_krecords_per_s: [1300], kafka_krecords_per_s: [1000] },
});
const baselineOf = (...measurements: Summary[]): Baseline => ({
  hardware: { cores: 2, processor: 'Some CPU', memoryGib: 8, filesystem: { type: 'ext4' } },
  measurements,
});

test.each([
  [0.5, '0.500 ±5% | met'],
  [0.69, '0.690 ±5% | not shown'],
  [0.71, '0.710 ±5% | not shown'],
  [1.2, '1.20 ±5% | missed'],
])('a ratio of %d against a goal of 0.7 is listed as %s', (ratio, cells) => {
  const page = benchmarksPage([baselineOf(summaryOf('kafka-shards/2 shards consume', ratio))], '');
  expect(page).toContain(`| \`kafka-shards/2 shards consume\` | at most 0.7 | ${cells} |`);
});

test('every saved result is on the page', () => {
  for (const baseline of committedBaselines()) {
    const [page = ''] = benchmarksPage([baseline], '').split('## Goals');
    expect(baseline.measurements.map(({ name }) => name).filter((name) => !page.includes(`\`${name}\``))).toEqual([]);
  }
});

test('the first screen has every row for every kind of user', () => {
  const [firstScreen = ''] = benchmarksPage().split('## How to read');
  const labels = Object.values(summaryRows).flatMap((rows) => rows.map(([label]) => label));
  expect(labels.filter((label) => !firstScreen.includes(`| ${label} |`))).toEqual([]);
});

test('every baseline entry belongs to an existing case', () => {
  const names = committedBaselines().flatMap(({ measurements }) => measurements.map(({ name }) => name));
  expect(names.filter((name) => !scenarioByName.has(name))).toEqual([]);
});

test('the most complete baseline has every metric that the tables show', () => {
  const [{ measurements } = expect.fail()] = committedBaselines();
  const missing = tables.flatMap(({ rows, columns = {} }) =>
    Object.keys(rows).flatMap((name) => {
      const metrics = measurements.find((summary) => summary.name === name)?.metrics ?? {};
      const wanted = [scenarioByName.get(name)?.headline.ours ?? '', ...Object.values(columns)];
      return wanted.filter((metric) => !(metric in metrics)).map((metric) => `${name}: ${metric}`);
    }),
  );
  expect(missing).toEqual([]);
});

test('the cluster tables show every cluster case, for any baseline that has it', () => {
  const names = [...scenarioByName.keys()].filter((name) => name.startsWith('cluster/'));
  expect(clusterTables.flatMap(({ rows }) => Object.keys(rows)).toSorted()).toEqual(names.toSorted());
  const page = benchmarksPage([baselineOf(), baselineOf(summaryOf('cluster/produce 1 KiB', 0.3))], '');
  expect(page).toContain('| 1 KiB | fsync / page cache | **0.30** ±5% | **1.30** |');
});

test('the drive tables show every drive case', () => {
  const names = [...scenarioByName.keys()].filter((name) => name.startsWith('drive/'));
  expect(driveTables.flatMap(({ rows }) => Object.keys(rows)).toSorted()).toEqual(names.toSorted());
});
