import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { Scenario } from '../scenarios/definition.js';
import { readDurations } from './durations.js';
import { measureAll } from './measuring.js';
import { parseOptions } from './options.js';
import { planCases } from './plan.js';

let directory: string;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'millrace-measuring-'));
  vi.spyOn(console, 'log').mockImplementation(() => undefined);
  vi.spyOn(process.stdout, 'write').mockReturnValue(true);
});

afterEach(() => {
  vi.restoreAllMocks();
  rmSync(directory, { recursive: true, force: true });
});

/** A stand-in for a scenario program, called as: --scenario NAME --case CASE … */
const program = 'console.log(JSON.stringify({ scenario: process.argv[3], case: process.argv[5], ours_s: 1 }));';

const scenario: Scenario = {
  name: 's',
  program: 's.js',
  cases: [{ name: 'one' }, { name: 'two' }],
  coresAwake: ['none'],
  headline: { ours: 'ours_s', unit: 's' },
  goals: [],
  remarks: [],
  secondsMax: 60,
};

function prepare(script: string) {
  const file = join(directory, 'program.mjs');
  writeFileSync(file, script);
  const places = { nativeProgram: '', cache: '', durations: join(directory, 'durations.json'), programOf: () => file };
  const options = parseOptions(['--quick']);
  const runs = typeof options === 'string' ? options : planCases([scenario], options);
  if (typeof options === 'string' || typeof runs === 'string') throw new Error('invalid test options');
  return { places, options, runs };
}

test('skips the next case when the previous one overran the time budget', async () => {
  const { places, options, runs } = prepare(`${program} setTimeout(() => undefined, 300);`);
  const known = { seconds: 3, date: '' };
  writeFileSync(places.durations, JSON.stringify({ 'quick s/one': known, 'quick s/two': known }));
  const budgetSeconds = known.seconds + 0.2;
  const rows = await measureAll(runs, join(directory, 'scratch'), { ...options, budgetSeconds }, places, () => undefined);
  expect(rows.map(({ run }) => run.case)).toEqual(['one']);
});

test('saves the results after each case, before recording the case as measured', async () => {
  const { places, options, runs } = prepare(program);
  const saved: unknown[] = [];
  await measureAll(runs, join(directory, 'scratch'), options, places, (rows) => {
    const cases = rows.map(({ run, verdict }) => `${run.case}: ${verdict}`);
    saved.push([cases, Object.keys(readDurations(places.durations))]);
  });
  expect(saved).toEqual([
    [['one: no goal'], []],
    [['one: no goal', 'two: no goal'], ['quick s/one']],
  ]);
  expect(existsSync(join(directory, 'scratch/0'))).toBe(false);
});

test('cases that share a process are measured by one run of their program and judged separately', async () => {
  const { places, options, runs } = prepare(
    "console.log(JSON.stringify({ scenario: 's', case: 'two', ours_s: 1, asked: process.argv[5] }));",
  );
  const shared = runs.map((run) => ({ ...run, scenario: { ...scenario, sharesProcess: true } }));
  const rows = await measureAll(shared, join(directory, 'scratch'), options, places, () => undefined);
  expect(rows.map(({ run, verdict, measurement }) => [run.case, verdict, measurement?.texts['asked']])).toEqual([
    ['one', 'failed', undefined],
    ['two', 'no goal', 'one,two'],
  ]);
});
