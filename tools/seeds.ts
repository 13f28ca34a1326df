import { resultsFolderOf } from './stages/results.js';
import { runSelected } from './stages/select.js';
import { randomizedStages } from './stages/table.js';

function stagesOf(seed: string) {
  if (seed !== '') console.log(`repeat this run with TEST_SEED=${seed}`);
  return randomizedStages(seed);
}

process.exitCode = await runSelected(resultsFolderOf('seeds'), stagesOf, process.argv.slice(2));
