import { resultsFolderOf } from './stages/results.js';
import { runSelected } from './stages/select.js';
import { conformanceStages } from './stages/table.js';

process.exitCode = await runSelected(resultsFolderOf('conformance'), () => conformanceStages, process.argv.slice(2));
