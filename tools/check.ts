import { resultsFolderOf } from './stages/results.js';
import { runSelected } from './stages/select.js';
import { checkStages } from './stages/table.js';

process.exitCode = await runSelected(resultsFolderOf('check'), () => checkStages, process.argv.slice(2));
