import { resultsFolderOf } from './stages/results.js';
import { runSelected } from './stages/select.js';
import { extendedStages, testStages } from './stages/table.js';

const args = process.argv.slice(2);
const selection = args.filter((arg) => arg !== '--extended');
const stages = args.includes('--extended') ? extendedStages : testStages;

process.exitCode = await runSelected(resultsFolderOf('test'), () => stages, selection);
