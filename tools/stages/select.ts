import { parseArgs } from 'node:util';
import { root } from '#paths';
import { Fingerprints } from './fingerprints.js';
import { Results } from './results.js';
import { runStages } from './run-stages.js';
import { defaultJobs } from './schedule.js';
import type { Stage } from './stage.js';

const wrongUsage = 2;

/** `--only e2e/node` selects the stage of that name and those below it, such as `e2e/node/heaps.long`. */
const isNamedBy = ({ name }: Stage, only: string) => `${name}/`.startsWith(`${only}/`);

/**
 * Runs the stages that the command-line arguments select, records their results in `folder`, and returns the exit code. The
 * stages of a campaign depend on the seed of its run.
 */
export async function runSelected(
  folder: string,
  stagesOf: (seed: string) => readonly Stage[],
  args: readonly string[],
): Promise<number> {
  let selection: ReturnType<typeof parseSelection>;
  try {
    selection = parseSelection(args, stagesOf(''));
  } catch (error) {
    console.error((error as Error).message);
    return wrongUsage;
  }
  const { only, filter, resumes } = selection;
  // Running a part of the stages again must not erase the results of the others.
  const results = new Results(folder, resumes || only.length > 0 || filter !== undefined, process.env['TEST_SEED']);
  const stages = stagesOf(results.seed).filter((stage) => only.length === 0 || only.some((name) => isNamedBy(stage, name)));
  return runStages(stages, { ...selection, results, fingerprints: new Fingerprints(root) });
}

function parseSelection(args: readonly string[], stages: readonly Stage[]) {
  const { values } = parseArgs({
    args: [...args],
    options: {
      only: { type: 'string', multiple: true },
      filter: { type: 'string' },
      resume: { type: 'boolean' },
      jobs: { type: 'string' },
    },
  });
  const { only = [], filter, resume: resumes = false, jobs = String(defaultJobs) } = values;
  if (!/^[1-9]\d*$/.test(jobs)) throw new Error(`--jobs must be a positive integer, not "${jobs}"`);
  if (resumes && filter !== undefined)
    throw new Error('--resume cannot be combined with --filter, whose results are not recorded');
  const unknown = only.filter((name) => !stages.some((stage) => isNamedBy(stage, name)));
  if (unknown.length > 0)
    throw new Error(
      `unknown stage ${unknown.join(', ')}; expected one of ${stages.map(({ name }) => name).join(', ')}\nOnly npm run test:all has every stage`,
    );
  return { only, filter, resumes, jobs: Number(jobs) };
}
