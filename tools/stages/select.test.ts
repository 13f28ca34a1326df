import { afterEach, expect, test, vi } from 'vitest';
import { runSelected } from './select.js';
import type { Stage } from './stage.js';
import { byExitCode } from './tally.js';

afterEach(() => vi.restoreAllMocks());

const stages: readonly Stage[] = ['types', 'tidy'].map((name) => ({
  name,
  command: [process.execPath, '-e', ''],
  count: byExitCode,
}));

async function run(...args: readonly string[]) {
  const output: string[] = [];
  for (const stream of ['log', 'error'] as const) vi.spyOn(console, stream).mockImplementation((line) => void output.push(line));
  return { code: await runSelected(stages, args), output };
}

test('runs the selected stage', async () => {
  const { code, output } = await run('--only', 'tidy');
  expect({ code, last: output.at(-1) }).toEqual({ code: 0, last: '1 passed, 0 failed' });
});

test.each([
  [['--onyl', 'tidy'], /^Unknown option '--onyl'/],
  [['--only'], /^Option '--only <value>' argument missing/],
  [['tidy'], /^Unexpected argument 'tidy'/],
  [['--only', 'tidi'], /^unknown stage tidi; expected one of types, tidy$/],
])('%j is a usage error and runs no stage', async (args, message) => {
  const { code, output } = await run(...args);
  expect({ code, output }).toEqual({ code: 2, output: [expect.stringMatching(message)] });
});
