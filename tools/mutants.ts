import { chooseMutants } from './mutants/choose.ts';
import { problemsOf } from './mutants/fit.ts';
import { MutantSandbox } from './mutants/sandbox.ts';
import { type Mutant, readTable } from './mutants/table.ts';
import { parseCampaignArguments } from './stages/campaign-arguments.ts';
import { Results, resultsFolderOf } from './stages/results.ts';
import { add, emptyTally, oneFailed, onePassed, totalLine } from './stages/tally.ts';

// Mutation testing: `npm run mutants -- [--seed S] [--seconds N] [--target NAME]`. Activates one mutant at a time in a copy
// of native/ and expects the named test to fail. A mutant of a TypeScript file is left to the cluster simulator.
// `--check` only verifies that the mutant table matches the sources.

async function main(args: readonly string[]): Promise<number> {
  const table = readTable();
  const problems = problemsOf(table);
  if (problems.length > 0) return usageError(problems);
  if (args.includes('--check')) {
    console.log(`${table.length} mutants match the sources`);
    return 0;
  }
  const options = parseCampaignArguments(args);
  if (typeof options === 'string') return usageError([options]);
  if (options.rest.length > 0) return usageError([`unknown argument "${options.rest[0]}"; see --help`]);
  const results = new Results(resultsFolderOf('mutants'), options.resumes || options.targets.length > 0, options.seed);
  const mutants = chooseMutants(table, { ...options, seed: results.seed });
  if (mutants.length === 0) return usageError([`no mutant matches: ${options.targets.join(', ')}`]);
  const isBounded = args.some((word) => /^--seconds(=|$)/.test(word));
  return tryAll(mutants, isBounded ? options.seconds : Number.POSITIVE_INFINITY, results, options.resumes);
}

/** Runs at least one mutant and continues until the time is up. Without a time limit it runs all of them. */
async function tryAll(mutants: readonly Mutant[], seconds: number, results: Results, resumes: boolean): Promise<number> {
  const startedMs = performance.now();
  let total = emptyTally;
  const sandbox = MutantSandbox.open(mutants);
  try {
    for (const mutant of mutants) {
      if (resumes && results.passed(mutant.name) !== undefined) {
        total = add(total, onePassed);
        continue;
      }
      const verdict = await sandbox.judge(mutant);
      const tally = verdict.isKilled ? onePassed : oneFailed;
      results.record(mutant.name, { tally });
      total = add(total, tally);
      console.log(`${verdict.isKilled ? 'killed  ' : 'SURVIVED'}  ${mutant.name}: ${verdict.reason}`);
      if ((performance.now() - startedMs) / 1000 > seconds) break;
    }
  } finally {
    sandbox.close();
  }
  console.log(totalLine(total, 'killed', 'survived'));
  return total.failed === 0 ? 0 : 1;
}

function usageError(messages: readonly string[]): number {
  for (const message of messages) console.error(message);
  return 2;
}

process.exitCode = await main(process.argv.slice(2));
