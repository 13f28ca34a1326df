import { runSelected } from './stages/select.js';
import { allStages } from './stages/table.js';

process.exitCode = await runSelected(allStages, process.argv.slice(2));
