import { resultsFolderOf } from './stages/results.js';
import { runSelected } from './stages/select.js';
import { largeBackupStages } from './stages/table.js';

process.exitCode = await runSelected(resultsFolderOf('large-backup'), () => largeBackupStages, process.argv.slice(2));
