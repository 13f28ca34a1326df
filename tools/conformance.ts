import { runSelected } from './stages/select.js';
import { conformanceStages } from './stages/table.js';

process.exitCode = await runSelected(conformanceStages, process.argv.slice(2));
