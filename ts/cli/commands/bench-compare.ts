import { runBench } from '../bench-program.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
  summary: 'Compare two benchmark runs, separating real changes from noise; exits with 1 on a regression',
  example: 'millrace bench compare before.json after.json',
  positionals: [
    {
      name: 'BEFORE',
      help: 'results file from millrace bench --json FILE (default: the saved baseline for this hardware)',
      isOptional: true,
    },
    { name: 'AFTER', help: 'results file from the same hardware (default: the last run)', isOptional: true },
  ],
  options: { json: { kind: 'flag', help: 'print a JSON array of every metric with its verdict' } },
  run({ positionals, options }, terminal) {
    return runBench(['compare', ...positionals, ...(options.json ? ['--json'] : [])], terminal);
  },
});
