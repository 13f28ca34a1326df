import { appendFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Results } from './results.ts';
import { type RunOptions, runStages } from './run-stages.ts';
import type { Stage } from './stage.ts';
import { byCargo, byExitCode } from './tally.ts';

const node = (script: string) => [process.execPath, '-e', script] as const;
const passing: Stage = { name: 'passing', command: node(''), count: byExitCode };
const failing: Stage = { name: 'failing', command: node('console.log("the reason"); process.exit(3)'), count: byExitCode };
let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'millrace-stages-'));
});
afterEach(() => {
  rmSync(folder, { recursive: true });
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
});

async function run(
  stages: readonly Stage[],
  options: Partial<RunOptions> = {},
): Promise<{ lines: readonly string[]; code: number }> {
  const lines: string[] = [];
  vi.spyOn(console, 'log').mockImplementation((line: string) => void lines.push(...line.split('\n')));
  const results = new Results(join(folder, 'results'), options.resumes === true);
  const code = await runStages(stages, {
    jobName: 'job',
    filter: undefined,
    resumes: false,
    concurrency: 2,
    results,
    ...options,
  });
  return { lines, code };
}

test('prints the total last, shows the output of a failure and exits non-zero', async () => {
  const { lines, code } = await run([passing, failing, { ...passing, name: 'later' }]);
  expect(lines.at(-1)).toBe('2 passed, 1 failed');
  expect(lines).toContain('the reason');
  expect(code).toBe(1);
  expect((await run([passing])).code).toBe(0);
});

test('the summary names the failed tests, and the options that repeat their stage', async () => {
  const { lines } = await run([{ ...failing, command: node('console.log(" FAIL  a.test.ts > adds"); process.exit(1)') }]);
  expect(lines.slice(-3, -1)).toEqual([expect.stringMatching(/--job job --only failing$/), '  FAIL  a.test.ts > adds']);
});

test('a resumed run repeats a stage that has passed without one of its files', async () => {
  const withFiles = (...paths: string[]) => ({ ...passing, files: paths.map((path) => ({ path, needs: [] })) });
  await run([withFiles('a')]);
  expect((await run([withFiles('a')], { resumes: true })).lines[0]).toMatch(/^running 0 /);
  expect((await run([withFiles('a', 'b')], { resumes: true })).lines[0]).toMatch(/^running 1 /);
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

const shell = (name: string, script: string): Stage => ({
  name,
  command: ['sh', '-c', `cd "$0"; ${script}`, folder],
  count: byExitCode,
  secondsMax: 20,
});
const written = () => readFileSync(join(folder, 'order'), 'utf8').trim().split('\n');

test('stages run at the same time', async () => {
  // Each stage creates its own file and waits for the other one's, so neither can finish if they run in turn.
  const meeting = (own: string, other: string) => shell(own, `touch ${own}; until [ -e ${other} ]; do sleep 0.02; done`);
  expect((await run([meeting('a', 'b'), meeting('b', 'a')])).lines.at(-1)).toBe('2 passed, 0 failed');
});

test('the stages of a lane run in order, and one that runs alone comes after all others', async () => {
  await run([
    { ...shell('alone', 'echo alone >> order'), runsAlone: true },
    { ...shell('first', 'sleep 0.2; echo first >> order'), lane: 'one' },
    { ...shell('second', 'echo second >> order'), lane: 'one' },
  ]);
  expect(written()).toEqual(['first', 'second', 'alone']);
});

test('a resumed run repeats only the stages that failed or did not run, and counts all', async () => {
  const stage = (name: string, code = 0) => shell(name, `echo ${name} >> order; exit ${code}`);
  await run([stage('passed'), stage('failed', 1)]);
  rmSync(join(folder, 'order'));
  const { lines } = await run([stage('passed'), stage('failed', 1), stage('new')], { resumes: true });
  expect(written().sort()).toEqual(['failed', 'new']);
  expect(lines.at(-1)).toBe('2 passed, 1 failed');
});

test('neither a run beside this one nor a line that was cut off hides a result', () => {
  const resultOf = (exitCode: number) => ({ tally: byExitCode({ exitCode, output: '' }) });
  const first = new Results(folder, false);
  first.record('x', resultOf(0));
  appendFileSync(first.file, '{"name":');
  new Results(folder, true).record('x', resultOf(1));
  first.record('y', resultOf(0));
  expect(['x', 'y'].filter((name) => new Results(folder, true).passed(name))).toEqual(['y']);
});

test('a stage fails at its time limit if a process outside its group keeps its output open', async () => {
  const leak = "setsid sh -c 'touch left; while [ -e left ]; do sleep 0.1; done' & until [ -e left ]; do sleep 0.02; done";
  expect((await run([{ ...shell('leaking', leak), secondsMax: 1 }])).lines.at(-1)).toBe('0 passed, 1 failed');
});

test('a campaign gets a new seed, unless it continues a run', () => {
  const first = new Results(folder, false);
  first.record('target', { tally: byExitCode({ exitCode: 0, output: '' }) });
  expect(new Results(folder, true).seed).toBe(first.seed);
  expect(new Results(folder, false).seed).not.toBe(first.seed);
});

test('--filter runs the stages that support it, and fails only if none of them matches a test', async () => {
  const result = (count: number) => `console.log('test result: ok. ${count} passed; 0 failed; 0 ignored')`;
  const filter = () => ['pattern'];
  const found: Stage = { name: 'found', command: node(result(2)), count: byCargo, filter };
  const empty: Stage = { name: 'empty', command: node(result(0)), count: byCargo, filter };
  const selection = { filter: 'pattern' };
  expect((await run([failing, found, empty], selection)).lines.at(-1)).toBe('2 passed, 0 failed');
  expect(await run([failing, empty], selection)).toMatchObject({ code: 1 });
});

test('a missing optional tool skips the stage, or fails it if skipping is forbidden', async () => {
  const stage: Stage = { ...passing, needs: ['clippy'] };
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

test('a stage runs without the files that need a missing tool, and reports those as skipped', async () => {
  vi.stubEnv('PATH', '/nonexistent');
  vi.stubEnv('MILLRACE_NO_SKIP', '');
  const files = [
    { path: 'runs', needs: [] },
    { path: 'lacks', needs: ['clippy'] },
  ] as const;
  const { code, lines } = await run([{ ...passing, command: node('process.exit(+(process.argv.at(-1) !== "runs"))'), files }]);
  expect([code, lines.at(-1)]).toEqual([0, '1 passed, 0 failed, 1 skipped']);
  expect(lines).toContainEqual(expect.stringMatching(/^skipped lacks: clippy is missing/));
});
