import { parseArgs } from 'node:util';
import { Results, resultsFolderOf } from './results.ts';
import { runStages } from './run-stages.ts';
import { defaultConcurrency } from './schedule.ts';
import type { Stage } from './stage.ts';

const wrongUsage = 2;

/** Returns a job's stages. Those of a randomized job depend on the seed of its run. */
export type Job = (seed: string) => readonly Stage[];

/** `--only e2e` selects the stage of that name and those below it, such as `e2e/node`. */
const isNamedBy = ({ name }: Stage, only: string) => `${name}/`.startsWith(`${only}/`);

/** Runs the stages that the command-line arguments select, and returns the exit code. The default job is the first. */
export async function runSelected(jobs: Readonly<Record<string, Job>>, args: readonly string[]): Promise<number> {
  let selection: ReturnType<typeof parseSelection>;
  try {
    selection = parseSelection(args, jobs);
  } catch (error) {
    console.error((error as Error).message);
    return wrongUsage;
  }
  const { jobName, job, only, filter, resumes } = selection;
  // Running a part of the stages again must not erase the results of the others.
  const continues = resumes || only.length > 0 || filter !== undefined;
  const results = new Results(resultsFolderOf(jobName), continues, process.env['TEST_SEED']);
  const stages = job(results.seed).filter((stage) => only.length === 0 || only.some((name) => isNamedBy(stage, name)));
  if (stages.some(({ env }) => env?.['TEST_SEED'] !== undefined)) console.log(`repeat this run with TEST_SEED=${results.seed}`);
  return runStages(stages, { ...selection, results });
}

function parseSelection(args: readonly string[], jobs: Readonly<Record<string, Job>>) {
  const { values } = parseArgs({
    args: [...args],
    options: {
      job: { type: 'string' },
      only: { type: 'string', multiple: true },
      filter: { type: 'string' },
      resume: { type: 'boolean' },
      concurrency: { type: 'string' },
    },
  });
  const names = Object.keys(jobs);
  const { job: jobName = names[0] ?? '', only = [], filter, resume: resumes = false } = values;
  const { concurrency = String(defaultConcurrency) } = values;
  const job = names.includes(jobName) ? jobs[jobName] : undefined;
  if (job === undefined) throw new Error(`unknown job "${jobName}"; expected one of ${names.join(', ')}`);
  if (!/^[1-9]\d*$/.test(concurrency)) throw new Error(`--concurrency must be a positive integer, not "${concurrency}"`);
  if (resumes && filter !== undefined)
    throw new Error('--resume cannot be combined with --filter, whose results are not recorded');
  const stages = job('');
  const unknown = only.find((name) => !stages.some((stage) => isNamedBy(stage, name)));
  if (unknown !== undefined) {
    const other = names.find((name) => jobs[name]?.('').some((stage) => isNamedBy(stage, unknown)));
    if (unknown.includes('.test.')) throw new Error(`--only takes a stage; run one file with: npx vitest run ${unknown}`);
    const advice = other === undefined ? `expected one of ${stages.map(({ name }) => name).join(', ')}` : `add --job ${other}`;
    throw new Error(`the job "${jobName}" has no stage ${unknown}; ${advice}`);
  }
  return { jobName, job, only, filter, resumes, concurrency: Number(concurrency) };
}
