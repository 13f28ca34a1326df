import { copyFileSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { Baseline } from './baseline.js';
import type { Results } from './results.js';
import { type ResultStore, subcommands } from './subcommands.js';

let store: ResultStore;
let directory: string;
let output: string[];

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'millrace-baselines-'));
  store = {
    latest: join(directory, 'latest.json'),
    baselines: join(directory, 'baselines'),
  };
  output = [];
  for (const method of ['log', 'error'] as const)
    vi.spyOn(console, method).mockImplementation((text: string) => void output.push(text));
});

afterEach(() => {
  vi.restoreAllMocks();
  rmSync(directory, { recursive: true, force: true });
});

const fixture = join(import.meta.dirname, 'fixtures/quick.json');

/** Splits the fixture into two halves, each disguised as a full run on a quiet machine. */
function halves(): readonly [Results, Results] {
  const { machine, measurements, formatVersion } = JSON.parse(readFileSync(fixture, 'utf8')) as Results;
  const resultsOf = (part: Results['measurements']): Results => ({
    formatVersion,
    isQuick: false,
    machine: { ...machine, commit: 'a'.repeat(40) },
    measurements: part.map((result) => ({ ...result, conditions: { seconds: 1, stealShare: 0, otherProcessesShare: 0 } })),
  });
  return [resultsOf(measurements.slice(0, 4)), resultsOf(measurements.slice(4))];
}

const run = (subcommand: string, ...files: string[]) => subcommands[subcommand]?.(files, store);

test('results saved in several steps form the baseline for later comparisons', () => {
  const [first, second] = halves();
  expect(run('compare')).toBe(2);
  for (const results of [first, second]) {
    writeFileSync(store.latest, JSON.stringify(results));
    expect(run('save-baseline')).toBe(0);
    expect(run('compare')).toBe(0);
  }
  expect(output.at(-1)).toMatch(/\n0 better, 0 worse, \d+ within noise$/);
  const [file = ''] = readdirSync(store.baselines);
  const baseline = JSON.parse(readFileSync(join(store.baselines, file), 'utf8')) as Baseline;
  expect(baseline.measurements).toHaveLength(first.measurements.length + second.measurements.length);
});

test('compare --json prints the differences as JSON', () => {
  writeFileSync(store.latest, JSON.stringify(halves()[0]));
  expect(run('compare', store.latest, '--json', store.latest)).toBe(0);
  expect(JSON.parse(output.join('\n'))).toContainEqual({
    measurement: expect.stringContaining('/'),
    metric: expect.any(String),
    before: expect.any(Number),
    after: expect.any(Number),
    change: 0,
    noise: expect.any(Number),
    verdict: 'within noise',
  });
});

test('a quick run can be reported but not saved as a baseline', () => {
  copyFileSync(fixture, store.latest);
  expect([run('report'), run('save-baseline')]).toEqual([0, 2]);
  expect(readdirSync(directory)).toEqual(['latest.json']);
  expect(output.at(-1)).toBe('nothing was saved');
});
