// The commands that start with `millrace bench`.

import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ExitReason } from '../../model/exit-codes.js';
import { runBench, stderr } from '../bench-program.js';
import { defineCommand, type Terminal } from '../command.js';

const stdoutMarker = '-';

export const command = defineCommand({
  summary:
    'Benchmark a node against Apache Kafka and other servers, or against another build (requires a clone of the repository)',
  example: 'millrace bench --quick --scenario http-endpoints',
  options: {
    scenario: { kind: 'list', value: 'NAME,…', help: 'run only these scenarios, or single cases given as SCENARIO/CASE' },
    quick: { kind: 'flag', help: 'fewer, smaller runs: a smoke test whose numbers should not be quoted' },
    against: { kind: 'text', value: 'DIR', help: 'compare this build with the build in another checkout' },
    'topic-config': { kind: 'list', value: 'KEY=VALUE', help: 'compare a topic that has this config with one that does not' },
    'keep-cores-awake': {
      kind: 'choice',
      choices: ['on', 'off', 'both'],
      default: 'both',
      help: 'keep CPU cores out of idle states while measuring synced writes',
    },
    directory: {
      kind: 'text',
      value: 'DIR',
      help: 'directory for data files, on the disk to measure (default: next to the build)',
    },
    json: {
      kind: 'text',
      value: '[FILE]',
      bare: stdoutMarker,
      help: 'write the results to FILE, with an HTML report next to it (default: bench/results/latest.json); without FILE, print results to stdout and everything else to stderr',
    },
    'time-budget': {
      kind: 'text',
      value: 'MINUTES',
      help: 'run as many cases as fit, starting with those never run, then the least recently run',
    },
    'count-syscalls': { kind: 'flag', help: 'also count the system calls of each variant, in a separate run' },
    'fail-on-miss': { kind: 'flag', help: 'exit with 1 if a performance goal is missed' },
  },
  run({ options }, terminal) {
    return options.json === stdoutMarker ? printResults(options, terminal) : runBench(toArguments(options), terminal);
  },
});

type Value = string | boolean | readonly string[] | undefined;
type Values = Readonly<Record<string, Value>>;

async function printResults(options: Values, terminal: Terminal): Promise<ExitReason> {
  const folder = mkdtempSync(join(tmpdir(), 'millrace-bench-'));
  const file = join(folder, 'results.json');
  try {
    const reason = await runBench(toArguments({ ...options, json: file }), terminal, stderr);
    if (existsSync(file)) terminal.out(readFileSync(file, 'utf8'));
    return reason;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Converts the options back to arguments, unchanged. The benchmark program validates them. */
function toArguments(options: Values): readonly string[] {
  return Object.entries(options).flatMap(([name, value]) => {
    if (value === undefined || value === false) return [];
    if (value === true) return [`--${name}`];
    return (typeof value === 'string' ? [value] : value).flatMap((one) => [`--${name}`, one]);
  });
}

export const benchCompare = defineCommand({
  summary: 'Compare two benchmark runs, separating real changes from noise; exits with 1 on a regression',
  example: 'millrace bench compare before.json after.json',
  positionals: [
    {
      name: 'BEFORE',
      help: 'results file from millrace bench --json FILE (default: the saved baseline for this hardware)',
      isOptional: true,
    },
    { name: 'AFTER', help: 'results file from the same hardware (default: the last run)', isOptional: true },
  ],
  options: { json: { kind: 'flag', help: 'print a JSON array of every metric with its verdict' } },
  run({ positionals, options }, terminal) {
    return runBench(['compare', ...positionals, ...(options.json ? ['--json'] : [])], terminal);
  },
});

export const benchReport = defineCommand({
  summary: "Print a benchmark run's results and write an HTML report with plots next to the results file",
  example: 'millrace bench report after.json',
  positionals: [{ name: 'FILE', help: 'results file from millrace bench --json FILE (default: the last run)', isOptional: true }],
  options: {},
  run({ positionals }, terminal) {
    return runBench(['report', ...positionals], terminal);
  },
});

export const benchSaveBaseline = defineCommand({
  summary: 'Save a summary of a benchmark run into the baseline for this hardware, keeping the other saved results',
  example: 'millrace bench save-baseline after.json',
  positionals: [{ name: 'FILE', help: 'results file from millrace bench --json FILE (default: the last run)', isOptional: true }],
  options: {},
  run({ positionals }, terminal) {
    return runBench(['save-baseline', ...positionals], terminal);
  },
});
