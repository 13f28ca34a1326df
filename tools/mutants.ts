import { join } from 'node:path';
import { root } from '#paths';
import { chooseMutants } from './mutants/choose.js';
import { problemsOf } from './mutants/fit.js';
import { MutantSandbox } from './mutants/sandbox.js';
import { isTypeScript, type Mutant, readTable } from './mutants/table.js';
import { parseCampaignArguments } from './stages/campaign-arguments.js';
import { Fingerprints } from './stages/fingerprints.js';
import { Results, resultsFolderOf } from './stages/results.js';
import { add, emptyTally, isGreen, oneFailed, onePassed, totalLine } from './stages/tally.js';

// Mutation testing: `npm run mutants -- [--seed S] [--seconds N] [--target NAME]`. Activates one mutant at a time in a copy
// of native/ and expects the named test to fail. A mutant of a TypeScript file is left to the cluster simulator.
// `--check` only verifies that the mutant table matches the sources.

async function main(args: readonly string[]): Promise<number> {
  if (args.includes('--help')) return printHelp();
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
  const fingerprints = new Fingerprints(root);
  let total = emptyTally;
  const sandbox = MutantSandbox.open(mutants);
  try {
    for (const mutant of mutants) {
      const inputs = isTypeScript(mutant) ? ['test/simulation/campaign.mjs'] : [];
      const fingerprint = fingerprints.of({ command: [JSON.stringify(mutant)], inputs });
      const standing = resumes ? results.standing(mutant.name, fingerprint) : undefined;
      if (standing !== undefined) {
        total = add(total, standing.tally);
        continue;
      }
      const verdict = await sandbox.judge(mutant);
      total = add(total, results.record(mutant.name, { fingerprint, tally: verdict.isKilled ? onePassed : oneFailed }).tally);
      console.log(`${verdict.isKilled ? 'killed  ' : 'SURVIVED'}  ${mutant.name}: ${verdict.reason}`);
      if ((performance.now() - startedMs) / 1000 > seconds) break;
    }
  } finally {
    sandbox.close();
  }
  console.log(totalLine(total, 'killed', 'survived'));
  return isGreen(total) ? 0 : 1;
}

/** The text belongs to the bootstrap, which is not compiled into dist/. */
async function printHelp(): Promise<number> {
  const { usageOf } = await import(join(root, 'tools/bootstrap/usage.mjs'));
  process.stdout.write(usageOf('mutants'));
  return 0;
}

function usageError(messages: readonly string[]): number {
  for (const message of messages) console.error(message);
  return 2;
}

process.exitCode = await main(process.argv.slice(2));
