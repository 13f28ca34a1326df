import { rmSync } from 'node:fs';
import { afterAll, afterEach, expect, test, vi } from 'vitest';
import { resultsFolderOf } from './results.ts';
import { runSelected } from './select.ts';
import type { Stage } from './stage.ts';
import { byExitCode } from './tally.ts';

const job = `selection-${process.pid}`;
afterAll(() => rmSync(resultsFolderOf(job), { recursive: true }));
afterEach(() => vi.restoreAllMocks());

const stages: readonly Stage[] = ['types', 'tidy', 'tidy/more', 'tidy-not', 'slow'].map((name) => ({
  name,
  command: [process.execPath, '-e', ''],
  count: byExitCode,
}));

async function run(...args: readonly string[]) {
  const output: string[] = [];
  for (const stream of ['log', 'error'] as const) vi.spyOn(console, stream).mockImplementation((line) => void output.push(line));
  return { code: await runSelected({ [job]: () => stages.slice(0, -1), larger: () => stages }, args), output };
}

test('--only runs a stage and those below it, and --resume then runs the rest', async () => {
  const { code, output } = await run('--only', 'tidy');
  expect({ code, last: output.at(-1) }).toEqual({ code: 0, last: '2 passed, 0 failed' });
  expect((await run('--resume')).output).toContainEqual(expect.stringMatching(/^running 2 /));
});

test.each([
  [['--onyl', 'tidy'], /^Unknown option '--onyl'/],
  [['--job', 'toString'], /^unknown job "toString"; expected one of selection-\d+, larger$/],
  [['--only', 'slow'], /has no stage slow; add --job larger$/],
  [['--only', 'tidi'], /has no stage tidi; expected one of types, tidy, /],
  [['--concurrency', '0'], /^--concurrency must be a positive integer/],
])('%j is a usage error and runs no stage', async (args, message) => {
  const { code, output } = await run(...args);
  expect({ code, output }).toEqual({ code: 2, output: [expect.stringMatching(message)] });
});
