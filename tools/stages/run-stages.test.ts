import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { runStages, type Selection } from './run-stages.js';
import type { Stage } from './stage.js';
import { byCargo, byExitCode } from './tally.js';

const node = (script: string) => [process.execPath, '-e', script] as const;
const passing: Stage = { name: 'passing', command: node(''), count: byExitCode };
const failing: Stage = { name: 'failing', command: node('console.log("the reason"); process.exit(3)'), count: byExitCode };
const everything: Selection = { only: [], filter: undefined };

afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
});

async function run(stages: readonly Stage[], selection = everything): Promise<{ lines: readonly string[]; code: number }> {
  const lines: string[] = [];
  vi.spyOn(console, 'log').mockImplementation((line: string) => void lines.push(...line.split('\n')));
  const code = await runStages(stages, selection);
  return { lines, code };
}

test('prints the total last, shows the output of a failure and exits non-zero', async () => {
  const { lines, code } = await run([passing, failing, passing]);
  expect(lines.at(-1)).toBe('2 passed, 1 failed');
  expect(lines).toContain('the reason');
  expect(code).toBe(1);
  expect((await run([passing])).code).toBe(0);
});

test('counts a missing command as a failure without throwing', async () => {
  const { lines } = await run([{ name: 'gone', command: ['/nonexistent/tool'], count: byExitCode }]);
  expect(lines.at(-1)).toBe('0 passed, 1 failed');
});

test('kills a hung stage together with its children', async () => {
  const hanging = 'const c = require("child_process").spawn("sleep", ["600"], { stdio: "inherit" }); setInterval(() => {}, 1000)';
  const { lines } = await run([{ name: 'hanging', command: node(hanging), count: byExitCode, secondsMax: 1 }]);
  expect(lines.at(-1)).toBe('0 passed, 1 failed');
});

test('a background stage runs at the same time as the others, and its result counts', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'millrace-stages-'));
  // Each stage creates its own file and waits for the other one's, so neither can finish if they run in turn.
  const meeting = (own: string, other: string, code: number): Stage => ({
    name: own,
    command: ['sh', '-c', `cd "$0"; touch ${own}; until [ -e ${other} ]; do sleep 0.02; done; exit ${code}`, folder],
    count: byExitCode,
    secondsMax: 20,
  });
  const { lines } = await run([meeting('a', 'b', 0), { ...meeting('b', 'a', 1), isBackground: true }]);
  rmSync(folder, { recursive: true });
  expect(lines.at(-1)).toBe('1 passed, 1 failed');
});

test('a barrier waits for the background stages before it', async () => {
  const slow: Stage = { name: 'slow', command: ['sleep', '0.3'], count: byExitCode, isBackground: true };
  const { lines } = await run([slow, { ...passing, isBarrier: true }]);
  expect(lines.map((line) => line.split(' ')[0])).toEqual(['slow', 'passing', '2']);
});

test('--only selects stages', async () => {
  expect((await run([passing, failing], { only: ['passing'], filter: undefined })).lines.at(-1)).toBe('1 passed, 0 failed');
});

test('--filter runs the stages that support it, and fails only if none of them matches a test', async () => {
  const result = (count: number) => `console.log('test result: ok. ${count} passed; 0 failed; 0 ignored')`;
  const filter = () => ['pattern'];
  const found: Stage = { name: 'found', command: node(result(2)), count: byCargo, filter };
  const empty: Stage = { name: 'empty', command: node(result(0)), count: byCargo, filter };
  const selection = { only: [], filter: 'pattern' };
  expect((await run([failing, found, empty], selection)).lines.at(-1)).toBe('2 passed, 0 failed');
  expect(await run([failing, empty], selection)).toMatchObject({ code: 1 });
});

test('a missing optional tool skips the stage, or fails it if skipping is forbidden', async () => {
  const stage: Stage = { ...passing, needs: 'clippy' };
  vi.stubEnv('PATH', '/nonexistent');
  vi.stubEnv('MILLRACE_NO_SKIP', '');
  vi.stubEnv('MILLRACE_MAY_SKIP', '');
  expect(await run([stage])).toMatchObject({ code: 0, lines: expect.arrayContaining(['0 passed, 0 failed, 1 skipped']) });
  vi.stubEnv('MILLRACE_NO_SKIP', '1');
  expect(await run([stage])).toMatchObject({ code: 1, lines: expect.arrayContaining(['0 passed, 1 failed']) });
  vi.stubEnv('MILLRACE_MAY_SKIP', 'disks');
  expect(await run([stage])).toMatchObject({ code: 1 });
  vi.stubEnv('MILLRACE_MAY_SKIP', 'disks,clippy');
  expect(await run([stage])).toMatchObject({ code: 0, lines: expect.arrayContaining(['0 passed, 0 failed, 1 skipped']) });
});

test('a stage that needs a missing tool for only some tests runs, and reports the rest as skipped', async () => {
  vi.stubEnv('PATH', '/nonexistent');
  vi.stubEnv('MILLRACE_NO_SKIP', '');
  const { code, lines } = await run([{ ...passing, partlyNeeds: 'clippy' }]);
  expect([code, lines.at(-1)]).toEqual([0, '1 passed, 0 failed, 1 skipped']);
  expect(lines).toContainEqual(expect.stringMatching(/^passing \(part\) +skipped: clippy is missing/));
});
