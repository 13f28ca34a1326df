import { runBench } from '../bench-program.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
  summary: "Print a benchmark run's results and write an HTML report with plots next to the results file",
  example: 'millrace bench report after.json',
  positionals: [{ name: 'FILE', help: 'results file from millrace bench --json FILE (default: the last run)', isOptional: true }],
  options: {},
  run({ positionals }, terminal) {
    return runBench(['report', ...positionals], terminal);
  },
});
