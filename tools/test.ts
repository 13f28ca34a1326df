import { runSelected } from './stages/select.js';
import { extendedStages, testStages } from './stages/table.js';

const args = process.argv.slice(2);
const selection = args.filter((arg) => arg !== '--extended');

process.exitCode = await runSelected(args.includes('--extended') ? extendedStages : testStages, selection);
