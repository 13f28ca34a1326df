import { copyFileSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { type Shelf, verbs } from './kept.js';
import type { Results } from './results.js';
import { checkBy } from './results-file.js';

const bench = import.meta.dirname;
let shelf: Shelf;
let directory: string;
let said: string[];

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'millrace-kept-'));
  shelf = {
    latest: join(directory, 'latest.json'),
    baselines: join(directory, 'kept'),
    check: checkBy(join(bench, 'results.schema.json')),
  };
  said = [];
  for (const way of ['log', 'error'] as const) vi.spyOn(console, way).mockImplementation((text: string) => void said.push(text));
});

afterEach(() => {
  vi.restoreAllMocks();
  rmSync(directory, { recursive: true, force: true });
});

/** A run that was kept before figures had an origin, in two halves. */
function halves(): readonly [Results, Results] {
  const [name = ''] = readdirSync(join(bench, 'baselines')).filter((file) => file.endsWith('.json'));
  const kept = JSON.parse(readFileSync(join(bench, 'baselines', name), 'utf8')) as Results;
  const middle = Math.ceil(kept.figures.length / 2);
  return [
    { ...kept, figures: kept.figures.slice(0, middle) },
    { ...kept, figures: kept.figures.slice(middle) },
  ];
}

const run = (verb: string, ...files: string[]) => verbs[verb]?.(files, shelf);

test('runs that are kept one after the other are what a later one is compared with', () => {
  const [first, second] = halves();
  expect(run('compare')).toBe(2);
  for (const results of [first, second]) {
    writeFileSync(shelf.latest, JSON.stringify(results));
    expect(run('keep')).toBe(0);
    expect(run('compare')).toBe(0);
  }
  expect(said.at(-1)).toMatch(/\n0 better, 0 worse, \d+ within noise$/);
  const [file = ''] = readdirSync(shelf.baselines);
  const kept = JSON.parse(readFileSync(join(shelf.baselines, file), 'utf8')) as Results;
  expect(kept.figures).toHaveLength(first.figures.length + second.figures.length);
});

test('a comparison is there for programs, too', () => {
  writeFileSync(shelf.latest, JSON.stringify(halves()[0]));
  expect(run('compare', shelf.latest, '--json', shelf.latest)).toBe(0);
  expect(JSON.parse(said.join('\n'))).toContainEqual({
    figure: expect.stringContaining('/'),
    metric: expect.any(String),
    before: expect.any(Number),
    after: expect.any(Number),
    change: 0,
    noise: expect.any(Number),
    verdict: 'within noise',
  });
});

test('a quick run is shown, and not kept', () => {
  copyFileSync(join(bench, 'golden/quick.json'), shelf.latest);
  expect([run('report'), run('keep')]).toEqual([0, 2]);
  expect(readdirSync(directory).sort()).toEqual(['latest.html', 'latest.json']);
  expect(said.at(-1)).toBe('nothing was kept');
});
