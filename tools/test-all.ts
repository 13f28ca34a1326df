import { resultsFolderOf } from './stages/results.js';
import { runSelected } from './stages/select.js';
import { allStages } from './stages/table.js';

process.exitCode = await runSelected(resultsFolderOf('test-all'), () => allStages, process.argv.slice(2));
