import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { root } from '#paths';
import { jobs, sanitizerStages } from './jobs.ts';
import type { Stage } from './stage.ts';
import { testFiles } from './test-files.ts';

const filesOf = (stages: readonly Stage[]) => stages.flatMap(({ files = [] }) => files.map(({ path }) => path));
const everyStage = Object.values(jobs).flatMap((job) => job(''));
const read = (path: string) => readFileSync(join(root, path), 'utf8');

interface WorkflowJob {
  readonly steps: readonly { readonly run?: string }[];
  readonly strategy?: { readonly matrix: { readonly job?: readonly string[] } };
}

/** The jobs that a workflow's matrix passes to `.ci/run`, and the one that `.ci/release` runs. */
function jobsOfWorkflows(): readonly string[] {
  const inMatrices = readdirSync(join(root, '.github/workflows'))
    .flatMap((name) => Object.values<WorkflowJob>(parse(read(`.github/workflows/${name}`)).jobs))
    .filter(({ steps }) => steps.some(({ run }) => run?.includes('.ci/run')))
    .flatMap(({ strategy }) => strategy?.matrix.job ?? []);
  return [...inMatrices, ...(read('.ci/release').match(/(?<=npm test -- --job )\S+/g) ?? [])];
}

test('a workflow runs every job, and every test file is in one', () => {
  // The job `ci` has all stages of `check`.
  const names = Object.keys(jobs).filter((name) => name !== 'check');
  expect(jobsOfWorkflows().toSorted()).toEqual(names.sort());
  const [inJobs, existing] = [new Set(filesOf(everyStage)), new Set(testFiles)];
  expect([...existing.difference(inJobs)], 'these files are in no job: add them to a stage in tools/stages/jobs.ts').toEqual([]);
  expect([...inJobs.difference(existing)], 'these files do not exist: remove them from tools/stages/jobs.ts').toEqual([]);
});

test('CI runs all that npm test and npm run check do', () => {
  const local = [...jobs.quick(), ...jobs.check()];
  const commands = (stages: readonly Stage[]) => stages.filter(({ files }) => files === undefined).map(({ name }) => name);
  expect(filesOf(jobs.ci())).toEqual(expect.arrayContaining(filesOf(local)));
  expect(commands(jobs.ci())).toEqual(expect.arrayContaining(commands(local)));
});

test.each(Object.entries(jobs))('the stages of the job %s have different names', (_, job) => {
  const names = job('').map(({ name }) => name);
  expect(names).toEqual([...new Set(names)]);
});

test('every test file belongs to exactly one Vitest project, which its stages select', () => {
  const output = execFileSync('node_modules/.bin/vitest', ['list', '--filesOnly', '--json'], { cwd: root, encoding: 'utf8' });
  const listed = JSON.parse(output) as readonly { readonly file: string; readonly projectName: string }[];
  const inStages = [...everyStage, ...sanitizerStages].flatMap((stage) =>
    filesOf([stage]).map((path) => `${stage.command.find((word) => word.startsWith('--project='))} ${path}`),
  );
  expect([...new Set(inStages)].sort()).toEqual(
    listed.map(({ file, projectName }) => `--project=${projectName} ${relative(root, file)}`).sort(),
  );
});
