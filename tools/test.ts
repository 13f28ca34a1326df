import { runSelected } from './stages/select.js';
import { testStages } from './stages/table.js';

process.exitCode = await runSelected(testStages, process.argv.slice(2));
