import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { tag, textOf } from '#ts/load/html/markup';
import type { Results } from '../results.js';
import { schemaErrorOf } from '../results-file.js';
import { pageOf } from './page.js';

/** Real results of a quick run. Some of its scenarios no longer exist, which does not matter to the report. */
const results = JSON.parse(readFileSync(join(import.meta.dirname, '../fixtures/quick.json'), 'utf8')) as Results;

test('real results match the schema', () => {
  expect(schemaErrorOf('results', results)).toBeUndefined();
});

test('the report contains every plot and no scripts or external resources', () => {
  const page = pageOf(results);
  for (const id of ['measurements', 'throughput', 'cpu', 'latency', 'growth']) expect(page).toContain(`<h2 id="${id}">`);
  expect(page).not.toMatch(/<script|<link|<img|@import|url\(|https?:/);
  expect(page).not.toMatch(/NaN|undefined|Infinity/);
});

test('plots server counters as bars', () => {
  const [measurement = expect.fail()] = results.measurements;
  const counted = (name: string, rate: number) => ({
    ...measurement,
    scenario: 'fan-out',
    case: name,
    coresAwake: 'none' as const,
    numbers: {
      ...{ ours_batches_per_s: rate, bare_batches_per_s: rate, batch_kib: 64, ours_system_calls_per_batch: 2 },
      ...{ ours_switches_per_gb: 700, ours_resident_mib: 240 },
    },
    latencies: {},
  });
  const page = pageOf({ ...results, measurements: [counted('1000 at 50', 5000)] });
  expect(page).toContain('aria-label="Bars, system calls per batch"');
  expect(page).toContain('aria-label="Bars, context switches per GB"');
  expect(page).toContain('aria-label="Bars, MiB"');
  expect(page).toContain('<td>Millrace, per GB</td>');
});

test('draws one scaling curve per varied quantity', () => {
  const [measurement = expect.fail()] = results.measurements;
  const idleCase = (name: string, us: number) => ({
    ...measurement,
    scenario: 'idle',
    case: name,
    coresAwake: 'none' as const,
    growsWith: 'idle resources',
    headline: { ours: 'ours_cpu_us', peer: 'without_cpu_us', unit: 'us CPU per request' },
    numbers: { ours_cpu_us: us, without_cpu_us: 30 },
    latencies: {},
  });
  const measurements = [
    idleCase('10000 groups', 33),
    idleCase('1 groups', 30),
    idleCase('1 segments', 31),
    idleCase('100 segments', 32),
  ];
  const page = pageOf({ ...results, measurements });
  expect(page.match(/<h3>idle[^<]*/g)).toEqual(['<h3>idle groups', '<h3>idle segments']);
  expect(page).toContain('Millrace: 1: 30.0, 10000: 33.0');
});

test('plots CPU per record against the shard count, with a line for Kafka and a tick for each count', () => {
  const [measurement = expect.fail()] = results.measurements;
  const measurements = ['1 shard consume', '2 shards consume', '4 shards consume'].map((name, index) => ({
    ...measurement,
    ...{ scenario: 'kafka-shards', case: name, coresAwake: 'none' as const, growsWith: 'shards', latencies: {} },
    headline: { ours: 'ours_cpu_per_million', peer: 'kafka_cpu_per_million', unit: 'us CPU per record' },
    numbers: { ours_cpu_per_million: 10 + index, kafka_cpu_per_million: 20 },
  }));
  const page = pageOf({ ...results, measurements });
  expect(page).toContain('<h3>kafka-shards consume</h3>');
  expect(page).toContain('Millrace: 1: 10.0, 2: 11.0, 4: 12.0');
  expect(page).toContain('Apache Kafka: 1: 20.0, 2: 20.0, 4: 20.0');
  expect(page).toContain('text-anchor="middle">4</text>');
});

test('escapes text that comes from the results file', () => {
  expect(textOf(tag('b', { title: '"<i>"' }, '<script>&'))).toBe('<b title="&quot;&lt;i&gt;&quot;">&lt;script&gt;&amp;</b>');
  const [measurement] = results.measurements;
  const hostile = { ...results, measurements: measurement === undefined ? [] : [{ ...measurement, scenario: '<script>' }] };
  expect(pageOf(hostile)).not.toContain('<script>');
});
