import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, expect, test, vi } from 'vitest';
import { runSelected } from './select.js';
import type { Stage } from './stage.js';
import { byExitCode } from './tally.js';

const folder = mkdtempSync(join(tmpdir(), 'millrace-stages-'));
afterAll(() => rmSync(folder, { recursive: true }));
afterEach(() => vi.restoreAllMocks());

const stages: readonly Stage[] = ['types', 'tidy', 'tidy/more', 'tidy-not'].map((name) => ({
  name,
  command: [process.execPath, '-e', ''],
  count: byExitCode,
}));

async function run(...args: readonly string[]) {
  const output: string[] = [];
  for (const stream of ['log', 'error'] as const) vi.spyOn(console, stream).mockImplementation((line) => void output.push(line));
  return { code: await runSelected(folder, () => stages, args), output };
}

test('--only runs a stage and those below it, and --resume then runs the rest', async () => {
  const { code, output } = await run('--only', 'tidy');
  expect({ code, last: output.at(-1) }).toEqual({ code: 0, last: '2 passed, 0 failed' });
  expect((await run('--resume')).output).toContain('2 of 4 stages have a result that stands');
});

test.each([
  [['--onyl', 'tidy'], /^Unknown option '--onyl'/],
  [['--only'], /^Option '--only <value>' argument missing/],
  [['tidy'], /^Unexpected argument 'tidy'/],
  [['--only', 'tidi'], /^unknown stage tidi; expected one of types, tidy, /],
  [['--jobs', '0'], /^--jobs must be a positive integer/],
])('%j is a usage error and runs no stage', async (args, message) => {
  const { code, output } = await run(...args);
  expect({ code, output }).toEqual({ code: 2, output: [expect.stringMatching(message)] });
});
