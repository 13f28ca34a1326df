import { copyFileSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { Results } from './results.js';
import { createValidator } from './results-file.js';
import { type ResultStore, subcommands } from './subcommands.js';

const bench = import.meta.dirname;
let store: ResultStore;
let directory: string;
let output: string[];

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'millrace-kept-'));
  store = {
    latest: join(directory, 'latest.json'),
    baselines: join(directory, 'kept'),
    check: createValidator(join(bench, 'results.schema.json')),
  };
  output = [];
  for (const method of ['log', 'error'] as const)
    vi.spyOn(console, method).mockImplementation((text: string) => void output.push(text));
});

afterEach(() => {
  vi.restoreAllMocks();
  rmSync(directory, { recursive: true, force: true });
});

/** Splits a stored baseline, from before measurements had an origin, into two halves. */
function halves(): readonly [Results, Results] {
  const [name = ''] = readdirSync(join(bench, 'baselines')).filter((file) => file.endsWith('.json'));
  const baseline = JSON.parse(readFileSync(join(bench, 'baselines', name), 'utf8')) as Results;
  const middle = Math.ceil(baseline.figures.length / 2);
  return [
    { ...baseline, figures: baseline.figures.slice(0, middle) },
    { ...baseline, figures: baseline.figures.slice(middle) },
  ];
}

const run = (subcommand: string, ...files: string[]) => subcommands[subcommand]?.(files, store);

test('results kept in several steps form the baseline for later comparisons', () => {
  const [first, second] = halves();
  expect(run('compare')).toBe(2);
  for (const results of [first, second]) {
    writeFileSync(store.latest, JSON.stringify(results));
    expect(run('keep')).toBe(0);
    expect(run('compare')).toBe(0);
  }
  expect(output.at(-1)).toMatch(/\n0 better, 0 worse, \d+ within noise$/);
  const [file = ''] = readdirSync(store.baselines);
  const baseline = JSON.parse(readFileSync(join(store.baselines, file), 'utf8')) as Results;
  expect(baseline.figures).toHaveLength(first.figures.length + second.figures.length);
});

test('compare --json prints the differences as JSON', () => {
  writeFileSync(store.latest, JSON.stringify(halves()[0]));
  expect(run('compare', store.latest, '--json', store.latest)).toBe(0);
  expect(JSON.parse(output.join('\n'))).toContainEqual({
    figure: expect.stringContaining('/'),
    metric: expect.any(String),
    before: expect.any(Number),
    after: expect.any(Number),
    change: 0,
    noise: expect.any(Number),
    verdict: 'within noise',
  });
});

test('a quick run can be reported but not kept as a baseline', () => {
  copyFileSync(join(bench, 'fixtures/quick.json'), store.latest);
  expect([run('report'), run('keep')]).toEqual([0, 2]);
  expect(readdirSync(directory).sort()).toEqual(['latest.html', 'latest.json']);
  expect(output.at(-1)).toBe('nothing was kept');
});
