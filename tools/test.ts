import { jobs } from './stages/jobs.ts';
import { runSelected } from './stages/select.ts';

process.exitCode = await runSelected(jobs, process.argv.slice(2));
