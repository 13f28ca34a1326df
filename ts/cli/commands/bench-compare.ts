import { runBench } from '../bench-program.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
  summary: 'Tells what got better or worse between two runs of the bench, and what is noise; exit 1 if something got worse',
  example: 'millrace bench compare before.json after.json',
  positionals: [
    { name: 'BEFORE', help: 'results of millrace bench --json FILE; left out: those kept for this hardware', isOptional: true },
    { name: 'AFTER', help: 'others, from the same hardware; left out, too: those of the last run', isOptional: true },
  ],
  options: { json: { kind: 'flag', help: 'every metric with its verdict, as an array' } },
  run({ positionals, options }, terminal) {
    return runBench(['compare', ...positionals, ...(options.json ? ['--json'] : [])], terminal);
  },
});
