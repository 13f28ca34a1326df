import { runSelected } from './stages/select.js';
import { allStages } from './stages/table.js';

/** Multiplies the runs of randomized tests (test/support/random-runs.ts). */
const moreRuns = { RANDOM_TEST_SCALE: process.env['RANDOM_TEST_SCALE'] ?? '4' };
const stages = allStages.map((stage) => ({ ...stage, env: { ...moreRuns, ...stage.env } }));

process.exitCode = await runSelected(stages, process.argv.slice(2));
