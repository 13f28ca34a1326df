import { runBench } from '../bench-program.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
  summary: "Save a benchmark run's results into the baseline for this hardware, keeping other saved results",
  example: 'millrace bench keep after.json',
  positionals: [{ name: 'FILE', help: 'results file from millrace bench --json FILE (default: the last run)', isOptional: true }],
  options: {},
  run({ positionals }, terminal) {
    return runBench(['keep', ...positionals], terminal);
  },
});
