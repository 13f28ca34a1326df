import { runSelected } from './stages/select.js';
import { checkStages } from './stages/table.js';

process.exitCode = await runSelected(checkStages, process.argv.slice(2));
