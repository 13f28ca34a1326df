import { runBench } from '../bench-program.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
  summary: 'Save a summary of a benchmark run into the baseline for this hardware, keeping the other saved results',
  example: 'millrace bench save-baseline after.json',
  positionals: [{ name: 'FILE', help: 'results file from millrace bench --json FILE (default: the last run)', isOptional: true }],
  options: {},
  run({ positionals }, terminal) {
    return runBench(['save-baseline', ...positionals], terminal);
  },
});
